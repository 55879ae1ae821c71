/** Parsing durations on the command line. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { parseRpo, parseSpan, parseSpanWithin } from "../../src/cli/input/span.ts";

test("a duration must be above 0, in any accepted notation", () => {
  for (const [text, ms] of [
    ["8s", 8000],
    ["5min", 300_000],
    [" 30 sec ", 30_000],
    ["30d", 2_592_000_000],
  ] as const)
    assert.equal(parseSpan(text), ms);
  for (const [text, because] of [
    ["0m", /above 0.*omit the option/],
    ["0", /above 0/],
    ["8", /a duration, such as/],
    ["-1s", /a duration, such as/],
  ] as const)
    assert.throws(() => parseSpan(text), { message: because });
});

test("an RPO may be 0, as in version 0.1.0", () => {
  assert.deepEqual(["0s", "2s"].map(parseRpo), [0, 2000]);
  assert.throws(() => parseRpo("soon"), /a duration, such as/);
});

test("the bounds of a duration are printed in duration notation", () => {
  const parse = parseSpanWithin(60_000, 4 * 3_600_000);
  assert.deepEqual(["1m", "4h"].map(parse), [60_000, 14_400_000]);
  for (const text of ["59s", "9h"]) assert.throws(() => parse(text), { message: "must be from 1m to 4h" });
});
