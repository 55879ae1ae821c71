/** Comparing a new version with the old one: as good, worse or undecided. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Random } from "../../../../src/core/model/primitives/random.ts";
import { compareResponses } from "../../../../src/features/plans/decisions/compare.ts";

const others = { answered: 900, failed: 0 };
const kindOf = (answered: number, failed: number, elsewhere = others) =>
  compareResponses({ answered, failed }, elsewhere, 50, 0.01).kind;

test("a 5 % error rate is judged worse after about ten failures, and 50 successful responses pass", () => {
  const first = Array.from({ length: 400 }, (_, n) => n + 1).find(
    (n) => kindOf(n, Math.floor(n / 20)) === "worse",
  );
  assert.ok(first !== undefined && first / 20 < 12, `after ${first} requests`);
  assert.equal(kindOf(49, 0), "undecided");
  assert.equal(kindOf(50, 0), "as-good");
  assert.equal(kindOf(0, 0), "undecided");
});

test("an unchanged error rate passes, and a single failure is not judged worse", () => {
  assert.equal(kindOf(1000, 50, { answered: 9000, failed: 450 }), "as-good");
  assert.equal(kindOf(60, 1), "undecided");
  assert.equal(kindOf(200, 1), "as-good");
  assert.equal(kindOf(10, 10), "worse");
  assert.equal(compareResponses({ answered: 3, failed: 1 }, others, 50, 0).kind, "undecided");
});

test("a version that rejects or redirects what the old one serves is worse, and one that mostly fails never passes", () => {
  const old = { answered: 900, failed: 0, rejected: 90, redirected: 180 };
  const kindWith = (more: object, before = old) =>
    compareResponses({ answered: 100, failed: 0, ...more }, before, 50, 0.01).kind;
  assert.equal(kindWith({ rejected: 100 }), "worse");
  assert.equal(kindWith({ redirected: 100 }), "worse");
  assert.equal(kindWith({ rejected: 12, redirected: 22 }), "as-good");
  assert.equal(kindWith({ failed: 100 }, { ...old, failed: 900 }), "undecided");
});

/** An edge's counters for one version, from responses with random latencies and failures. */
class Counted {
  answered = 0;
  failed = 0;
  readonly #times = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1].map((bound) => ({ bound, count: 0 }));

  add(isFailure: boolean, seconds: number): void {
    this.answered++;
    if (isFailure) this.failed++;
    for (const time of this.#times) if (seconds <= time.bound) time.count++;
  }

  get within() {
    return this.#times.map(({ bound, count }) => [bound, count] as const);
  }
}

/** The new version gets a tenth of the requests, and the versions are compared after each of its responses. */
function tryVersion(random: Random, failing: { readonly old: number; readonly new: number }, most: number) {
  const [here, others] = [new Counted(), new Counted()];
  while (here.answered < most) {
    const isNew = random.fraction() < 0.1;
    const seconds = 0.02 * -Math.log(1 - random.fraction());
    (isNew ? here : others).add(random.fraction() < (isNew ? failing.new : failing.old), seconds);
    if (isNew && compareResponses(here, others, 50, 0.01).kind === "worse") return here;
  }
  return null;
}

test("fifty good versions pass at any baseline error rate, and each bad one is detected before its 50th failure", () => {
  const random = new Random(7, "versions");
  for (const usual of [0, 0.001, 0.01, 0.05])
    for (let count = 1; count <= 50; count++) {
      const taken = tryVersion(random, { old: usual, new: usual }, 500);
      assert.equal(taken, null, `of ${usual} failures, number ${count}: ${JSON.stringify(taken)}`);
    }
  for (let count = 0; count < 50; count++) {
    const { failed = 99 } = tryVersion(random, { old: 0, new: 0.05 }, 5000) ?? {};
    assert.ok(failed < 50, `${failed} requests had failed`);
  }
});
