/** A connection is dead only if a TCP retransmission is lost while its gate responds on another connection. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { isDead, nextStall, type Stall } from "../../../src/core/sql/dead-connection.ts";

/** Linux's retransmissions at a round trip of 70 ms. */
const retriesAtMs = [410, 950, 2030, 4190, 8510];

/** When the connection is declared dead, or null if it is not within 10 s. A retry after `healsAt` is acknowledged. */
function verdictAt(gateRespondsFrom: number, healsAt = Number.POSITIVE_INFINITY): number | null {
  let stall: Stall | null = null;
  for (let now = 0; now <= 10_000; now += 250) {
    const sent = retriesAtMs.filter((at) => at <= now);
    const retries = sent.some((at) => healsAt <= at && at + 70 <= now) ? 0 : sent.length;
    const gate = gateRespondsFrom < now ? { from: gateRespondsFrom, until: now - 250 } : null;
    stall = nextStall(stall, retries, gate, now);
    if (stall !== null && isDead(stall, gate)) return now;
  }
  return null;
}

test("a connection to a reachable gate is dead within 3 s of its lost request", () => {
  assert.equal(verdictAt(650), 2500);
});

test("a link that stays down closes no connection", () => {
  assert.equal(verdictAt(Number.POSITIVE_INFINITY), null);
});

test("after an outage of any length, a connection is not declared dead before its next TCP retransmission", () => {
  for (let outageMs = 100; outageMs < 8000; outageMs += 50) assert.equal(verdictAt(outageMs, outageMs), null);
});
