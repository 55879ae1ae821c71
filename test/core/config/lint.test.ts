/** The findings that `holdfast check` computes from the topology alone. */

import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import * as fc from "fast-check";
import { type FindingCode, findingCodes } from "../../../src/core/config/analysis/finding.ts";
import { lint } from "../../../src/core/config/analysis/lint.ts";
import { assumptionsFor, recoveryFrom } from "../../../src/core/config/analysis/recovery.ts";
import type { Severity } from "../../../src/core/model/diagnostic.ts";
import { checkJson } from "../../../src/core/model/diagnostic-json.ts";
import type { Topology } from "../../../src/core/model/topology.ts";
import { type Demand, shortage } from "../../../src/core/model/traffic/capacity.ts";
import { topologyArb } from "./arbitrary.ts";
import { dropDocument, edit, exampleNames, exampleText, topologyOf, twoRegionsText } from "./text.ts";

const three = exampleText("three-regions.yaml");
const two = exampleText("two-regions-and-witness.yaml");
const provoked = new Set<string>();

function findings(text: string, roundTripMs?: number) {
  const topology = topologyOf(text);
  const found = lint(topology, roundTripMs === undefined ? assumptionsFor(topology.store) : { roundTripMs });
  for (const { code } of found) provoked.add(code);
  return found.map(checkJson);
}

/** Asserts that the edits cause a finding with this code, severity and text. */
function check(
  name: string,
  text: string,
  expected: {
    code: FindingCode;
    severity: Severity;
    sentence: RegExp;
    advice?: RegExp;
    roundTripMs?: number;
  },
) {
  test(name, () => {
    const found = findings(text, expected.roundTripMs);
    const one = found.find(
      ({ code, sentence }) => code === expected.code && expected.sentence.test(sentence),
    );
    assert.ok(one, found.map(({ code, sentence }) => `${code}: ${sentence}`).join("\n"));
    assert.equal(one.severity, expected.severity);
    if (expected.advice) assert.match(one.advice, expected.advice);
  });
}

function without(text: string, code: FindingCode): void {
  assert.ok(!findings(text).some((finding) => finding.code === code), `${code} was found`);
}

for (const name of exampleNames) {
  test(`the example ${name} has no lint errors`, () => {
    assert.deepEqual(
      findings(exampleText(name)).filter(({ severity }) => severity === "error"),
      [],
    );
  });
}

test("with the embedded store, the worst-case recovery takes under 3 s with profile fast and under 8 s with balanced (P1)", () => {
  const worst = (profile: string) =>
    recoveryFrom("silence", topologyOf(edit(three, "leaseProfile: fitted", `leaseProfile: ${profile}`)), {
      roundTripMs: 2,
    });
  // 1500 * 1.01 + vote 2 + seal 102 + claim 2 + promote 660 + commit 2 + attach 508 + route 50
  assert.equal(worst("fast").detectMs, 1517);
  assert.equal(worst("fast").recoverMs, 2841);
  assert.equal(worst("balanced").recoverMs, 6376);
  assert.ok(worst("fast").recoverMs < 3000 && worst("balanced").recoverMs < 8000);
});

test("with etcd, the worst case notes that an election adds to it", () => {
  const lease = (text: string) =>
    recoveryFrom("silence", topologyOf(text), { roundTripMs: 2 }).steps[0]?.because ?? "";
  const onEtcd = three.replace(
    / {4}embedded:\n {6}path: .*\n/,
    "    etcd:\n      endpoints: [http://10.0.0.1:2379]\n",
  );
  assert.match(lease(onEtcd), /an etcd election adds to that/);
  assert.doesNotMatch(lease(three), /elect/);
});

test("the worst case of a crash is the same for every profile, because it waits for no lease", () => {
  for (const profile of ["fast", "cautious"]) {
    const topology = topologyOf(edit(three, "leaseProfile: fitted", `leaseProfile: ${profile}`));
    assert.equal(recoveryFrom("crash", topology, { roundTripMs: 2 }).recoverMs, 1526);
  }
});

