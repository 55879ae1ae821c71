/** When a member's position covers a user's write. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { hasReplayed } from "../../../../src/core/traffic/distance/own-writes.ts";

test("OWNWRITES-2: a standby that has replayed to a WAL page boundary counts as having the next page's header, but no record after it", () => {
  for (const [replayed, written, expected] of [
    [8192, 8192 + 24, true],
    [8192, 8192 + 40, true],
    [8192, 8192 + 48, false],
    [8184, 8184 + 24, false],
  ] as const)
    assert.equal(hasReplayed({ epoch: 1, lsn: replayed }, { epoch: 1, lsn: written }), expected);
});
