/** The layouts of `holdfast init`: their topologies, their costs, and the questions that lead to them. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";
import { test } from "node:test";
import { membersOnlyIn } from "../../src/agent/process/local-etcd-member.ts";
import {
  compose,
  ignoredOptions,
  layoutOf,
  optionsMismatch,
  whyImpossible,
} from "../../src/cli/setup/compose.ts";
import { askChoices, type Choices } from "../../src/cli/setup/interview.ts";
import { costsOf, describeCosts, measureRoundTrip } from "../../src/cli/setup/layout-costs.ts";
import { parseArchive, parsePager } from "../../src/cli/setup/offers.ts";
import { parseRegion, parseZones } from "../../src/cli/setup/questions.ts";
import { lint } from "../../src/core/config/analysis/lint.ts";
import { layouts } from "../../src/core/config/starter.ts";
import { votersByRegionOf } from "../../src/core/model/voters.ts";
import { topologyOf } from "../core/config/text.ts";
import { temporaryDirectory } from "../temporary-directory.ts";

const [west, zones, east] = ["west=10.1.1.5", "west=10.1.1.5,10.1.2.5,10.1.3.5", "east=10.2.1.5"].map(
  parseZones,
);
assert.ok(west && zones && east);
const witness = [parseRegion("north=10.3.1.5", true)];
const choices = {
  synchronous: { region: [west, east], witness },
  zones: { layout: "zones", region: [zones, east], witness },
  "two-regions": { layout: "two-regions", region: [zones, east] },
} as const;
const directories = { configDir: "/etc/holdfast", stateDir: "/var/lib/holdfast" };
const topologyFor = async (given: Choices) =>
  topologyOf((await compose({ name: "shop", ...directories, ...given })).text);
const roundTrips = new Map(Object.entries({ "west-b": 1.2, "west-c": 0.8, east: 70, north: 40 }));

for (const layout of layouts)
  test(`${layout}: the topology has that layout, and config check finds no error`, async () => {
    const topology = await topologyFor({ ...choices[layout], service: 8080 });
    assert.equal(layoutOf(topology), layout);
    assert.equal(topology.mode, "auto");
    assert.deepEqual(
      lint(topology, { roundTripMs: 60 }).filter(({ severity }) => severity === "error"),
      [],
    );
    assert.equal(optionsMismatch(topology, choices[layout]), null);
    for (const other of [choices.zones, choices["two-regions"]].filter((one) => one.layout !== layout))
      assert.notEqual(optionsMismatch(topology, other), null);
  });

test("two regions: the three hosts of the primary's region vote and run etcd, and read-only fallback is on unless declined", async () => {
  const topology = await topologyFor(choices["two-regions"]);
  assert.deepEqual(votersByRegionOf(topology), [["west", "west-b", "west-c"]]);
  assert.deepEqual(topology.store, {
    kind: "etcd",
    endpoints: [1, 2, 3].map((zone) => `https://10.1.${zone}.5:2379`),
  });
  assert.ok(topology.dataStores[0]?.readOnlyFallback);
  const declined = await topologyFor({ ...choices["two-regions"], readOnlyFallback: "none" });
  assert.equal(declined.dataStores[0]?.readOnlyFallback, undefined);
});

test("two regions: adding or removing the etcd endpoint of a single-host remote region adds or removes its etcd member", async () => {
  const home = await topologyFor(choices["two-regions"]);
  assert.ok(home.store.kind === "etcd");
  const both = {
    ...home,
    store: { ...home.store, endpoints: [...home.store.endpoints, "https://10.2.1.5:2379"] },
  };
  assert.deepEqual(
    membersOnlyIn(both, home).map(({ name }) => name),
    ["east"],
  );
  assert.deepEqual(membersOnlyIn(home, both), []);
});

test("hosts that do not make up their layout are refused, with the option to use", () => {
  for (const [given, advice] of [
    [{ region: [zones, east] }, /--layout two-regions/],
    [{ layout: "two-regions", region: [west, east] }, /three hosts/],
    [{ ...choices["two-regions"], witness }, /no witness/],
    [{ ...choices.synchronous, layout: "zones" }, /ADDRESS,ADDRESS/],
    [{ ...choices.synchronous, rpo: "5s" }, /--rpo needs/],
    [{ ...choices.zones, balance: "shared" }, /--balance needs/],
    [{ ...choices.zones, region: [zones, parseZones("east=10.1.2.5")] }, /same address/],
  ] as const)
    assert.match(whyImpossible(given) ?? "", advice);
  assert.throws(() => parseZones("west=10.1.1.5,east=10.2.1.5"), /not an address/);
});

test("a commit waits for the nearest synchronous standby, and only the asynchronous layouts can lose writes", async () => {
  for (const [layout, commit, losses] of [
    ["synchronous", "north", [["region", true, 0]]],
    [
      "zones",
      "west-c",
      [
        ["zone", true, 0],
        ["region", true, 8000],
      ],
    ],
    [
      "two-regions",
      "west-c",
      [
        ["zone", true, 0],
        ["region", false, 8000],
      ],
    ],
  ] as const) {
    const topology = await topologyFor({
      ...choices[layout],
      ...(layout !== "synchronous" && { rpo: "8s" }),
    });
    const [store] = topology.dataStores;
    assert.ok(store?.members[0]);
    const costs = costsOf(topology, store, store.members[0], roundTrips);
    assert.deepEqual(costs.commit, { host: commit, roundTripMs: roundTrips.get(commit) });
    assert.deepEqual(
      costs.losses.map(({ scope, downtimeMs, lossMaxMs }) => [scope, downtimeMs !== null, lossMaxMs]),
      losses,
    );
    assert.match(describeCosts(topology, "west", new Map()), /no response from .*east/);
  }
});

test("the trade-offs of a layout are described for the first primary, on whichever host init runs", async () => {
  const topology = await topologyFor(choices.zones);
  const fromElsewhere = new Map(Object.entries({ west: 70, "west-b": 71, "west-c": 72 }));
  for (const own of ["east", "north", "west-b"]) {
    const text = describeCosts(topology, own, fromElsewhere);
    assert.match(text, /first primary on west:.*host or zone lost.*west lost/s, own);
    assert.doesNotMatch(text, /commit latency +\d/, own);
  }
});

test("a repeated init names the options that the existing topology does not follow", async () => {
  const first: Choices = {
    ...choices.zones,
    mode: "approve",
    rpo: "8s",
    service: 8080,
    balance: "local-first",
    readOnlyFallback: "1h",
    archive: parseArchive("s3://acme/shop?region=eu-central-1"),
    pager: parsePager("webhook=https://pager.example/a"),
  };
  const topology = await topologyFor(first);
  assert.deepEqual([ignoredOptions(topology, first), ignoredOptions(topology, {})], [[], []]);
  for (const [option, other] of Object.entries<Choices>({
    "--mode": { mode: "auto" },
    "--rpo": { rpo: "1s" },
    "--service": { service: 8000 },
    "--balance": { balance: "shared" },
    "--read-only-fallback": { readOnlyFallback: "none" },
    "--session-continuity": { sessionContinuity: true },
    "--archive": { archive: parseArchive("s3://other/shop?region=eu-central-1") },
    "--pager": { pager: parsePager("webhook=https://pager.example/b") },
  }))
    assert.deepEqual(ignoredOptions(topology, { ...first, ...other }), [option]);
});

test("a round trip is measured even to a host that refuses the connection", async () => {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as AddressInfo;
  await once(server.close(), "close");
  assert.notEqual(await measureRoundTrip({ host: "127.0.0.1", port }), null);
});

test("the archive, pager and balance options are written to the topology, and their secrets only to the secrets directory", async (t) => {
  const directory = temporaryDirectory(t);
  const [key, credentials] = [join(directory, "key"), join(directory, "credentials")];
  writeFileSync(key, "integration key");
  writeFileSync(credentials, "access key");
  const { text, secrets } = await compose({
    name: "shop",
    ...directories,
    ...choices.zones,
    service: 8080,
    balance: "local-first",
    archive: parseArchive(`s3://acme/shop/?region=eu-central-1&credentialsFile=${credentials}`),
    pager: parsePager(`pagerduty=${key}`),
  });
  const { "archive.key": archiveKey = "", ...copied } = secrets;
  assert.deepEqual(copied, { "archive-s3": "access key", "on-call-pagerduty": "integration key" });
  assert.match(archiveKey, /^AGE-SECRET-KEY-1/);
  const { dataStores, notifiers, services } = topologyOf(text);
  assert.equal(dataStores[0]?.archive?.keyFile, "/etc/holdfast/secrets/archive.key");
  assert.partialDeepStrictEqual(dataStores[0]?.archive?.places[0]?.to, {
    bucket: "acme",
    prefix: "shop",
    region: "eu-central-1",
    credentialsFile: "/etc/holdfast/secrets/archive-s3",
  });
  assert.partialDeepStrictEqual(notifiers?.[0]?.to, { keyFile: "/etc/holdfast/secrets/on-call-pagerduty" });
  assert.equal(services[0]?.traffic?.balance?.regions, "local-first");
  for (const wrong of [
    "srv/archive",
    "s3://acme?secret=1",
    "s3://key:secret@acme",
    `s3://acme?credentialsFile=${key}.gone`,
  ])
    assert.throws(() => parseArchive(wrong), { code: "commander.invalidArgument" }, wrong);
  for (const wrong of ["pagerduty", `pagerduty=${key}.gone`, "webhook=example.com", "mail=me@example.com"])
    assert.throws(() => parsePager(wrong), { code: "commander.invalidArgument" }, wrong);
});

test("the prompts default to mode `approve`, and are repeated after invalid input", async () => {
  const hosts = ["west", "10.1.1.5", "10.1.2.5", "10.1.2.5, 10.1.3.5", "west", "east", "10.2.1.5"];
  const lines = [
    "shop",
    "both",
    "two-regions",
    ...hosts,
    "",
    "",
    "8080",
    "shared",
    "",
    "",
    "/srv/archive",
    "",
  ];
  const answers = await askChoices(
    {},
    { read: async () => lines.shift() ?? assert.fail("one question too many"), write: () => {} },
  );
  assert.deepEqual(lines, []);
  assert.deepEqual(answers, {
    ...choices["two-regions"],
    name: "shop",
    rpo: "5s",
    mode: "approve",
    service: 8080,
    balance: "shared",
    readOnlyFallback: "1h",
    sessionContinuity: false,
    archive: { kind: "folder", path: "/srv/archive" },
    pager: undefined,
  });
  assert.partialDeepStrictEqual((await topologyFor(answers)).dataStores[0]?.archive?.places[0]?.to, {
    region: "east",
  });
});
