/** The simulator's queue orders events by time, and then by insertion. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { Random } from "../../src/core/model/primitives/random.ts";
import { Queue } from "../../src/sim/queue.ts";

test("events are popped by time, and simultaneous ones in insertion order", async () => {
  await fc.assert(
    fc.property(fc.array(fc.integer({ min: 0, max: 20 }), { maxLength: 300 }), (times) => {
      const queue = new Queue();
      const out: [number, number][] = [];
      times.forEach((at, index) => {
        queue.push(at, () => out.push([at, index]));
      });
      while (queue.size > 0) queue.pop()();
      const expected = times
        .map((at, index): [number, number] => [at, index])
        .sort(([a, i], [b, j]) => a - b || i - j);
      assert.deepEqual(out, expected);
    }),
  );
});

test("events pushed while others are popped also keep their order", () => {
  const queue = new Queue();
  const chance = new Random(1, "queue");
  let now = 0;
  let left = 5000;
  const act = (at: number) => () => {
    assert.ok(at >= now, `${at} after ${now}`);
    now = at;
    for (let more = chance.below(3); more > 0 && left > 0; more--) {
      left--;
      const next = now + chance.below(50);
      queue.push(next, act(next));
    }
  };
  for (let seed = 0; seed < 20; seed++) queue.push(seed, act(seed));
  while (queue.size > 0) queue.pop()();
  assert.ok(now > 0);
});

test("a random stream depends only on its seed and its purpose", () => {
  const draw = (seed: number, purpose: string) => {
    const chance = new Random(seed, purpose);
    return Array.from({ length: 8 }, () => chance.next()).join();
  };
  assert.equal(draw(1, "network"), draw(1, "network"));
  assert.notEqual(draw(1, "network"), draw(2, "network"));
  assert.notEqual(draw(1, "network"), draw(1, "store"));
});
