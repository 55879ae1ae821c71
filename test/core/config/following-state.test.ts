/** Following state and the placement `primary-only`, from `holdfast.yaml` to the routing table and the lease. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { stateFieldsOf, stateLossOf } from "../../../src/core/machine/singletons/following-state.ts";
import { tcpRoutesAt } from "../../../src/core/model/topology.ts";
import { accept } from "../../../src/core/traffic/accept.ts";
import { compileTable } from "../../../src/core/traffic/compile.ts";
import { holdForPrimary } from "../../../src/core/traffic/mode.ts";
import { tcpRouteTarget } from "../../../src/core/traffic/tcp-route.ts";
import { digest } from "../../../src/host/digest.ts";
import { compile, topologyOf } from "./text.ts";

const example = readFileSync(
  new URL("../../../examples/whole-application/holdfast.yaml", import.meta.url),
  "utf8",
);
const topology = topologyOf(example);

function tableWith(store: object, facts: object = {}, of = topology) {
  const stores = { "shop-db": { epoch: 1, writer: "pg-west", changing: false, ...store } };
  const table = compileTable({
    topology: of,
    facts: { stores, regions: {}, health: {}, modes: {}, ...facts },
    previous: null,
    issuedAt: 0,
    issuedBy: "west",
    digest,
  });
  assert.equal(accept(null, table, digest).kind, "take");
  return { table, route: table.services.shop ?? assert.fail() };
}

test("a primary-only service has no target in another region, whatever its health, a drain or its role", () => {
  const drain = (service: string | null) => ({
    drains: [{ region: "west", service, percent: 100, number: 1 }],
  });
  for (const facts of [{}, { health: { shop: { west: "down" } } }, drain(null), drain("shop")]) {
    const { route } = tableWith({}, facts);
    assert.deepEqual(
      [route.mode, route.targets.map(({ region }) => region), route.drained],
      ["rw", ["west"], undefined],
    );
  }
  const { route } = tableWith({ writer: "pg-east" }, { regions: { east: "standby" } });
  assert.deepEqual(
    route.targets.map(({ region }) => region),
    ["east"],
  );
  assert.deepEqual(tableWith({ writer: null }).route.targets, []);
});

const neighbour = (url: string) =>
  example
    .replace(
      'agent: "10.1.0.5:7400"',
      'hosts: [{ name: west, zone: a, agent: "10.1.0.5:7400" }, { name: west-b, zone: b, agent: "10.1.0.6:7400" }]',
    )
    .replace("      region: west\n", "      region: west\n      host: west\n")
    .replace("  region: west\n  tcp", "  region: west\n  host: west\n  tcp")
    .replace(
      "    - name: pg-east",
      '    - { name: pg-west-b, region: west, host: west-b, address: "10.1.0.6:7434", gate: "10.1.0.6:7433", dataDir: /data }\n$&',
    )
    .replace(
      "---\napiVersion: holdfast/v1\nkind: Service",
      '---\napiVersion: holdfast/v1\nkind: Edge\nmetadata: { name: edge-west-b }\nspec: { region: west, host: west-b, http: "10.1.0.6:7480", admin: "10.1.0.6:7401", stateDir: /edge }\n$&',
    )
    .concat(`    - { region: west, url: "${url}" }\n`);

test("in a region with two members, only the instance on the primary's host serves", () => {
  const zones = topologyOf(neighbour("http://10.1.0.6:8080"));
  const urlsFor = (writer: string) =>
    tableWith({ writer }, {}, zones).route.targets.flatMap(({ instances }) =>
      instances?.map(({ url }) => url),
    );
  assert.deepEqual(
    [urlsFor("pg-west"), urlsFor("pg-west-b")],
    [["http://10.1.0.5:8080"], ["http://10.1.0.6:8080"]],
  );
});

test("requests are held before TCP routes, and calls of unfinished requests pass meanwhile", () => {
  const [tcp] = tcpRoutesAt(topology, "edge-west");
  const passing = (stateHold?: string) => {
    const { table, route } = tableWith({ stateHold });
    const passes = (isCalledByPrimaryOnly: boolean) =>
      holdForPrimary(table, route, {
        safe: true,
        idempotent: true,
        primaryFailing: false,
        isCalledByPrimaryOnly,
      }).kind === "admit";
    return [
      passes(false),
      passes(true),
      tcpRouteTarget(tcp ?? assert.fail(), table.stores["shop-db"], () => false) !== null,
      route.rules.holdMaxMs,
    ];
  };
  assert.deepEqual([undefined, "requests", "routes", "promotion"].map(passing), [
    [true, true, true, 30_000],
    [false, true, true, 50_000],
    [false, false, false, 50_000],
    [false, false, false, 30_000],
  ]);
});

test("a takeover records a loss unless a clean handover to this member has synchronized the state", () => {
  const remarks = [{ key: "state-copy-uploads", lagMs: 10_000 }];
  const draft = {
    dataStore: topology.dataStores[0],
    member: "pg-east",
    local: { inspection: { remarks } },
  } as never;
  const claim = (final: boolean, handover: object | null, last = "pg-west") => ({
    epoch: 7,
    primary: { member: last },
    durable: { final },
    handover,
    stateFailovers: { uploads: 3 },
  });
  const synced = { to: "pg-east", syncedState: ["uploads", "valkey"] };
  const all = { uploads: 10_000, valkey: null };
  assert.deepEqual(
    [
      claim(true, synced),
      claim(false, null, "pg-east"),
      claim(false, synced),
      claim(true, { ...synced, to: "pg-north" }),
      claim(true, null),
    ].map((one) => stateLossOf(draft, one as never)),
    [null, null, all, all, all],
  );
  assert.deepEqual(stateFieldsOf(draft, claim(true, { ...synced, syncedState: ["uploads"] }) as never), {
    stateHold: "promotion",
    stateFailovers: { uploads: 3, valkey: 7 },
  });
});

test("settings that could not keep their promise are refused", () => {
  for (const [text, path] of [
    [example.replace(/.*region: east, url.*\n/, ""), "balance.regions"],
    [example.replace("dataStores: [shop-db]", "dataStores: []"), "balance.regions"],
    [neighbour("http://web.example:8080"), "balance.regions"],
    [
      example.replace("primary-only", "follow-primary").replace("run: worker", "run: worker, serves: shop"),
      "serves",
    ],
    [example.replace("rejoinEvery: 5s", "rejoinEvery: 1m"), "rejoinEvery"],
    [example.replace("rejoinEvery: 5s", "rejoinEvery: 5s, replicatesItself: true"), "rejoinEvery"],
    [example.replace("run: valkey }", "run: uploads }"), "run"],
  ] as const) {
    const compiled = compile(text);
    assert.ok(compiled.kind === "invalid" && compiled.problems.some((one) => one.path.endsWith(path)), path);
  }
});

test("the routing table tells edges which data stores have following state", () => {
  assert.equal(tableWith({}).table.stores["shop-db"]?.hasFollowingState, true);
});