check(
  "an RTO below the worst case is an error that names the profile that fits",
  edit(three, "rto: 15s", "rto: 3s"),
  {
    code: "recovery-exceeds-rto",
    severity: "error",
    sentence: /recovered after 6.38 s .* exceeds the RTO of 3 s; only a crash would be recovered in time/,
    advice: /set leaseProfile: fast/,
  },
);
check(
  "an RTO that no lease profile can meet is an error that suggests the lowest achievable RTO",
  edit(three, "rto: 15s", "rto: 1s"),
  {
    code: "recovery-exceeds-rto",
    severity: "error",
    sentence: /RTO of 1 s$/,
    advice: /set the RTO to 2\.84 s or more, the worst case of the fastest profile/,
  },
);
check(
  "a slow round trip to the control store lengthens the worst-case recovery, which then exceeds the RTO",
  edit(two, "rto: 15s", "rto: 10s"),
  {
    code: "recovery-exceeds-rto",
    severity: "error",
    sentence: /recovered after 14.4 s/,
    roundTripMs: 1000,
  },
);
check(
  "the RTO of a service without data stores is compared with the edge's tryTimeout",
  edit(edit(three, "  dataStores: [orders-db]\n", ""), "rto: 15s", "rto: 1s"),
  {
    code: "recovery-exceeds-rto",
    severity: "error",
    sentence: /waits 2 s for a silent region/,
    advice: /tryTimeout below 1 s/,
  },
);
check("an RTO that is met is reported with its margin", three, {
  code: "recovery-within-rto",
  severity: "info",
  sentence: /a margin of 8.62 s/,
});
check(
  "for a service without data stores, a finding states how long an edge waits for an unresponsive region",
  edit(three, "  dataStores: [orders-db]\n", ""),
  {
    code: "recovery-stateless",
    severity: "info",
    sentence: /waits 2 s for a silent region/,
  },
);
check(
  "a holdMax shorter than the worst-case failover is a warning",
  edit(three, "holdMax: 10s", "holdMax: 5s"),
  {
    code: "hold-too-short",
    severity: "warning",
    sentence: /edges hold a write for at most/,
    advice: /holdMax to 7s/,
  },
);
check("an availability of 99.99 % is reported as a budget of 4.32 minutes a month", three, {
  code: "availability-budget",
  severity: "info",
  sentence: /4.32 minutes/,
});
check(
  "an availability of 99.9999 % is a warning, because one failover exceeds its budget",
  edit(three, "99.99%", "99.9999%"),
  {
    code: "availability-below-one-failover",
    severity: "warning",
    sentence: /99.9999 % allows 2.59 s/,
  },
);
check(
  "it is an error if the remaining regions lack the capacity for the demand after a region is lost",
  edit(three, "requestsPerSecond: 3000", "requestsPerSecond: 4500"),
  {
    code: "capacity-short",
    severity: "error",
    sentence:
      /without eu-west, orders needs 4500 requests\/s but eu-central and eu-north can serve only 4000: 500 are missing/,
  },
);
const degradable = edit(
  edit(three, "requestsPerSecond: 3000", "requestsPerSecond: 4500"),
  "  endpoints:\n",
  "  levels: { automatic: 1, steps: [{ name: lean, saves: 20% }, { name: bare, saves: 90% }] }\n  endpoints:\n",
);
check(
  "a capacity shortage is only a warning if an automatic degradation level saves enough load",
  degradable,
  {
    code: "capacity-degraded",
    severity: "warning",
    sentence:
      /without eu-west, orders needs 4500 requests\/s but eu-central and eu-north can serve only 4000: edges would switch to orders at level 1/,
    advice: /drill/,
  },
);
check(
  "a capacity shortage stays an error if only a manual degradation level saves enough load",
  edit(degradable, "saves: 20%", "saves: 10%"),
  { code: "capacity-short", severity: "error", sentence: /without eu-west.*500 are missing/ },
);
check(
  "demand that exceeds the capacity of all regions together is an error",
  edit(three, "requestsPerSecond: 3000", "requestsPerSecond: 9000"),
  {
    code: "capacity-short",
    severity: "error",
    sentence: /with all regions running, orders needs 9000/,
  },
);
check(
  "a region without a declared capacity is reported as assumed sufficient",
  edit(three, "  capacity:\n    requestsPerSecond: 2000\n", ""),
  {
    code: "capacity-undeclared",
    severity: "info",
    sentence: /services declare demand, but this region declares no capacity, so it counts as sufficient/,
  },
);
check(
  "a service with endpoints in only one region is an error",
  edit(
    edit(three, '    - { region: eu-central, url: "http://127.0.0.1:8002", healthPath: /healthz }\n', ""),
    '    - { region: eu-north, url: "http://127.0.0.1:8003", healthPath: /healthz }\n',
    "",
  ),
  {
    code: "sovereignty-unreachable",
    severity: "error",
    sentence: /only in eu-west/,
    advice: /endpoint in eu-central or eu-north/,
  },
);
check(
  "a sovereignty limit that restricts some requests to one region is a warning",
  edit(
    three,
    "  dataStores: [orders-db]",
    "  sovereignty: { requests: { limits: [{ when: { path: { prefix: /eu } }, regions: [eu-west] }] } }\n  dataStores: [orders-db]",
  ),
  {
    code: "limit-unreachable",
    severity: "warning",
    sentence: /no region may serve the requests that match/,
    advice: /add an endpoint/,
  },
);
const answering = three
  .replace("  stateDir: ./state/edge-west", '$&\n  dns: { listen: "127.0.0.1:8153" }')
  .replace("  stateDir: ./state/edge-central", '$&\n  dns: { listen: "127.0.0.1:8154" }');
