/** Typos and copy-and-paste damage in a topology file: each mistake produces one message, at its line. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { compile, edit, exampleText, topologyOf } from "./text.ts";

const three = exampleText("three-regions.yaml");

interface Told {
  readonly line: number;
  readonly message: string;
  readonly hint: string;
}

function problemsOf(text: string): readonly Told[] {
  const compiled = compile(text);
  return compiled.kind === "valid"
    ? []
    : compiled.problems.map(({ line, message, hint }) => ({ line, message, hint }));
}

/** Each case is one edit of the example. The problem must be reported at the edited line. */
const slips: readonly (readonly [name: string, from: string, to: string, message: RegExp, hint: RegExp])[] = [
  ["quotes as a page's source has them", "mode: auto", "mode: &quot;auto&quot;", /quotes, dashes/, /" or '/],
  [
    "no space after a colon",
    "mode: auto",
    "mode:auto",
    /a space is missing after "mode:"/,
    /^write mode: auto$/,
  ],
  [
    "the same in braces",
    "{ region: eu-west",
    "{ region:eu-west",
    /a space is missing after "region:"/,
    /region: eu-west/,
  ],
  ["a tab", "  leaseProfile:", "\tleaseProfile:", /a tab indents/, /spaces/],
  [
    "typographic quotes",
    "mode: auto",
    "mode: “auto”",
    /this line contains typographic quotes, dashes or colons, as web pages and office programs produce them/,
    /" or ' for quotes/,
  ],
  ["a dash in a name", "region: eu-north", "region: eu–north", /quotes, dashes/, /- for a dash/],
  ["a dash for a list", "- name: pg-west", "– name: pg-west", /quotes, dashes/, /- for a dash/],
  ["a dash between documents", "---", "—", /quotes, dashes/, /--- between documents/],
  ["an upper-case name", "name: eu-west\n", "name: EU-West\n", /found "EU-West"/, /^write eu-west:/],
  [
    "a colon's port is missing",
    "agent: 127.0.0.1:7402",
    "agent: 127.0.0.1",
    /found "127.0.0.1"/,
    /127.0.0.1:7400/,
  ],
  [
    "an address with a scheme",
    "agent: 127.0.0.1:7402",
    "agent: http://127.0.0.1:7402/",
    /found/,
    /^write 127.0.0.1:7402/,
  ],
  ["a decimal comma", "99.99%", "99,99%", /found "99,99%"/, /^write 99.99%/],
  [
    "a name as zones have it",
    "agent: 127.0.0.1:7402",
    "agent: a.example.com.:7402",
    /found/,
    /^write a.example.com:7402/,
  ],
  ["any address", "http: 127.0.0.1:8110", 'http: "*:8110"', /found/, /^write 0.0.0.0:8110/],
  ["a port alone", "http: 127.0.0.1:8110", 'http: "8110"', /found/, /^write 0.0.0.0:8110/],
  ["the same without the star", "http: 127.0.0.1:8110", "http: :8110", /found/, /^write 0.0.0.0:8110/],
  ["an interface in an address", "agent: 127.0.0.1:7402", "agent: [fe80::1%eth0]:7402", /found/, /host:port/],
  ["a duration as clocks show it", "stableFor: 10m", "stableFor: 0:10:00", /found/, /^write 10m/],
  ["weeks", "stableFor: 10m", "stableFor: 1w", /found "1w"/, /^write 7d/],
  [
    "a variable of a shell",
    "agent: 127.0.0.1:7402",
    `agent: \${WEST}:7402`,
    /found/,
    /does not expand variables.*envsubst/,
  ],
  ["a variable of Ansible", "agent: 127.0.0.1:7402", "agent: {{ west }}:7402", /a variable/, /envsubst/],
  [
    "an invisible character",
    "name: eu-west\n",
    "name: eu-\u200bwest\n",
    /invisible character/,
    /type the line again/,
  ],
  [
    "a conflict of git",
    "  mode: auto\n",
    "<<<<<<< HEAD\n  mode: auto\n=======\n  mode: approve\n>>>>>>> other\n",
    /git has left a merge conflict here/,
    /keep one of the two versions/,
  ],
  [
    "millions with points",
    "requestsPerSecond: 3000",
    "requestsPerSecond: 3.000.000",
    /found "3.000.000"/,
    /^write 3000000/,
  ],
];

test("a typo is reported once, with its line, cause and fix", () => {
  for (const [name, from, to, message, hint] of slips) {
    const text = edit(three, from, to);
    const reported = problemsOf(text);
    assert.equal(reported.length, 1, `${name}: ${JSON.stringify(reported)}`);
    const changed = text.split("\n").findIndex((line, at) => line !== three.split("\n")[at]) + 1;
    assert.equal(reported[0]?.line, changed, name);
    assert.match(reported[0]?.message ?? "", message, name);
    assert.match(reported[0]?.hint ?? "", hint, name);
  }
});

test("any other syntax error is reported as YAML names it, within a line of the typo", () => {
  for (const [from, to, hint] of [
    ["  leaseProfile:", "   leaseProfile:", /indent lines that belong together/],
    ["  agent: 127.0.0.1:7402", " agent: 127.0.0.1:7402", /indent all lines of a mapping equally/],
    ["Content-Type: application/json }", "Content-Type: application/json", /close it with }/],
    ["  failback:\n", "  failback\n", /write "key: value"/],
    ["tryTimeout: 2s", "tryTimeout; 2s", /write "key: value"/],
  ] as const) {
    const [first] = problemsOf(edit(three, from, to));
    assert.ok(Math.abs((first?.line ?? 0) - three.slice(0, three.indexOf(from)).split("\n").length) <= 1, to);
    assert.match(first?.hint ?? "", hint);
  }
});

