/** Outages of a large database that version 0.7.0 prolonged. */
import { type Fault, fault, forever } from "../../../src/sim/fault.ts";
import { millis, seconds } from "../../../src/sim/kernel.ts";
import { plainShape, type Shape } from "../../../src/sim/shapes.ts";
import { batchAt, outagePlan } from "../../../src/sim/size/plans.ts";

const at = batchAt + seconds(3);
const regionLoss = fault("kill-region", at, { lasts: forever });
const eastMissesCommits = fault("replication-blocked", at - millis(900), { b: 2, lasts: millis(900) });
const withWalCopy = { members: 2, witnesses: 1, hasWalCopy: true };

/** `rates` are the members' replay rates in MB/s. */
function plan(
  megabytes: number,
  rates: readonly number[],
  faults: readonly Fault[],
  shape: Partial<Shape> = {},
) {
  const members = rates.map((rate) => ({
    replayBytesPerMs: rate * 1000,
    startMs: 100,
    checkpointMs: 20_000,
    stopMs: 100,
  }));
  return outagePlan(1, { ...plainShape, ...shape }, members, megabytes * 1e6, faults);
}

export const outages = {
  "a standby that the proof needs starts with a long replay": plan(
    170,
    [200, 3, 200],
    [regionLoss, fault("kill-postgres", at, { a: 1 })],
  ),
  "the current standby lacks commits that only a slow one has": plan(
    200,
    [200, 2, 200],
    [regionLoss, eastMissesCommits],
  ),
  "every standby needs half a minute for its promotion": plan(66, [200, 2, 2], [regionLoss]),
  "the primary crashes, and recovers sooner than its standby": plan(
    30,
    [200, 0.5],
    [fault("kill-postgres", at)],
    withWalCopy,
  ),
  "the target of a switchover is over a minute behind": plan(
    40,
    [200, 0.5],
    [fault("switchover", at, { a: 1 })],
    withWalCopy,
  ),
};

export const asynchronousOutage = plan(200, [200, 2, 200], [regionLoss, eastMissesCommits], {
  replication: "asynchronous",
  rpoMs: 5000,
});
