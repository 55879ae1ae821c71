/** An upgrade that skips a release is refused while the old agents run. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { refuseSkippedRelease } from "../../src/agent/process/upgrade-guard.ts";
import type { Store } from "../../src/ports/store.ts";
import { plainShape, topologyOf } from "../../src/sim/shapes.ts";
import { agentRecord } from "../core/parts/member.ts";
import { temporaryDirectory } from "../temporary-directory.ts";

/** Starts the upgraded agent of west beside east's. */
function start(stateDir: string, east: { version: string; isRunning: boolean }) {
  writeFileSync(join(stateDir, "journal.jsonl"), "");
  let revision = 1;
  const store: Partial<Store> = {
    get: async (key) =>
      key.endsWith("east")
        ? {
            key,
            revision: east.isRunning ? ++revision : revision,
            value: JSON.stringify(agentRecord("east", { version: east.version })),
          }
        : null,
    close: async () => undefined,
  };
  const host = { region: "west", stateDir, topology: () => topologyOf(plainShape) };
  return refuseSkippedRelease(host, async () => store as Store);
}

test("an upgraded agent starts unless an agent from before the previous release still runs", async () => {
  const stopped = temporaryDirectory();
  await Promise.all([
    assert.rejects(start(temporaryDirectory(), { version: "0.8.0", isRunning: true }), {
      code: "HOLDFAST_VERSION_SKIPPED",
    }),
    start(stopped, { version: "0.3.0", isRunning: false }),
    start(temporaryDirectory(), { version: "0.9.0", isRunning: true }),
  ]);
  // An old host that returns later does not prevent a restart.
  await start(stopped, { version: "0.3.0", isRunning: true });
});