const zoneWith = (...lines: readonly string[]) => `${answering}---
apiVersion: holdfast/v1
kind: DnsZone
metadata: { name: shop }
spec:
  domain: shop.example.com
  regions: { eu-west: [203.0.113.8], eu-central: [198.51.100.8] }
  names: { "@": { service: orders } }
  ${lines.join("\n  ")}
`;
const [ns1, ns2] = ["west", "central"].map(
  (place, at) => `{ name: ns${at}, edge: edge-${place}, addresses: [203.0.113.8] }`,
);
check("a domain whose DNS servers are all in one region is a warning", zoneWith(`servers: [${ns1}]`), {
  code: "names-one-region",
  severity: "warning",
  sentence: /without eu-west no DNS server answers for shop\.example\.com/,
  advice: /another region/,
});
const updates = (...edges: readonly string[]) =>
  zoneWith(`updates: [{ address: "10.1.0.53:53", keyFile: ./key, edges: [${edges.join(", ")}] }]`);
check("DNS records that only one region's edge updates are a warning", updates("edge-west"), {
  code: "names-one-region",
  severity: "warning",
  sentence: /without eu-west no edge updates the DNS records/,
});
test("a DNS zone with servers, secondaries or updaters in another region survives the loss of a region", () => {
  const copy = 'secondaries: [{ name: ns.example.net, address: "192.0.2.53:53", keyFile: ./key }]';
  for (const text of [
    zoneWith(`servers: [${ns1}, ${ns2}]`),
    zoneWith(`servers: [${ns1}]`, copy),
    updates("edge-west", "edge-central"),
  ])
    without(text, "names-one-region");
});
check(
  "a request deadline shorter than the worst-case failover raises the hold-too-short warning",
  edit(three, "  dataStores: [orders-db]", "  dataStores: [orders-db]\n  deadline: 100ms"),
  { code: "hold-too-short", severity: "warning", sentence: /for at most 100 ms/, advice: /set deadline to/ },
);
check(
  "sovereignty rules that allow only one region are an error that advises allowing another",
  edit(
    edit(
      edit(three, '    - { region: eu-central, url: "http://127.0.0.1:8002", healthPath: /healthz }\n', ""),
      '    - { region: eu-north, url: "http://127.0.0.1:8003", healthPath: /healthz }\n',
      "",
    ),
    "  dataStores: [orders-db]",
    "  sovereignty: { regions: [eu-west] }\n  dataStores: [orders-db]",
  ),
  {
    code: "sovereignty-unreachable",
    severity: "error",
    sentence: /so the loss of this region stops it/,
    advice:
      /its sovereignty rules allow only this region: allow another one, or add a region in the same jurisdiction/,
  },
);
check(
  "a data store with only one promotable member is an error",
  edit(
    edit(three, "dataDir: ./data/pg-central", "dataDir: ./data/pg-central\n      promotable: false"),
    "dataDir: ./data/pg-north",
    "dataDir: ./data/pg-north\n      promotable: false",
  ),
  {
    code: "data-unreachable",
    severity: "error",
    sentence: /without eu-west no remaining member/,
  },
);
check(
  "a primary where no service runs is a warning",
  edit(three, '    - { region: eu-north, url: "http://127.0.0.1:8003", healthPath: /healthz }\n', ""),
  {
    code: "stack-apart",
    severity: "warning",
    sentence: /but none of its services runs there: every write would cross regions/,
  },
);
check("a region that serves without an edge is a warning", three.slice(0, three.lastIndexOf("---")), {
  code: "edge-missing",
  severity: "warning",
  sentence: /no edge/,
});
check(
  "two of three regions on one power grid are an error, because the majority would be lost with it",
  edit(three, "grid-central", "grid-west"),
  {
    code: "shared-domain-majority",
    severity: "error",
    sentence: /are needed, so no failover is possible/,
  },
);
check(
  "it is an error if all promotable members share one power grid",
  edit(two, "grid-central", "grid-west"),
  {
    code: "shared-domain-data",
    severity: "error",
    sentence: /every member that may become primary is there/,
  },
);
check(
  "two of five regions on one grid are a warning",
  edit(exampleText("sovereignty.yaml"), "grid-caiso", "grid-west"),
  {
    code: "shared-domain",
    severity: "warning",
    sentence: /eu-west and us-west share power: grid-west/,
  },
);
check(
  "an even number of votes is reported as tolerating no more failures than one vote fewer",
  dropDocument(exampleText("sovereignty.yaml"), "ca-witness"),
  {
    code: "voters-even",
    severity: "info",
    sentence: /4 votes survive the loss of 1, no more than 3 votes would/,
  },
);

