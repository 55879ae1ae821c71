/** Runs `holdfast demo --once` as a user does, and asserts every promise of its report. */
import assert from "node:assert/strict";
import { existsSync, mkdtempSync, readdirSync, readFileSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { brokeSafety, type DrillReport } from "../../src/lab/report/report.ts";
import { evidencePrefix } from "../../src/lab/saved-evidence.ts";
import { DemoProcess } from "./demo-process.ts";

/** This checks only counts. `npm run bench -- failover` measures the speed on an idle machine. */
export const gently = ["--profile", "balanced", "--rto", "60s", "--orders", "20", "--reads", "20"];

/** A run whose load generator reports that it was starved is set up again. Its safety promises are asserted first, every time. */
const triesMax = 3;

export async function assertDrill(fault: string, more: readonly string[] = []): Promise<void> {
  const { code, report, told } = await provingRun(fault, more);
  assert.deepEqual([report.fault, report.profile], [fault, "balanced"]);
  const { chronicle, requests, orders, writers, epoch, rejoin, failback } = report;
  assert.deepEqual([code, report.objectivesMet, requests.safeFailed], [0, true, 0], told);
  assert.ok(0 < orders.acknowledged && orders.acknowledged <= requests.total);
  assert.ok(0 < requests.held, "writes that arrived without a primary were held");
  assert.ok(0 < requests.longestWaitMs && 0 <= requests.unsafeFailed && 0 < report.writeGapMs);
  assert.equal(writers.overlapUnexplainedMs, 0);
  // The edges get the new table while the first standby attaches, so either may finish first.
  for (const concurrent of ["t5", "t6"] as const) {
    const marks = ["t0", "t1", "t2", "t3", "t4", concurrent, "t7", "t8"] as const;
    const reached = marks.map((mark) => chronicle[mark] ?? assert.fail(`${mark} was not reached`));
    const forward = reached.toSorted((a, b) => a - b);
    assert.deepEqual(reached, forward, `the marks are in order: ${JSON.stringify(chronicle)}`);
  }
  assert.equal(chronicle.t0, 0);
  assert.match(told, /promoted: \S+ is primary .*the fault is over/s);
  assert.ok(epoch.before + 2 <= epoch.after, "taken over, and handed back");
  assert.ok(
    Number(chronicle.t5) < Number(rejoin.asStandbyMs),
    "first somebody leads, then the lost one follows",
  );
  assert.ok(failback.writeGapMs !== null && failback.requestsFailed === 0, JSON.stringify(failback));
}

async function provingRun(
  fault: string,
  more: readonly string[],
): Promise<{ code: number | null; report: DrillReport; told: string }> {
  for (let tried = 1; ; tried++) {
    const folder = mkdtempSync(join(tmpdir(), "holdfast-report-"));
    const file = join(folder, "r.json");
    const demo = new DemoProcess(["--once", "--fault", fault, "--json", file, ...gently, ...more]);
    try {
      const code = await demo.ended;
      const told = `${demo.printed}\n${demo.said}`;
      assert.ok(existsSync(file), `no report was written:\n${told}`);
      const report = JSON.parse(readFileSync(file, "utf8")) as DrillReport;
      // The runner keeps the files of a failed test.
      for (const name of readdirSync(demo.root).filter((each) => each.startsWith(evidencePrefix)))
        renameSync(join(demo.root, name), join(tmpdir(), name));
      assert.equal(brokeSafety(report), false, told);
      await demo.leavesNothing({ withinMs: 5000, files: true });
      if (report.problems.length === 0 || tried === triesMax) return { code, report, told };
      console.log(
        `RETRIED ${fault}: attempt ${tried} of ${triesMax} was discarded with ${report.requests.safeFailed} failed idempotent requests: ${report.problems.join("; ")}`,
      );
    } finally {
      await demo.remove();
      rmSync(folder, { recursive: true, force: true });
    }
  }
}
