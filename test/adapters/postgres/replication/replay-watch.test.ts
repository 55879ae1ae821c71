/** Tests the reported replay lag of a standby. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { ReplayWatch } from "../../../../src/adapters/postgres/replication/replay.ts";
import type { Server } from "../../../../src/adapters/postgres/server/server.ts";

test("the first write after an idle hour does not report an hour of replay lag", async () => {
  // The server is asked only once replay has been behind for a while.
  const watch = () => new ReplayWatch(null as unknown as Server);
  const quiet = { behindBytes: 0, isPaused: false, replayedMsAgo: 3_600_000 };
  const written = { ...quiet, behindBytes: 848 };
  const known = watch();
  assert.equal(await known.check(quiet, 1000), undefined);
  assert.ok(((await known.check(written, 1000))?.behindMs ?? Number.NaN) < 60_000);
  assert.equal((await watch().check(written, 1000))?.behindMs, 3_600_000, "it was never seen up to date");
});
