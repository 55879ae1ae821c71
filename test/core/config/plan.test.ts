/** The effect of a topology change on running processes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { diffTopologies } from "../../../src/core/config/diff.ts";
import {
  irreversibleChanges,
  processChanges,
  regressionsOf,
  whyNotApplicable,
} from "../../../src/core/config/plan.ts";
import type { Topology } from "../../../src/core/model/topology.ts";
import { threeRegions } from "../../agent/three-regions.ts";

const before = threeRegions();
const facts = { leading: new Set(["pg-west"]), alive: new Set(["west", "central", "north"]) };

type Change = (topology: Topology) => Topology;
const withMembers =
  (change: (members: Topology["dataStores"][0]["members"]) => Topology["dataStores"][0]["members"]): Change =>
  (topology) => ({
    ...topology,
    dataStores: topology.dataStores.map((store) => ({ ...store, members: change(store.members) })),
  });

test("changes to services, weights and the lease profile are applicable without a restart", () => {
  const after: Topology = {
    ...before,
    profile: { ...before.profile, name: "balanced", leaseMs: 5000 },
    services: before.services.map((service) => ({ ...service, endpoints: service.endpoints.slice(0, 1) })),
  };
  assert.deepEqual(whyNotApplicable(before, after, facts), []);
  assert.deepEqual(processChanges(before, after), []);
  assert.deepEqual(irreversibleChanges(diffTopologies(before, after)), []);
  const costs = regressionsOf(before, after);
  assert.match(
    costs[0] ?? "",
    /^when a region stops responding, writes stop for [\d.]+ s at worst, instead of [\d.]+ s$/,
  );
  assert.match(costs.slice(1).join(), /Service\//, "one endpoint is lost with its region");
  assert.deepEqual(regressionsOf(after, after), []);
});

const refused: readonly (readonly [Change, RegExp])[] = [
  [(topology) => ({ ...topology, name: "other" }), /would be named other/],
  [
    (topology) => ({ ...topology, store: { kind: "embedded", path: "/elsewhere" } }),
    /holdfast server store migrate/,
  ],
  [
    (topology) => ({ ...topology, regions: topology.regions.filter(({ name }) => name !== "north") }),
    /north would lose its running agent: stop it first/,
  ],
  [
    withMembers((members) => members.filter(({ name }) => name !== "pg-west")),
    /pg-west is the primary .* switchover/,
  ],
  [
    withMembers((members) => members.map((member) => ({ ...member, dataDir: "/elsewhere" }))),
    /dataDir of pg-west would change while it runs/,
  ],
  [
    (topology) => ({
      ...topology,
      edges: topology.edges.map((edge) => ({ ...edge, admin: { ...edge.admin, port: 9 } })),
    }),
    /edge-west runs the gate of the primary of orders-db, .* switchover orders-db/,
  ],
];
for (const [change, why] of refused)
  test(`refused: ${why.source}`, () => {
    assert.match(whyNotApplicable(before, change(before), facts).join("\n"), why);
  });

test("changing endpoints of the same etcd cluster is not a change of control store", () => {
  const at = (...endpoints: string[]): Topology => ({ ...before, store: { kind: "etcd", endpoints } });
  assert.deepEqual(whyNotApplicable(at("http://a", "http://b"), at("http://b", "http://c"), facts), []);
  assert.match(whyNotApplicable(at("http://a"), at("http://c"), facts).join(), /store migrate/);
});

test("a region with an unresponsive agent, or a member that is not primary, can be removed", () => {
  const after = { ...before, regions: before.regions.filter(({ name }) => name !== "north") };
  assert.deepEqual(whyNotApplicable(before, after, { ...facts, alive: new Set(["west", "central"]) }), []);
  const one = withMembers((members) => members.filter(({ name }) => name !== "pg-central"))(before);
  assert.deepEqual(whyNotApplicable(before, one, facts), []);
  assert.match(
    irreversibleChanges(diffTopologies(before, one)).join(),
    /members\.pg-central: the removed member falls behind/,
  );
  assert.deepEqual(processChanges(before, one), [{ region: "central", act: "stop", process: "fencer" }]);
});

test("a changed, added or removed edge is listed with its region", () => {
  const edges = before.edges.flatMap((edge) => {
    if (edge.region === "north") return [];
    return edge.region === "west"
      ? [
          { ...edge, cache: true },
          { ...edge, name: "edge-west-2" },
        ]
      : [edge];
  });
  assert.deepEqual(processChanges(before, { ...before, edges }), [
    { region: "west", act: "restart", process: "edge", name: "edge-west" },
    { region: "north", act: "stop", process: "edge", name: "edge-north" },
    { region: "west", act: "start", process: "edge", name: "edge-west-2" },
  ]);
});
