/** Turning probe samples into one vantage point's observation. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { emptyWindow, observe, type Window } from "../../../src/core/observe/window.ts";

function observationsOf(samples: string): string {
  let window: Window = emptyWindow;
  return [...samples]
    .map((sample) => {
      window = observe(window, sample === "+");
      return { up: "u", suspected: "s", down: "d" }[window.sight];
    })
    .join("");
}

test("a target is down after three consecutive failures, and up again after five consecutive successes", () => {
  assert.equal(observationsOf("---"), "ssd");
  assert.equal(observationsOf("--+--"), "ssuss");
  assert.equal(observationsOf("---++++"), "ssddddd");
  assert.equal(observationsOf("---+++++"), "ssdddddu");
  assert.equal(observationsOf("---++++-+++++"), "ssddddddddddu");
});

test("a target without samples counts as up", () => {
  assert.equal(emptyWindow.sight, "up");
});

test("WINDOW-1: a flapping target stays down until five consecutive samples succeed", async () => {
  await fc.assert(
    fc.property(fc.array(fc.integer({ min: 1, max: 4 }), { minLength: 1, maxLength: 50 }), (runs) => {
      let window: Window = [false, false, false].reduce(observe, emptyWindow);
      for (const run of runs) {
        for (let good = 0; good < run; good++) window = observe(window, true);
        window = observe(window, false);
        assert.equal(window.sight, "down");
      }
    }),
  );
});
