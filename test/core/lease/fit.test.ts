/**
 * The length of a fitted lease follows observed delays, and a change of length keeps the primary's deadlines within the lease.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import {
  type Delays,
  delaysFrom,
  fitLeaseDuration as fitAt,
  toStoredDelays,
  withDelay,
} from "../../../src/core/lease/fit.ts";
import { effectiveProfile, fittedLeaseMsToWrite, holderDeadlines } from "../../../src/core/lease/lease.ts";
import { fittedLeaseMinMs, leaseProfiles, profileForLease } from "../../../src/core/model/profile.ts";

const { balanced, fitted } = leaseProfiles;
const hour = 3_600_000;
const fit = (delays: Delays) => fitAt(delays, delays.since);
const after = (...hours: number[]): Delays => ({ hours, longestMs: 0, since: 0 });

test("FIT-3: the lease shortens after ten minutes without long delays, and again after an hour", () => {
  const leaseAt = (at: number, delayMs: number) =>
    fitAt(withDelay(delaysFrom(undefined, 0), 1, delayMs), at).leaseMs;
  assert.deepEqual([leaseAt(599_999, 200), leaseAt(600_000, 200), leaseAt(600_000, 420)], [5000, 2600, 5000]);
  assert.equal(fit(delaysFrom(undefined, 5)).leaseMs, balanced.leaseMs);
  assert.equal(fit(withDelay(delaysFrom(undefined, 0), hour, 1)).leaseMs, fittedLeaseMinMs);
});

test("FIT-1, FIT-4: within the lease's limits, a renewal may be late by four times the longest delay, and six times the last hour's longest, before the primary freezes", async () => {
  await fc.assert(
    fc.property(fc.array(fc.nat(900), { minLength: 1 }), (hours) => {
      const { leaseMs } = fit(after(...hours));
      const { freezeMs, renewMs } = profileForLease(leaseMs);
      const neededMs = Math.max(4 * Math.max(...hours), 6 * (hours.at(-1) as number));
      assert.ok(Math.min(neededMs, fitted.freezeMs - fitted.renewMs) <= freezeMs - renewMs + 1e-6);
      assert.ok(fittedLeaseMinMs <= leaseMs && leaseMs <= balanced.leaseMs);
    }),
  );
  assert.equal(fit(after(250, 170)).leaseMs, fittedLeaseMinMs);
  assert.ok(fittedLeaseMinMs < fit(after(250)).leaseMs);
  assert.equal(fit(after(60_000)).leaseMs, balanced.leaseMs);
});

test("FIT-2: a delay lengthens the lease immediately, survives a restart, and is forgotten after three days of uptime", () => {
  let delays = withDelay(after(10), 1000, 900);
  const long = fit(delays).leaseMs;
  assert.ok(fittedLeaseMinMs < long);
  delays = delaysFrom(toStoredDelays(delays, 2000), 50);
  assert.equal(fit(delays).leaseMs, long);
  for (let at = 50 + hour; at <= 71 * hour; at += hour) delays = withDelay(delays, at, 10);
  assert.equal(fit(delays).leaseMs, long);
  for (let at = 72 * hour; at <= 75 * hour; at += hour) delays = withDelay(delays, at, 10);
  assert.equal(fit(delays).leaseMs, fittedLeaseMinMs);
});

test("LEASE-9: a change of lease length never moves the freeze or stop deadline earlier, or leaves the stop deadline past the lease's expiry", async () => {
  const span = fc.double({ min: 0, max: 10_000, noNaN: true });
  await fc.assert(
    fc.property(span, span, span, (beforeMs, wantedMs, sinceMs) => {
      const before = { leaseMs: profileForLease(beforeMs).leaseMs };
      const leaseMs = fittedLeaseMsToWrite(
        before,
        "committed",
        fitted,
        profileForLease(wantedMs).leaseMs,
        sinceMs,
      );
      const held = holderDeadlines(0, effectiveProfile(before, fitted));
      const next = holderDeadlines(sinceMs, effectiveProfile({ leaseMs }, fitted));
      assert.ok(held.freezeAt <= next.freezeAt + 1e-6 && held.stopAt <= next.stopAt + 1e-6);
      assert.ok(held.stopAt < sinceMs + leaseMs);
    }),
  );
});