test("a missing bracket, dash, comma or colon is reported once, in its own line", () => {
  const text = three.replace(
    /(?<=\n {2}members:).*?\n---/s,
    "\n    - { name: a, region: eu-west }\n    - { name: c, region: eu-north }\n---",
  );
  for (const [from, to, hint] of [
    ["name: a, region: eu-west }", "name: a, region: eu-west", /close it with }/],
    ["name: c, region: eu-north }", "name: c, region: [eu-north }", /close it with ]/],
    ["- { name: c", "  { name: c", /begin each element/],
    ["name: a, region", "name: a region", /commas/],
    ["  members:", "  members", /write "key: value"/],
  ] as const) {
    const reported = problemsOf(edit(text, from, to));
    const line = text.slice(0, text.indexOf(from)).split("\n").length;
    assert.equal(reported.length, 1, JSON.stringify(reported));
    assert.equal(reported[0]?.line, line, to);
    assert.match(reported[0]?.hint ?? "", hint);
  }
});

test("a typo repeated on many lines is reported once, with the other lines", () => {
  const [reported, ...more] = problemsOf(three.replaceAll(/"(http:[^"]*)"/g, "“$1”"));
  assert.deepEqual(more, []);
  assert.match(reported?.hint ?? "", /; also in line 94, 95$/);
  for (const text of [
    three.replaceAll(/^ {2}/gm, "\t"),
    three.replaceAll(/(?<=kind: )\w/g, (letter) => String.fromCharCode(letter.charCodeAt(0) + 0xfee0)),
  ])
    assert.equal(problemsOf(text).length, 1, text);
});

test("missing document separators are reported once, and later problems keep their lines", () => {
  const text = edit(three.replaceAll("---\n", ""), "rto: 15s", "rto: soon");
  const [joint, other, ...more] = problemsOf(text);
  assert.deepEqual(more, []);
  assert.match(joint?.message ?? "", /a new document starts here without a separator/);
  assert.match(joint?.hint ?? "", /^put a line with --- above it; also in line /);
  assert.equal(text.split("\n")[(joint?.line ?? 0) - 1], "apiVersion: holdfast/v1");
  assert.match(text.split("\n")[(other?.line ?? 0) - 1] ?? "", /rto: soon/);
});

test("a typo hides no other problem in the file", () => {
  const text = edit(edit(three, "mode: auto", "mode:auto"), "rto: 15s", "rto: soon");
  assert.deepEqual(
    problemsOf(text).map(({ message }) => message),
    ['a space is missing after "mode:"', 'found "soon"'],
  );
});

test("YAML merge keys supply the fields that a mapping omits", () => {
  const members = `
    - &west
      name: pg-west
      region: eu-west
      address: 127.0.0.1:5411
      gate: 127.0.0.1:6411
      dataDir: ./data/pg-west
      promotable: false
    - { <<: *west, name: pg-central, region: eu-central, address: "127.0.0.1:5421", gate: "127.0.0.1:6421", dataDir: ./b }
    - <<: [{ promotable: true }, *west]
      name: pg-north
      region: eu-north
      address: 127.0.0.1:5431
      gate: 127.0.0.1:6431
      dataDir: ./c
---`;
  const text = three.replace(/(?<=\n {2}members:).*?\n---/s, members);
  const found = topologyOf(text).dataStores[0]?.members ?? [];
  assert.deepEqual(
    found.map(({ name, promotable }) => [name, promotable]),
    [
      ["pg-west", false],
      ["pg-central", false],
      ["pg-north", true],
    ],
  );
  const own = edit(three, "    power: grid-west\n", "    <<: &own { <<: *own, power: grid-west }\n");
  assert.equal(topologyOf(own).digest, topologyOf(three).digest);
});

