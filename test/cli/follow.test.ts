/** Until when `init` and `join` wait. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { absentAgents, isProtected } from "../../src/cli/setup/follow.ts";
import { led, region, regions, unprotected } from "../core/review/worlds.ts";

test("the last host waits for a successor, also one that a person has to approve", () => {
  const approved = { region: "north", needs: "approval", text: "" } as const;
  assert.equal(isProtected({ regions, dataStores: [led] }), true);
  assert.equal(isProtected({ regions, dataStores: [{ ...led, takeover: approved }] }), true);
  assert.equal(isProtected({ regions, dataStores: [{ ...led, takeover: unprotected }] }), false);
  assert.equal(isProtected({ regions, dataStores: [led, { ...led, primary: null }] }), false);
});

test("nobody waits for a standby that the topology does not have", () => {
  const alone = { ...led, members: led.members.slice(0, 1), takeover: unprotected };
  const goesOn = { region: "north", needs: "nothing", text: "north goes on taking writes" } as const;
  for (const dataStores of [[], [alone], [{ ...alone, partOf: "carts", takeover: goesOn }]])
    assert.equal(isProtected({ regions, dataStores }), true);
  const silent = [...regions, region("south", { agentAlive: false })];
  assert.equal(isProtected({ regions: silent, dataStores: [] }), false);
});

test("nobody waits for the agent of a region that has none", () => {
  const all = [...regions, region("south", { agentAlive: false, hasAgent: false })];
  assert.deepEqual(absentAgents({ regions: all }), []);
  assert.equal(isProtected({ regions: all, dataStores: [] }), true);
});