const pair = dropDocument(two, "eu-witness");
check("two votes are an error that advises adding a witness", pair, {
  code: "voters-two",
  severity: "error",
  sentence: /the loss of either region stops automatic failover/,
  advice: /role: witness/,
});
check(
  "a topology with only one vote is an error",
  "apiVersion: holdfast/v1\nkind: Topology\nmetadata: {name: a}\nspec: {}\n---\napiVersion: holdfast/v1\nkind: Region\nmetadata: {name: r}\nspec: {jurisdiction: eu, agent: 'a:1'}\n",
  {
    code: "voters-one",
    severity: "error",
    sentence: /one vote/,
  },
);
test("three voting hosts in one of two regions are no error, unless etcd depends on the other region", () => {
  const summary = (text: string) => findings(text).map(({ code, severity }) => `${severity} ${code}`);
  assert.deepEqual(summary(twoRegionsText), ["info voters-one-region"]);
  const stretched = edit(twoRegionsText, "10.1.3.5:2379", "[2001:db8::5]:2379");
  assert.ok(summary(stretched).includes("warning store-outside-voters"));
  assert.ok(summary(edit(stretched, '"https://10.1.2.5:2379", ', "")).includes("error store-outside-voters"));
});

const asynchronous = edit(
  three,
  "    synchronous:\n      acknowledgements: 1",
  "    asynchronous:\n      rpo: 5s",
);
check("an RPO of zero with asynchronous replication is an error", asynchronous, {
  code: "rpo-zero-asynchronous",
  severity: "error",
  sentence: /may lose 5 s/,
  advice: /make orders-db synchronous/,
});
check("an RPO below that of the data store is an error", edit(asynchronous, "rpo: 0s", "rpo: 2s"), {
  code: "rpo-exceeded",
  severity: "error",
  sentence: /RPO is 2 s, but orders-db .* may lose 5 s/,
});
check(
  "an RPO of 300 ms is a warning, because recording a standby's position takes more than half of it",
  edit(
    edit(three, "    synchronous:\n      acknowledgements: 1", "    asynchronous:\n      rpo: 300ms"),
    "rpo: 0s",
    "rpo: 1s",
  ),
  {
    code: "rpo-too-short",
    severity: "warning",
    sentence: /to record which writes a standby has, more than half of the RPO/,
    advice: /to \d+ms or more, or make it synchronous/,
  },
);
test("an RPO of 5 s raises no rpo-too-short finding", () => without(asynchronous, "rpo-too-short"));
test("a service RPO equal to its data store's RPO raises no finding", () =>
  without(edit(asynchronous, "rpo: 0s", "rpo: 5s"), "rpo-exceeded"));
