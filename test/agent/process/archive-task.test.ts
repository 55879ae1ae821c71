/** The input that an agent passes to the archive process. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { archiveTasks } from "../../../src/agent/process/archive-task.ts";
import type { BackUpOrder } from "../../../src/ports/archive-tasks.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

test("a data store with hundreds of roles is archived like any other", async (t) => {
  const folder = temporaryDirectory(t);
  const roles = Array.from({ length: 1000 }, (_, at) => ({
    name: `role-${at}`,
    memberOf: ["x".repeat(100)],
  }));
  const order = {
    kind: "back-up",
    topology: "shop",
    region: "west",
    keepMs: 0,
    dueAfter: 0,
    walFrom: 0,
    time: { at: 0, agreed: 0, counted: 0 },
    place: { name: "disk", to: { kind: "folder", region: "west", path: folder } },
    store: { name: "orders-db", members: [], roles },
  };
  // A real agent has further options, such as its predecessor.
  const options = { secretsDir: folder, pgBin: undefined, pgUser: undefined, former: {} };
  options.former = options;
  const run = archiveTasks(options);
  // Only a process that has read its task reports the missing passwords.
  await assert.rejects(
    run(order as unknown as BackUpOrder, AbortSignal.timeout(60_000)),
    /cannot read .+postgres\.json/,
  );
});
