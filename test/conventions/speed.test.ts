/** No test asserts a speed, because such a test fails on a busy machine. Assert an order or inject a clock, and measure in `bench/`. */
import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

const tests = join(import.meta.dirname, "..");
const readsClock = /performance\.now|Date\.now|hrtime|[cC]puUsage/;
/** Recognizes the usual spellings of an upper limit on a measured time. */
const upperLimit =
  /assert(\.ok)?\(\s*(?:[^;`"]*&& )?((performance|Date)\.now\(\) - [\w.]+|[\w.]*([cC]puUsage\(\w*\)\.user|\b(took|elapsed|longest|slowest|waited|gap|oldest)\w*|AfterMs|\bms)) <=? /;

/** Why each of these may limit a time. */
const exceptions = {
  "conventions/speed.test.ts": "the examples below",
  "edge/sql/text/fuzz.test.ts": "CPU time of one thread, which tells linear from quadratic analysis",
  "full/lab/net/network.test.ts": "a guard against a hang",
  "full/lab/reads.test.ts": "the age of a replica's data is a safety limit",
};

test("the check recognizes upper limits, and allows lower ones", () => {
  for (const limit of ["performance.now() - began < 2000", "load.longestMs <= 9", "3 < gapMs && gapMs < 9"])
    assert.match(`assert.ok(${limit});`, upperLimit);
  assert.doesNotMatch("assert.ok(300 < performance.now() - began);", upperLimit);
});

test("no test that reads a real clock sets an upper limit on a duration", () => {
  const found = globSync("**/*.ts", { cwd: tests }).filter((file) => {
    const text = readFileSync(join(tests, file), "utf8");
    return !(file in exceptions) && readsClock.test(text) && upperLimit.test(text);
  });
  assert.deepEqual(found, []);
});
