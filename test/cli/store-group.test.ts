/** What `holdfast switchover --together` moves. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { exit } from "../../src/cli/exit.ts";
import { planGroupMove } from "../../src/cli/store-group.ts";
import { seen } from "../features/plans/decisions/seen.ts";

const healthy = seen({});
const viewWith = (second: string) => ({
  ...healthy,
  regions: ["west", "east", "north"].map((name) => ({ ...healthy.regions[0]!, name })),
  dataStores: Object.entries({ a: "west", b: second, alone: "north" }).map(([name, region]) => ({
    ...healthy.dataStores[0]!,
    name,
    primary: { member: name, region },
  })),
  storeGroups: [{ dataStores: ["a", "b"], roundTripMs: 0, regions: ["west", "east"] }],
});

test("split primaries are joined, joined ones leave together, and none moves to where it is", () => {
  assert.deepEqual(planGroupMove(viewWith("east"), "a", undefined), { to: "west", dataStores: ["b"] });
  assert.deepEqual(planGroupMove(viewWith("west"), undefined, undefined), {
    to: "east",
    dataStores: ["a", "b"],
  });
  assert.deepEqual(planGroupMove(viewWith("west"), "b", "west"), { to: "west", dataStores: [] });
});

test("nothing moves unless the region can take every primary", () => {
  assert.throws(() => planGroupMove(viewWith("west"), "a", "north"), { exitCode: exit.refused });
  assert.throws(() => planGroupMove(viewWith("west"), "a", "nowhere"), { exitCode: exit.usage });
  assert.throws(() => planGroupMove(viewWith("west"), "alone", "east"), { exitCode: exit.usage });
});