check(
  "waiting for more standbys than there are is an error",
  edit(three, "acknowledgements: 1", "acknowledgements: 3"),
  {
    code: "acknowledgements-impossible",
    severity: "error",
    sentence: /no write would ever be acknowledged/,
  },
);
check("waiting for every standby is a warning", edit(three, "acknowledgements: 1", "acknowledgements: 2"), {
  code: "acknowledgements-all",
  severity: "warning",
  sentence: /all 2 standbys/,
  advice: /acknowledgements to 1/,
});
check(
  "a data store with only one member is an error",
  edit(
    edit(three, / {4}- name: pg-central\n(?: {6}.*\n)+/.exec(three)![0], ""),
    / {4}- name: pg-north\n(?: {6}.*\n)+/.exec(three)![0],
    "",
  ),
  {
    code: "copy-single",
    severity: "error",
    sentence: /it has only one member, so no failover is possible/,
  },
);
check(
  "a finding announces the column that is added to active-active tables",
  edit(
    three,
    "  members: # the first",
    "  writes: everywhere\n  tables: { carts: {} }\n  members: # the first",
  ),
  { code: "tables-get-column", severity: "info", sentence: /a column "holdfast".* to carts/ },
);
check(
  "several members in one region are a warning",
  edit(three, "      region: eu-north\n      address", "      region: eu-west\n      address"),
  {
    code: "members-together",
    severity: "warning",
    sentence: /regions, so the loss of one region stops several/,
  },
);
check("a data store without backups gets a finding that standbys do not protect against DROP TABLE", three, {
  code: "backup-none",
  severity: "info",
  sentence: /no backups.*DROP TABLE/,
});
test("a data store with backups or an archive raises no backup-none finding", () => {
  const asking = "  backups: { region: eu-north, folder: /srv/backups }\n  members: # the first";
  without(edit(three, "  members: # the first", asking), "backup-none");
  const place = "{ name: near, to: { folder: { region: eu-north, path: /srv/archive } } }";
  const archiving = `  archive: { places: [${place}] }\n  members: # the first`;
  without(edit(three, "  members: # the first", archiving), "backup-none");
});
check(
  "the lease profile fast with a distant control store is a warning",
  edit(two, "leaseProfile: fitted", "leaseProfile: fast"),
  {
    code: "store-fast-but-far",
    severity: "warning",
    sentence: /120 ms/,
    roundTripMs: 120,
  },
);
check("two etcd endpoints are a warning", edit(two, ', "http://127.0.0.1:32379"', ""), {
  code: "store-sites",
  severity: "warning",
  sentence: /2 endpoints/,
});
check(
  "an embedded control store with agents on several hosts is an error",
  edit(three, "agent: 127.0.0.1:7403", "agent: 10.0.0.3:7403"),
  {
    code: "store-one-machine",
    severity: "error",
    sentence: /2 hosts/,
  },
);
check(
  "mode approve gets a finding that a failover waits for an operator",
  edit(three, "mode: auto", "mode: approve"),
  {
    code: "mode-waits",
    severity: "info",
    sentence: /waits for an operator/,
  },
);

