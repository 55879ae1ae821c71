/** What `init` and `join` wait for. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { absentAgents, isProtected } from "../../src/cli/setup/follow.ts";
import { awaitedBy } from "../../src/cli/setup/join-progress.ts";
import { led, member, region, regions, unprotected } from "../core/review/worlds.ts";

test("setup of the last host waits until a standby could take over, even if only with an operator's approval", () => {
  const approved = { region: "north", needs: "approval", text: "" } as const;
  assert.equal(isProtected({ regions, dataStores: [led] }), true);
  assert.equal(isProtected({ regions, dataStores: [{ ...led, takeover: approved }] }), true);
  assert.equal(isProtected({ regions, dataStores: [{ ...led, takeover: unprotected }] }), false);
  assert.equal(isProtected({ regions, dataStores: [led, { ...led, primary: null }] }), false);
});

test("setup does not wait for a standby that the topology lacks", () => {
  const alone = { ...led, members: led.members.slice(0, 1), takeover: unprotected };
  const goesOn = { region: "north", needs: "nothing", text: "north goes on taking writes" } as const;
  for (const dataStores of [[], [alone], [{ ...alone, partOf: "carts", takeover: goesOn }]])
    assert.equal(isProtected({ regions, dataStores }), true);
  const silent = [...regions, region("south", { agentAlive: false })];
  assert.equal(isProtected({ regions: silent, dataStores: [] }), false);
});

test("setup does not wait for the agent of a region that has none", () => {
  const all = [...regions, region("south", { agentAlive: false, hasAgent: false })];
  assert.deepEqual(absentAgents({ regions: all }), []);
  assert.equal(isProtected({ regions: all, dataStores: [] }), true);
});

test("join waits for its own standby, although another one could take over", () => {
  const awaited = (streaming: boolean) => {
    const members = [...led.members, member("pg-south", "south", { role: "standby", streaming })];
    return awaitedBy(
      "south",
      { regions: [...regions, region("south")], dataStores: [{ ...led, members }], servedBy: "" },
      [],
    )?.kind;
  };
  assert.deepEqual([awaited(false), awaited(true)], ["standby", undefined]);
});

test("join stops waiting for another host only if it is known to be down, and otherwise names what it waits for", () => {
  const view = {
    regions: [...regions, region("south", { agentAlive: false })],
    dataStores: [{ ...led, primary: null }],
    servedBy: "",
  };
  assert.equal(awaitedBy("west", view, ["south"]), null);
  assert.equal(awaitedBy("west", view, [])?.kind, "other-agents");
  assert.equal(awaitedBy("south", view, [])?.kind, "agent");
  assert.equal(awaitedBy("south", null, [])?.kind, "agent");
  assert.equal(awaitedBy("west", { ...view, regions }, [])?.kind, "takeover");
});
