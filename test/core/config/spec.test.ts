/** Compiling a topology file: the result, or every problem with its location and a hint. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { isThorough } from "../../thorough.ts";
import { topologyArb } from "./arbitrary.ts";
import { compile, edit, exampleNames, exampleText, topologyOf } from "./text.ts";
import { writeTopology } from "./write.ts";

const three = exampleText("three-regions.yaml");
const sovereignty = exampleText("sovereignty.yaml");

for (const name of exampleNames) {
  test(`the example ${name} is valid`, () => {
    assert.equal(compile(exampleText(name)).kind, "valid");
  });
}

test("omitted fields get their defaults", () => {
  const topology = topologyOf(exampleText("two-regions-and-witness.yaml"));
  assert.deepEqual(topology.failback, { mode: "manual", stableForMs: 600_000, perDayMax: 1 });
  assert.deepEqual(topology.services[0]?.rules, {
    holdMaxMs: 10_000,
    holdMaxCount: 1000,
    adaptive: ["holdMax", "holdMaxCount"],
    tryTimeoutMs: 2000,
    retryBudget: 0.2,
    staleMaxMs: 0,
    ttlMs: 5000,
  });
  assert.equal(topology.services[0]?.endpoints[0]?.healthPath, "/healthz");
});

test("a Topology that takes every default needs no spec", () => {
  const text = edit(three, /spec:\n {2}mode: auto[\s\S]*?---/.exec(three)?.[0] ?? "", "---");
  assert.deepEqual(topologyOf(text).store, { kind: "embedded", path: "/srv/holdfast/store.db" });
});

test("a service may be served where its sovereignty allows it, and never by a witness", () => {
  const { services } = topologyOf(sovereignty);
  assert.deepEqual(
    services.map(({ allow }) => allow),
    [
      ["eu-west", "eu-central"],
      ["us-east", "us-west"],
    ],
  );
  assert.deepEqual(topologyOf(exampleText("two-regions-and-witness.yaml")).services[0]?.allow, [
    "eu-west",
    "eu-central",
  ]);
});

test("relative paths are resolved against the file's directory", () => {
  const compiled = compile(edit(three, "./data/pg-west", "../pg-west"), "/srv/holdfast");
  assert.ok(compiled.kind === "valid");
  assert.equal(compiled.topology.dataStores[0]?.members[0]?.dataDir, "/srv/pg-west");
  assert.equal(compiled.topology.dataStores[0]?.members[1]?.dataDir, "/srv/holdfast/data/pg-central");
});

test("the digest ignores comments, layout, defaults and the file's directory, and nothing else", () => {
  const { digest } = topologyOf(three);
  assert.match(digest, /^[0-9a-f]{64}$/);
  const same = edit(`# more\n${three}`, "  mode: auto\n", '  mode:   "auto"\n');
  assert.equal(topologyOf(same).digest, digest);
  assert.equal(topologyOf(edit(three, "    stableFor: 10m\n", "    stableFor: 600s\n")).digest, digest);
  const elsewhere = compile(three, "/opt/other");
  assert.ok(elsewhere.kind === "valid");
  assert.equal(elsewhere.topology.digest, digest);
  assert.notEqual(topologyOf(edit(three, "rto: 15s", "rto: 16s")).digest, digest);
});

/** Each edit causes one problem: its marked text, its message and its suggestion. */
function check(
  name: string,
  text: string,
  expected: { mark: string; message: RegExp; hint: RegExp; related?: string },
) {
  test(name, () => {
    const compiled = compile(text);
    assert.ok(compiled.kind === "invalid", "it was taken for valid");
    const problems = compiled.problems.map(({ message, hint }) => `${message}; ${hint}`);
    assert.equal(compiled.problems.length, 1, problems.join("\n"));
    const [problem] = compiled.problems;
    assert.match(problem!.message, expected.message);
    assert.match(problem!.hint, expected.hint);
    const marked = (place: { line: number; column: number; length: number }) =>
      text.split("\n")[place.line - 1]?.slice(place.column - 1, place.column - 1 + place.length);
    assert.equal(marked(problem!), expected.mark);
    assert.deepEqual(problem!.related.map(marked), expected.related === undefined ? [] : [expected.related]);
  });
}

