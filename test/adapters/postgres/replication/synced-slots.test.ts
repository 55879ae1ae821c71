/** Which copies of logical slots a standby reports as complete. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Slots } from "../../../../src/adapters/postgres/replication/slots.ts";
import type { Server } from "../../../../src/adapters/postgres/server/server.ts";

/** The report of a standby with a copy of `cdc`, in the first inspection after it did not stream for `ms`. */
function reportedAfter(ms: number, copiedByAgent: readonly string[]) {
  let now = 0;
  const server = { synchronizedSlots: new Set(), monitoringQuery: async () => [] } as unknown as Server;
  const slots = new Slots(server, () => now);
  const inspect = (isStreaming: boolean) => slots.refresh({ epoch: 1, role: "standby" }, isStreaming, 1000);
  inspect(false);
  server.synchronizedSlots = new Set(copiedByAgent);
  slots.syncedSlots = ["cdc"];
  now = ms;
  inspect(true);
  return slots.syncedSlots;
}

test("after a long interruption of streaming, a standby at once stops reporting a slot that its promotion would drop", () => {
  assert.deepEqual(reportedAfter(1000, ["cdc"]), ["cdc"]);
  assert.deepEqual(reportedAfter(21_000, ["cdc"]), []);
});

test("an interruption of streaming does not withdraw a slot that PostgreSQL synchronizes itself", () => {
  assert.deepEqual(reportedAfter(21_000, []), ["cdc"]);
});