test("check states the loss for a host, a zone and a region, and warns of a region with one zone", () => {
  const text = exampleText("hosts-and-zones.yaml");
  const losses = (file: string) =>
    findings(file)
      .filter(({ code, severity }) => code.endsWith("-loss") || severity !== "info")
      .map(({ code, severity, numbers }) => `${code} ${severity} ${numbers.lossMaxMs}`);
  assert.deepEqual(losses(text), ["host-loss info 0", "zone-loss info 0", "region-loss info 5000"]);
  assert.equal(losses(edit(text, "survive: zone, rpo: 5s", "survive: region")).at(-1), "region-loss info 0");
  assert.equal(losses(edit(text, "east-b, zone: b", "east-b, zone: a"))[0], "zone-loss warning 5000");
});

const shop = readFileSync(new URL("../../../examples/shop/holdfast.yaml", import.meta.url), "utf8");

test("config check lists what is public", () => {
  assert.deepEqual(
    findings(shop).flatMap(({ code, subject }) => (code.startsWith("service-") ? `${code}/${subject}` : [])),
    [
      "service-public/Service/storefront",
      "service-public/Service/login",
      "service-internal/Service/recommendations",
    ],
  );
});

test("config check compares a service with its required callees only", () => {
  const withoutNorth = shop.replace(/.*127\.0\.1\.3:18002.*\n/, "");
  const rows = [
    [shop, []],
    [edit(shop, ", optional: true", ""), ["callee-objectives"]],
    [edit(shop, "99.9%", "99.95%"), ["callee-objectives"]],
    [edit(shop, "rto: 30s", "rto: 20s"), ["callee-objectives"]],
    [
      edit(withoutNorth, "[login-db]\n", "[login-db]\n  sovereignty: { regions: [eu-west, eu-central] }\n"),
      ["callee-region", "stack-apart"],
    ],
    [edit(shop, "127.0.1.3, ", ""), ["caller-outside"]],
    [shop.replace(/(.*login-west.*\n)(.*login-central.*\n)/, "$2$1"), ["homes-apart"]],
  ] as const;
  for (const [text, codes] of rows)
    assert.deepEqual(
      findings(text).flatMap(({ code, severity }) => (severity === "info" ? [] : code)),
      codes,
    );
});

test("the tests trigger exactly the registered finding codes", () => {
  assert.deepEqual([...provoked].sort(), Object.keys(findingCodes).sort());
});

test("lint accepts any topology, and lists errors first", async () => {
  const rank = { error: 0, warning: 1, info: 2 };
  await fc.assert(
    fc.property(topologyArb, (topology) => {
      const found = lint({ ...topology, digest: "" } satisfies Topology, { roundTripMs: 10 }).map(checkJson);
      const ranks = found.map(({ severity }) => rank[severity]);
      assert.deepEqual(ranks, [...ranks].sort());
      for (const { numbers } of found)
        for (const value of Object.values(numbers)) assert.ok(Number.isFinite(value));
    }),
  );
});

test("a capacity shortage is found exactly when some set of services exceeds its regions (Hall's theorem)", async () => {
  const regions = ["a", "b", "c", "d"];
  const demandArb = fc.record({
    service: fc.constant("s"),
    rps: fc.integer({ min: 0, max: 6 }),
    regions: fc.subarray(regions, { minLength: 1 }),
  });
  const capacityArb = fc.array(fc.integer({ min: 1, max: 8 }), { minLength: 4, maxLength: 4 });
  await fc.assert(
    fc.property(
      fc.array(demandArb, { maxLength: 6 }),
      capacityArb,
      (demands: readonly Demand[], capacities) => {
        const capacity = new Map(regions.map((region, index) => [region, capacities[index]!]));
        let outgrown = false;
        for (let set = 1; set < 2 ** demands.length; set++) {
          const chosen = demands.filter((_, index) => set & (1 << index));
          const room = [...new Set(chosen.flatMap((demand) => demand.regions))];
          const rps = chosen.reduce((total, demand) => total + demand.rps, 0);
          if (rps > room.reduce((total, region) => total + capacity.get(region)!, 0)) outgrown = true;
        }
        const found = shortage(demands, capacity);
        assert.equal(found !== null, outgrown);
        if (found) assert.ok(found.demandRps > found.capacityRps);
      },
    ),
    { numRuns: 500 },
  );
});
