/** Combining the observations of vantage points into a verdict. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { judge, type VantagePoint } from "../../../src/core/judge/judge.ts";
import type { Observation } from "../../../src/core/observe/window.ts";

const target = "orders/west";

/** `"d"`: sees the target down, and something else up. */
function vantages(observations: string, fresh = true): VantagePoint[] {
  const names = { u: "up", s: "suspected", d: "down" } as const;
  return [...observations].map((letter, index) => ({
    region: `region-${index}`,
    fresh,
    sees: { [target]: names[letter as "u" | "s" | "d"], "orders/east": "up" },
  }));
}

function check(observations: string, expected: "up" | "suspected" | "down"): void {
  assert.equal(judge(target, vantages(observations)).kind, expected, observations);
}

test("VERDICT-1: down needs a majority of credible vantage points, and at least two if two exist", () => {
  check("d", "down");
  check("du", "suspected");
  check("dd", "down");
  check("duu", "suspected");
  check("ddu", "down");
  check("dduu", "suspected");
  check("ddduu", "down");
  check("sss", "suspected");
  check("uuu", "up");
});

test("VERDICT-2: a vantage point that sees everything down is treated as isolated, and is ignored", () => {
  const cutOff: VantagePoint = {
    region: "far",
    fresh: true,
    sees: { [target]: "down", "orders/east": "down" },
  };
  assert.equal(judge(target, [cutOff, ...vantages("uu")]).kind, "up");
  assert.equal(judge(target, [cutOff, cutOff, ...vantages("d")]).kind, "unknown");
});

test("VERDICT-3: a stale vantage point counts neither for nor against", () => {
  assert.equal(judge(target, [...vantages("ddd", false), ...vantages("u")]).kind, "up");
  assert.equal(judge(target, [...vantages("uuu", false), ...vantages("dd")]).kind, "down");
  assert.equal(judge(target, vantages("ddd", false)).kind, "unknown");
  assert.equal(judge(target, [...vantages("uu", false), ...vantages("d")]).kind, "unknown");
});

test("another down report never improves the verdict, and the order of vantage points does not matter", async () => {
  const worse = { up: 0, unknown: 1, suspected: 1, down: 2 };
  const observation = fc.constantFrom<Observation>("up", "suspected", "down");
  await fc.assert(
    fc.property(fc.array(observation, { minLength: 1, maxLength: 7 }), fc.nat(6), (observations, at) => {
      const build = (list: readonly Observation[]): VantagePoint[] =>
        list.map((seen, index) => ({
          region: `r${index}`,
          fresh: true,
          sees: { [target]: seen, other: "up" },
        }));
      const before = judge(target, build(observations)).kind;
      const accused = observations.map((seen, index) => (index === at % observations.length ? "down" : seen));
      assert.ok(worse[judge(target, build(accused)).kind] >= worse[before]);
      assert.equal(judge(target, build([...observations].reverse())).kind, before);
    }),
  );
});

test("every verdict has a reason that names its target", () => {
  for (const observations of ["d", "du", "uuu", "sss"])
    assert.match(judge(target, vantages(observations)).because, /orders\/west/);
});