check(
  "a misspelt key is reported once, with the correct key as a suggestion",
  edit(three, "jurisdiction: eu", "juristiction: eu"),
  {
    mark: "juristiction",
    message: /^unknown key "juristiction"$/,
    hint: /did you mean "jurisdiction"\?/,
  },
);
check(
  "a snake_case key is rejected, with its camelCase spelling as a suggestion",
  edit(three, "dataStores: [", "data_stores: ["),
  {
    mark: "data_stores",
    message: /unknown key/,
    hint: /did you mean "dataStores"\?/,
  },
);
check(
  "a member in an unknown region is rejected, with the closest name as a suggestion",
  edit(three, "region: eu-west", "region: eu-wst"),
  {
    mark: "eu-wst",
    message: /^unknown Region "eu-wst"$/,
    hint: /did you mean "eu-west"\? Choose from eu-west, eu-central, eu-north/,
  },
);
check("a service's data store must exist", edit(three, "[orders-db]", "[order-db]"), {
  mark: "order-db",
  message: /unknown DataStore "order-db"/,
  hint: /did you mean "orders-db"\?/,
});
check("an edge's listener must name a data store", edit(three, "    orders-db: 127", "    odrers-db: 127"), {
  mark: "odrers-db",
  message: /unknown DataStore "odrers-db"/,
  hint: /did you mean "orders-db"\?/,
});
check(
  "a jurisdiction that no region has is rejected",
  edit(sovereignty, "jurisdictions: [eu]", "jurisdictions: [ue]"),
  {
    mark: "ue",
    message: /unknown jurisdiction "ue"/,
    hint: /did you mean "eu"\?/,
  },
);
check("a duration needs a unit", edit(three, "rto: 15s", "rto: 15"), {
  mark: "15",
  message: /found the number 15/,
  hint: /15s/,
});
check(
  "an availability above 1 is rejected, with a hint to add the percent sign",
  edit(three, "99.99%", "99.99"),
  {
    mark: "99.99",
    message: /found the number 99.99/,
    hint: /% for a percentage/,
  },
);
check("a missing field is reported at its parent key", edit(three, "  admin: 127.0.0.1:8111\n", ""), {
  mark: "spec",
  message: /^spec.admin is missing$/,
  hint: /add "admin: .*:\d+"/,
});
check(
  "an unknown kind is rejected, with the closest kind as a suggestion",
  edit(three, "kind: DataStore", "kind: Datastor"),
  {
    mark: "Datastor",
    message: /unknown kind "Datastor"/,
    hint: /did you mean "DataStore"\?/,
  },
);
check(
  "asynchronous replication needs an RPO",
  edit(three, "    synchronous:\n      acknowledgements: 1", "    asynchronous: {}\n     "),
  {
    mark: "asynchronous",
    message: /asynchronous.rpo is missing/,
    hint: /add "rpo: 5s"/,
  },
);
check(
  "synchronous and asynchronous replication cannot be combined",
  edit(three, "    synchronous:", "    asynchronous: { rpo: 1s }\n    synchronous:"),
  {
    mark: "synchronous",
    message: /"asynchronous" and "synchronous" cannot be combined/,
    hint: /keep one/,
  },
);
check(
  "a duplicate region name is reported with both locations",
  edit(three, "name: eu-north", "name: eu-west")
    .replaceAll("region: eu-north", "region: eu-central")
    .replace(
      'region: eu-central, url: "http://127.0.0.1:8003"',
      'region: eu-west, url: "http://127.0.0.1:8003"',
    )
    .replace(/ {4}- \{ region: eu-west, url: "http:\/\/127.0.0.1:8003".*\n/, ""),
  {
    mark: "eu-west",
    message: /the name "eu-west" of a Region is used twice/,
    hint: /its own name/,
    related: "eu-west",
  },
);
check(
  "a duplicate member name is reported with both locations",
  edit(three, "name: pg-north", "name: pg-west"),
  {
    mark: "pg-west",
    message: /the member name "pg-west" is used twice/,
    hint: /unique within the topology/,
    related: "pg-west",
  },
);
check(
  "two listeners on one port are reported with both locations",
  edit(three, "admin: 127.0.0.1:8131", "admin: localhost:7401"),
  {
    mark: "localhost:7401",
    message: /the address localhost:7401 is used twice/,
    hint: /each listener needs its own port/,
    related: "127.0.0.1:7401",
  },
);
check(
  "a service endpoint at the address of a Holdfast listener is rejected",
  edit(three, "http://127.0.0.1:8003", "http://127.0.0.1:8110"),
  {
    mark: '"http://127.0.0.1:8110"',
    message: /the address 127\.0\.0\.1:8110 is used twice/,
    hint: /port/,
    related: "127.0.0.1:8110",
  },
);
const router = (name: string, stateDir: string, port: number) =>
  `---\napiVersion: holdfast/v1\nkind: Router\nmetadata:\n  name: ${name}\nspec:\n  region: eu-west\n  plane:\n    haproxy:\n      http: 127.0.0.1:${port}\n      stateDir: ${stateDir}\n`;
check(
  "a router with the name of an edge is reported with both locations",
  three + router("edge-west", "./h", 8119),
  {
    mark: "edge-west",
    message: /the name "edge-west" of a Router is used twice/,
    hint: /its own name/,
    related: "edge-west",
  },
);
check(
  "a router on an edge's port is reported with both locations",
  three + router("haproxy-west", "./h", 8110),
  {
    mark: "127.0.0.1:8110",
    message: /the address 127\.0\.0\.1:8110 is used twice/,
    hint: /each listener needs its own port/,
    related: "127.0.0.1:8110",
  },
);
check(
  "a router's state directory inside a member's data directory is rejected",
  three + router("haproxy-west", "./data/pg-west/h", 8119),
  {
    mark: "./data/pg-west/h",
    message: /one of the directories/,
    hint: /each member, each edge and the backups of each data store need a separate directory: copying the/,
    related: "./data/pg-west",
  },
);
check("a system directory is rejected as a data directory", edit(three, "./data/pg-north", "/var/lib/"), {
  mark: "/var/lib/",
  message: /is a system directory, but PostgreSQL needs a data directory of its own/,
  hint: /\/var\/lib\/holdfast\/db/,
});
check(
  "a data directory inside another member's .holdfast directory is rejected",
  edit(three, "./data/pg-north", "./data/pg-west.holdfast/x"),
  {
    mark: "./data/pg-west.holdfast/x",
    message: /one of the directories/,
    hint: /each member, each edge and the backups of each data store need a separate directory: copying the/,
    related: "./data/pg-west",
  },
);
check(
  "a data directory inside another one is reported with both locations",
  edit(three, "./data/pg-north", "./data/pg-west/inner"),
  {
    mark: "./data/pg-west/inner",
    message: /one of the directories/,
    hint: /each member, each edge and the backups of each data store need a separate directory: copying the primary replaces everything in the member's directory/,
    related: "./data/pg-west",
  },
);
check(
  "a control store inside a data directory is reported with both locations",
  edit(three, "./state/store.db", "./data/pg-west/store.db"),
  {
    mark: "./data/pg-west",
    message: /one of the directories/,
    hint: /each member, each edge and the backups of each data store need a separate directory: copying the primary replaces everything in the member's directory/,
    related: "./data/pg-west/store.db",
  },
);
check(
  "a member outside its data store's jurisdictions is refused",
  edit(sovereignty, "      region: eu-central\n", "      region: us-east\n"),
  {
    mark: "us-east",
    message: /member "pg-eu-central" is in jurisdiction "us"/,
    hint: /eu only/,
    related: "jurisdictions",
  },
);
check(
  "an endpoint where the service may not be served is refused",
  edit(sovereignty, "{ region: eu-central,", "{ region: us-east,"),
  {
    mark: "us-east",
    message: /region "us-east" may not serve "records-eu"/,
    hint: /allows eu-west, eu-central/,
    related: "sovereignty",
  },
);
check(
  "a member in a witness region is rejected",
  edit(
    exampleText("two-regions-and-witness.yaml"),
    "      region: eu-central\n",
    "      region: eu-witness\n",
  ),
  {
    mark: "eu-witness",
    message: /is in witness "eu-witness"/,
    hint: /a witness only monitors and votes: give the region another role, or put the member into another/,
    related: "witness",
  },
);
check("a synthetic check must end before its next run", edit(three, "timeout: 2s", "timeout: 6s"), {
  mark: "6s",
  message: /timeout 6s is longer than every 5s/,
  hint: /a synthetic check must end before its next run/,
});
check(
  "a duplicate key is reported at its second occurrence",
  edit(three, "  mode: auto\n", "  mode: auto\n  mode: observe\n"),
  {
    mark: "mode",
    message: /key mode is written twice/,
    hint: /one of the two/,
  },
);
check(
  "a second Topology document is reported with the location of the first",
  `${three}---\napiVersion: holdfast/v1\nkind: Topology\nmetadata: { name: other }\nspec: {}\n`,
  {
    mark: "Topology",
    message: /a second Topology/,
    hint: /a file describes exactly one topology/,
    related: "Topology",
  },
);
check(
  "a YAML merge key whose value is not a mapping is rejected",
  edit(three, "  mode: auto\n", "  <<: auto\n"),
  {
    mark: "auto",
    message: /found "auto"/,
    hint: /a mapping/,
  },
);

check(
  "a YAML alias cannot refer to an anchor in another document",
  edit(edit(three, "name: shop", "name: &name shop"), "name: eu-west", "name: *name"),
  {
    mark: "*name",
    message: /found \*name, an alias without its anchor/,
    hint: /write the value itself: .* until the next ---/,
  },
);

test("YAML anchors are accepted", () => {
  const text = edit(
    edit(three, "availability: 99.99%", "availability: &a 99.99%"),
    "rto: 15s",
    "rto: 15s # *a",
  );
  assert.deepEqual(topologyOf(text).services, topologyOf(three).services);
});

test("two hosts may use the same directory path", () => {
  const spread = edit(
    edit(three, "address: 127.0.0.1:5421", "address: 10.0.0.2:5421"),
    "./data/pg-central",
    "./data/pg-west",
  );
  assert.equal(compile(spread).kind, "valid");
});

test("all problems of a file are reported together in line order, even in broken documents", () => {
  const broken = [
    ["leaseProfile: fitted", "leaseProfile: fited"],
    ["  agent: 127.0.0.1:7401", "  agent: 7401"],
    [
      "jurisdiction: eu\n  failureDomains:\n    power: grid-central",
      "jurisdiction: EU\n  failureDomains: [power",
    ],
    ["rto: 15s", "rto: soon"],
    ["region: eu-north\n  http", "region: eu-nort\n  http"],
  ].reduce((text, [from, to]) => edit(text, from as string, to as string), three);
  const compiled = compile(broken);
  assert.ok(compiled.kind === "invalid");
  const reported = compiled.problems.map(({ message }) => message);
  for (const expected of [
    'found "fited"',
    "found the number 7401",
    'found "EU"',
    'found "soon"',
    'unknown Region "eu-nort"',
  ]) {
    assert.ok(reported.includes(expected), `${expected} is not among\n${reported.join("\n")}`);
  }
  const lines = compiled.problems.map(({ line }) => line);
  assert.deepEqual(
    lines,
    [...lines].sort((a, b) => a - b),
  );
});

test("an unclosed quote is reported where it opens, and causes no errors about unknown names", () => {
  const text = edit(
    three,
    "jurisdiction: eu\n  failureDomains:\n    power: grid-central",
    'jurisdiction: "eu',
  );
  const compiled = compile(text);
  assert.ok(compiled.kind === "invalid");
  const [quote] = compiled.problems.filter(({ message }) => /quote is never closed/.test(message));
  assert.equal(text.split("\n")[quote!.line - 1], '  jurisdiction: "eu');
  assert.equal(quote!.column, 17);
  assert.ok(!compiled.problems.some(({ message }) => /unknown|the file has no/.test(message)));
});

test("an empty file is reported as lacking a Topology and a Region", () => {
  for (const text of ["", "# nothing\n", "---\n---\n", "~\n"]) {
    const compiled = compile(text);
    assert.ok(compiled.kind === "invalid");
    assert.deepEqual(
      compiled.problems.map(({ message }) => message),
      ["the file has no Topology", "the file has no Region"],
    );
  }
});

test("deeply nested, oversized or alias-heavy input is rejected without hanging", () => {
  const bomb = `a: &a [${"x,".repeat(100)}]\n${"bcdefghij"
    .split("")
    .map((key, index) => `${key}: &${key} [${`*${"abcdefghij"[index]},`.repeat(100)}]\n`)
    .join("")}`;
  const refused: readonly (readonly [text: string, message: RegExp])[] = [
    ["[".repeat(10_000), /^the file has too many nested levels$/],
    [`a: ${"[".repeat(50_000)}${"]".repeat(50_000)}`, /^the file has too many nested levels$/],
    ["{a: ".repeat(20_000), /^the file has too many nested levels$/],
    [`a:\n${" ".repeat(1000)}b: 1`, /^the file has too many nested levels$/],
    ["- ".repeat(100), /^the file has too many nested levels$/],
    [`a: [${"x,".repeat(200_001)}]`, /^this document is too large$/],
    ["x".repeat(10_000_001), /^the file has 10000001 characters$/],
  ];
  for (const [text, message] of refused) {
    const compiled = compile(text);
    assert.ok(compiled.kind === "invalid");
    assert.deepEqual(
      compiled.problems.map((problem) => message.test(problem.message)),
      [true],
    );
  }
  assert.equal(compile(bomb).kind, "invalid");
});

test("every topology round-trips through writing and compiling", async () => {
  await fc.assert(
    fc.property(topologyArb, (topology) => {
      const { digest: _, ...compiled } = topologyOf(writeTopology(topology, "a comment\nof two lines"));
      // The allowed regions are a set, in the topology's order.
      assert.deepEqual(compiled, topology);
    }),
    { numRuns: isThorough ? 200 : 50 },
  );
});

test("whitespace-only bodies of a step are preserved exactly", () => {
  const { digest: _, ...topology } = topologyOf(three);
  const withBody = (body: string) => ({
    ...topology,
    services: topology.services.map((service) => ({
      ...service,
      journeys: service.journeys.map((journey) => ({
        ...journey,
        steps: journey.steps.map((step) => ({ ...step, body })),
      })),
    })),
  });
  for (const body of [" \n", "\n  \n", "\t\n", " "]) {
    const compiled = topologyOf(writeTopology(withBody(body)));
    assert.equal(compiled.services[0]?.journeys[0]?.steps[0]?.body, body);
  }
});

test("any mutation of a valid file compiles or yields located problems, and never throws", async () => {
  const pieces = [
    "",
    " ",
    "\n",
    "\t",
    ":",
    "- ",
    "[",
    "}",
    "---\n",
    "*a",
    "&a ",
    "!x ",
    "null",
    "0",
    '"',
    "'",
    "|",
    "é",
    "\u0000",
    "__proto__: 1",
  ];
  const mutation = fc.record({
    at: fc.nat({ max: three.length }),
    drop: fc.nat({ max: 40 }),
    piece: fc.oneof(
      fc.constantFrom(...pieces),
      fc.nat({ max: three.length - 40 }).map((from) => three.slice(from, from + 40)),
    ),
  });
  await fc.assert(
    fc.property(fc.array(mutation, { minLength: 1, maxLength: 4 }), (mutations) => {
      const text = mutations.reduce(
        (now, { at, drop, piece }) => now.slice(0, at) + piece + now.slice(at + drop),
        three,
      );
      const compiled = compile(text);
      if (compiled.kind === "valid") return;
      assert.ok(compiled.problems.length > 0);
      const lines = text.split(/\r\n|\r|\n/);
      for (const { line, column, length, message } of compiled.problems) {
        assert.ok(1 <= line && line <= lines.length, `line ${line}`);
        assert.ok(1 <= column && column <= lines[line - 1]!.length + 1, `column ${column} of line ${line}`);
        assert.ok(1 <= length);
        assert.notEqual(message, "");
      }
    }),
    { numRuns: isThorough ? 100 : 40 },
  );
});
