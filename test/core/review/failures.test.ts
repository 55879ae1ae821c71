/** The failure categories cover every built-in drill, and determine which drills are due. */
import assert from "node:assert/strict";
import { readdirSync } from "node:fs";
import { test } from "node:test";
import type { DrillRecord } from "../../../src/core/model/review/drill.ts";
import { drillCommand, drillCoverageOf, failureKinds, isDue } from "../../../src/core/review/failures.ts";
import { faultTexts } from "../../../src/lab/faults.ts";

const drill = (failure: string, at: number, outcome: DrillRecord["outcome"] = "met") =>
  ({ id: `${failure}-${at}`, failure, at, outcome }) as DrillRecord;

test("each fault of the demo and each scenario of the lab belongs to one kind of failure", () => {
  const scenarios = readdirSync(new URL("../../../scenarios/", import.meta.url)).map((file) =>
    file.replace(/\.yaml$/, ""),
  );
  assert.deepEqual(failureKinds.flatMap((kind) => kind.scenarios).toSorted(), scenarios.toSorted());
  assert.deepEqual(
    failureKinds.flatMap(({ faults }) => faults).toSorted(),
    Object.keys(faultTexts).toSorted(),
  );
});

test("untested failures are listed first, and an unproven drill does not count", () => {
  const day = 86_400_000;
  const now = 1000 * day;
  const found = drillCoverageOf([
    drill("region-kill", now - 40 * day),
    drill("blackhole-primary", now - 50 * day),
    drill("etcd-down", now - day, "missed"),
    drill("disk-full-at-primary", now, "unproven"),
    drill("our-own", now - 2 * day),
  ]);
  const last = found.filter((one) => one.last !== null);
  assert.deepEqual(
    last.map((one) => [one.kind.name, one.last?.failure, isDue(one, now)]),
    [
      ["region", "region-kill", true],
      ["our-own", "our-own", false],
      ["control-store", "etcd-down", false],
    ],
  );
  assert.deepEqual(found.indexOf(last[0] as never), found.length - 3);
});

test("the drill command uses the demo or the lab, and records the verdict even after a failure", () => {
  assert.match(
    drillCommand("region-kill"),
    /^holdfast demo --once --fault region-kill .*; holdfast test drill record/,
  );
  assert.match(drillCommand("etcd-down"), /^holdfast test lab run etcd-down /);
});
