/** The lab's view of agents: only new heartbeats show that an agent is alive, not an unchanged record. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Observer } from "../../../src/lab/observer.ts";
import type { Store, WatchEvent } from "../../../src/ports/store.ts";
import { eventually } from "../../eventually.ts";

function recordOf(region: string, beat: number, revision: number) {
  const rest = { expired: {}, members: {}, sees: {}, applied: 1, topology: "", holding: {} };
  return {
    key: `agent/${region}`,
    value: JSON.stringify({ schema: 1, region, boot: "first", beat, ...rest }),
    revision,
  };
}

test("an agent without heartbeats is not considered alive, however often its record is delivered", async () => {
  const events: WatchEvent[] = [
    { kind: "snapshot", revision: 2, records: [recordOf("eu-west", 7, 1), recordOf("eu-north", 7, 2)] },
    { kind: "changes", revision: 3, changes: [{ kind: "put", record: recordOf("eu-north", 8, 3) }] },
    {
      kind: "snapshot",
      revision: 4,
      records: [recordOf("eu-west", 7, 1), recordOf("eu-north", 8, 3), recordOf("eu-south", 1, 4)],
    },
  ];
  const store = {
    async *watch() {
      yield* events;
    },
    close: async () => undefined,
  };
  const observer = new Observer(store as unknown as Store);
  await eventually("all of it is read", 5000, () => observer.seen.agents.has("eu-south"));
  assert.deepEqual([...observer.seen.beatAt.keys()], ["eu-north"]);
  await observer.close();
});