test("a number such as 3.000 raises a warning, because it may mean thousands", () => {
  const compiled = compile(edit(three, "requestsPerSecond: 3000", "requestsPerSecond: 3.000"));
  assert.equal(compiled.kind, "valid");
  const [doubt, ...more] = compiled.kind === "valid" ? compiled.warnings : [];
  assert.deepEqual(more, []);
  assert.deepEqual([doubt?.severity, doubt?.line], ["warning", 91]);
  assert.match(`${doubt?.message}; ${doubt?.hint}`, /^3.000 means 3, .*; write 3000 or 3$/);
});

test("very long timeouts are capped at the longest timer duration", () => {
  const text = edit(edit(three, "holdMax: 10s", "holdMax: 365d"), "tryTimeout: 2s", "tryTimeout: 30d");
  const { holdMaxMs, tryTimeoutMs } = topologyOf(text).services[0]?.rules ?? {};
  assert.deepEqual([holdMaxMs, tryTimeoutMs], [24 * 86_400_000, 24 * 86_400_000]);
});

test("invisible characters and unambiguous variants are accepted", () => {
  const { digest } = topologyOf(three);
  for (const [name, text] of Object.entries({
    "spaces of a web page": three.replaceAll("  ", "\u00a0 ").replaceAll(": ", ":\u00a0"),
    "an invisible character at the end": edit(three, "mode: auto", "mode: auto\u200b"),
    "a code block of a chat": `\`\`\`yaml\n${three}\`\`\`\n`,
    "line ends of old Macs": three.replaceAll("\n", "\r"),
    "line ends of Windows": three.replaceAll("\n", "\r\n"),
    "files with byte-order marks, put together": three.replaceAll(/^---$/gm, "\ufeff---"),
    "the same behind the separator": three.replaceAll("\n---\n", "\n---\n\ufeff"),
    "a duration in words": edit(three, "stableFor: 10m", "stableFor: 10 min"),
    "a URL as browsers show it": edit(three, "http://127.0.0.1:8001", "http://127.0.0.1:8001/"),
    "per cent behind a space": edit(three, "99.99%", "99.99 %"),
    "numbers in quotes": three.replace(/: (\d+)$/gm, ': "$1"'),
  }))
    assert.equal(topologyOf(text).digest, digest, name);
});

test("an IPv6 address in brackets is accepted with or without quotes", () => {
  for (const written of ["[2001:db8::5]:7401", '"[2001:db8::5]:7401"'])
    assert.deepEqual(topologyOf(edit(three, "127.0.0.1:7401", written)).regions[0]?.agent, {
      host: "2001:db8::5",
      port: 7401,
    });
  const etcd = edit(
    three,
    "embedded:\n      path: ./state/store.db",
    "etcd: { endpoints: [http://[2001:db8::5]:2379] }",
  );
  assert.deepEqual(topologyOf(etcd).store, { kind: "etcd", endpoints: ["http://[2001:db8::5]:2379"] });
});

test("a static page's body keeps its typographic quotes, dashes and spaces", () => {
  const body = "“Wir sind gleich zurück” – versprochen\u00a0!";
  const text = edit(
    three,
    "  rules:\n",
    `  levels: { steps: [{ name: closed, mode: static }], page: { body: '${body}' } }\n  rules:\n`,
  );
  assert.equal(topologyOf(text).services[0]?.levels?.page?.body, body);
});

test("a file with 20,000 keys and aliases compiles in a few seconds of CPU", () => {
  const count = 20_000;
  const many = Array.from({ length: count }, (_, at) => `    k${at}: *a\n`).join("");
  const text = edit(three, "    power: grid-west\n", `    power: &a grid-west\n${many}`);
  const before = process.cpuUsage();
  assert.equal(Object.keys(topologyOf(text).regions[0]?.failureDomains ?? {}).length, count + 1);
  const { user, system } = process.cpuUsage(before);
  // This takes 0.5 s. Quadratic key comparison took 4 s, and searching each alias from the top took minutes.
  assert.ok(user + system < 3_000_000, `${(user + system) / 1e6} s of CPU`);
});
