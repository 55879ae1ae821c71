/** Lease deadlines of the holder and its observers, with drifting clocks. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import {
  expiresAt,
  holderDeadlines,
  isExpired,
  type ObservedLease,
  renewedLease,
  sealRevisionOfLease,
  withSendTime,
  writeStampOf,
} from "../../../src/core/lease/lease.ts";
import { leaseProfiles } from "../../../src/core/model/profile.ts";
import type { LeaseRecord } from "../../../src/core/model/record.ts";
import { committedLease as record } from "../parts/lease.ts";

const seen = (more: Partial<LeaseRecord> = {}): ObservedLease => ({
  record: { ...record, ...more },
  revision: 40,
  seenAt: 1000,
});
const profiles = Object.values(leaseProfiles);
const profile = fc.constantFrom(...profiles);

test("each profile renews before it freezes, freezes before it stops, and stops before the lease expires", () => {
  for (const { renewMs, freezeMs, stopMs, leaseMs } of profiles)
    assert.ok(renewMs < freezeMs && freezeMs < stopMs && stopMs < leaseMs);
});

test("LEASE-1: whatever the delay and the drift, the fence comes before the first observer may claim", async () => {
  await fc.assert(
    fc.property(
      profile,
      fc.double({ min: 0, max: 1e7, noNaN: true }),
      fc.double({ min: 0, max: 60_000, noNaN: true }),
      fc.double({ min: -1, max: 1, noNaN: true }),
      (chosen, sentAt, delayMs, apart) => {
        // Both clocks derive from real time. The observer's is faster than the holder's by up to the assumed drift.
        const rate = 1 + apart * chosen.maxClockDriftRatio;
        const stopAt = holderDeadlines(sentAt, chosen).stopAt;
        const receivedAt = sentAt + delayMs;
        const observed = { ...seen(), seenAt: receivedAt * rate };
        const claimAt = expiresAt(observed, chosen) / rate;
        assert.ok(stopAt < claimAt, `stop at ${stopAt}, claim at ${claimAt}`);
      },
    ),
    { numRuns: 5000 },
  );
});

test("LEASE-10: the estimated send time of a delayed renewal is never too early, and is late by at most the previous renewal's delay plus drift", async () => {
  const span = fc.double({ min: 0, max: 60_000, noNaN: true });
  const drift = fc.double({ min: -1, max: 1, noNaN: true });
  await fc.assert(
    fc.property(
      profile,
      span,
      span,
      span,
      span,
      drift,
      (chosen, firstAt, gapMs, firstDelayMs, delayMs, apart) => {
        const rate = 1 + apart * chosen.maxClockDriftRatio;
        const received = (sentAt: number, afterMs: number) => ({
          ...seen({ stamp: writeStampOf("a", 1, sentAt) }),
          seenAt: (sentAt + afterMs) * rate,
        });
        const sentAt = firstAt + gapMs + 2;
        const { seenAt, sentBy = seenAt } = withSendTime(
          received(sentAt, delayMs),
          received(firstAt, firstDelayMs),
          chosen,
        );
        assert.ok(sentAt * rate <= sentBy);
        assert.ok(sentBy <= (sentAt + firstDelayMs) * rate + 2 * chosen.maxClockDriftRatio * gapMs + 3);
      },
    ),
    { seed: 10, numRuns: 5000 },
  );
});

test("LEASE-10: a send time is estimated only from two ordered writes of one process that both carry its uptime", () => {
  const sentBy = (first: string, second: string) =>
    withSendTime({ ...seen({ stamp: second }), seenAt: 9000 }, seen({ stamp: first }), leaseProfiles.fast)
      .sentBy;
  assert.equal(sentBy("a/1/500", "a/2/599"), 1101);
  assert.equal(sentBy("a/1", "a/2/599"), undefined);
  for (const second of ["b/2/599", "a/2", "a/1/500", "a/2/400"])
    assert.equal(sentBy("a/1/500", second), undefined, second);
});

test("LEASE-10: a write's estimated send time is reused for the next write only if both arrive in the same backlog", () => {
  const before = { ...seen({ stamp: "a/1/500" }), sentBy: 200 };
  const sentBy = (seenAt: number) =>
    withSendTime({ ...seen({ stamp: "a/2/599" }), seenAt }, before, leaseProfiles.fast).sentBy;
  assert.deepEqual([1001, 1099].map(sentBy), [301, undefined]);
});

test("LEASE-1 is strict: a lease is still valid at the instant of its deadline", () => {
  for (const chosen of profiles) {
    const at = expiresAt(seen(), chosen);
    assert.equal(isExpired(seen(), chosen, at), false);
    assert.equal(isExpired(seen(), chosen, at + 0.001), true);
  }
});

test("LEASE-4: a vacant lease never counts as expired", () => {
  assert.equal(isExpired(seen({ phase: "vacant" }), leaseProfiles.fast, 1e9), false);
});

test("TRAP-5: a renewal never lowers the published position, and always differs from the previous record", async () => {
  await fc.assert(
    fc.property(fc.nat(2000), (position) => {
      const next = renewedLease(record, position);
      assert.equal(next.durable.position, Math.max(record.durable.position, position));
      assert.equal(next.renewal, record.renewal + 1);
      assert.deepEqual({ ...next, renewal: 0, durable: null }, { ...record, renewal: 0, durable: null });
    }),
  );
});

test("a claim keeps the previous basis, and a record written by the primary is its own basis", () => {
  assert.equal(sealRevisionOfLease(record, 40), 40);
  assert.equal(sealRevisionOfLease({ ...record, phase: "claimed", basis: 33 }, 40), 33);
});
