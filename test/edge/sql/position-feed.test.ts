/** How a gate shares its agent's queries among the callers that need a WAL position. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { PositionFeed } from "../../../src/edge/sql/gate/position-feed.ts";

const at = (lsn: number) => ({ epoch: 1, lsn, isPrimary: true });

test("OWNWRITES-1: callers share the next query, and never one that has already begun", async () => {
  const feed = new PositionFeed();
  assert.equal(await feed.read(), null, "no agent has called");
  const request = feed.nextRequest(null);
  const first = feed.read();
  const firstId = (await request) as number;
  const later = [feed.read(), feed.read()];
  const secondId = (await feed.nextRequest({ id: firstId, position: at(1) })) as number;
  const idle = feed.nextRequest({ id: secondId, position: at(2) });
  assert.deepEqual(await Promise.all([first, ...later]), [at(1), at(2), at(2)]);
  feed.close();
  assert.equal(await idle, null);
});

test("a WAL position that the agent reports for an earlier query is discarded", async () => {
  const feed = new PositionFeed();
  const request = feed.nextRequest(null);
  const reading = feed.read();
  void feed.nextRequest({ id: ((await request) as number) - 1, position: at(1) });
  assert.equal(await reading, null);
  feed.close();
});
