/** The commit quorum is strengthened before it is published, and published before it is weakened. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { nextQuorumStep, type QuorumSet, sameSet } from "../../../src/core/act/quorum.ts";
import type { MemberRef } from "../../../src/core/model/record.ts";

const copies: readonly MemberRef[] = ["a", "b", "c", "d"].flatMap((member) =>
  // Each member has an original and a rebuilt incarnation. The old one must never count for the new one.
  [1, 2].map((life) => ({ member, incarnation: `${member}#${life}` })),
);

/** QUORUM-1: whether waiting for `configured` provides at least what `published` promises. */
function isAtLeastAsStrong(configured: QuorumSet, published: QuorumSet): boolean {
  if (published.acknowledgements === 0) return true;
  return (
    configured.acknowledgements >= published.acknowledgements &&
    configured.standbys.every((copy) => published.standbys.includes(copy))
  );
}

const quorumSet: fc.Arbitrary<QuorumSet> = fc
  .subarray([...copies], { maxLength: 4 })
  .chain((standbys) =>
    fc.integer({ min: 0, max: standbys.length }).map((acknowledgements) => ({ acknowledgements, standbys })),
  );

/** Runs the steps in sequence, as the machine does. Each step gets the current configured and published sets. */
function walk(
  start: QuorumSet,
  wanted: QuorumSet,
  see: (published: QuorumSet, configured: QuorumSet) => void,
): number {
  let published = start;
  let configured = start;
  for (let steps = 0; ; steps++) {
    const step = nextQuorumStep(published, configured, wanted);
    if (step.kind === "done") return steps;
    if (step.kind === "publish") published = step.set;
    else configured = step.set;
    see(published, configured);
    assert.ok(steps < 4, "it does not come to an end");
  }
}

test("QUORUM-1: the configured quorum is always at least as strong as the published one", async () => {
  await fc.assert(
    fc.property(quorumSet, quorumSet, (start, wanted) => {
      walk(start, wanted, (published, configured) => {
        assert.ok(isAtLeastAsStrong(configured, published));
      });
    }),
    { numRuns: 3000 },
  );
});

test("QUORUM-1 holds when the target quorum changes in the middle of a transition", async () => {
  await fc.assert(
    fc.property(quorumSet, fc.array(fc.tuple(quorumSet, fc.nat(3)), { maxLength: 6 }), (start, plan) => {
      let published = start;
      let configured = start;
      for (const [wanted, steps] of plan)
        for (let count = 0; count < steps; count++) {
          const step = nextQuorumStep(published, configured, wanted);
          if (step.kind === "publish") published = step.set;
          if (step.kind === "configure") configured = step.set;
          assert.ok(isAtLeastAsStrong(configured, published));
        }
    }),
    { numRuns: 3000 },
  );
});

test("a quorum change reaches its target in at most three steps", async () => {
  await fc.assert(
    fc.property(quorumSet, quorumSet, (start, wanted) => {
      let last: [QuorumSet, QuorumSet] = [start, start];
      const steps = walk(start, wanted, (published, configured) => {
        last = [published, configured];
      });
      assert.ok(steps <= 3);
      assert.ok(sameSet(last[0], wanted) && sameSet(last[1], wanted));
    }),
  );
});

test("a write acknowledged by a stronger quorum also satisfies the weaker one", async () => {
  await fc.assert(
    fc.property(quorumSet, quorumSet, fc.subarray([...copies]), (configured, published, flushed) => {
      const count = (set: QuorumSet) => set.standbys.filter((copy) => flushed.includes(copy)).length;
      const acknowledged = count(configured) >= configured.acknowledgements;
      if (isAtLeastAsStrong(configured, published) && acknowledged)
        assert.ok(count(published) >= published.acknowledgements);
    }),
    { numRuns: 5000 },
  );
});
