/** The verdict that `holdfast demo --once` prints, and the evidence that it keeps. */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { summarizeReport } from "../../src/cli/lab/report-summary.ts";
import type { Findings } from "../../src/lab/oracle/oracle.ts";
import { brokeSafety, composeReport } from "../../src/lab/report/report.ts";
import { saveEvidence } from "../../src/lab/saved-evidence.ts";
import { sampleRequest } from "../lab/report-sample.ts";
import { assertTranscript } from "../transcript.ts";

const request = sampleRequest();
const { writers } = request.findings;
const reportWith = (changed: Partial<Findings>) =>
  composeReport({ ...request, findings: { ...request.findings, ...changed } });

const lateResponses = reportWith({ writers: { ...writers, overlapMs: 120, lateResponses: 15 } });
const twoWriters = reportWith({
  writers: { ...writers, overlapMs: 120, overlapUnexplainedMs: 120, overlapProvenMs: 80 },
  violated: { overlap: 1, "epoch-went-down": 15 },
  violations: [
    { kind: "overlap", because: "pg-west@1 still acknowledged 120 ms after pg-central@2 had begun" },
    { kind: "epoch-went-down", because: "request 7: pg-west@1 after pg-central@2" },
    { kind: "epoch-went-down", because: "request 8: pg-west@1 after pg-central@2" },
  ],
});

test("the verdict distinguishes late responses from two writers, and names each violated guarantee once", () => {
  assert.deepEqual([lateResponses, twoWriters].map(brokeSafety), [false, true]);
  const texts = [lateResponses, twoWriters].map((report) => summarizeReport(report, (_ink, text) => text));
  assertTranscript(new URL("transcripts/demo-verdict.txt", import.meta.url), texts.join(""));
});

test("the evidence of a run has its report, requests and logs, and no secret", (context) => {
  const root = mkdtempSync(join(tmpdir(), "holdfast-root-"));
  mkdirSync(join(root, "west"));
  const requests = `${twoWriters.run}.json`;
  for (const file of [requests, "west/agent.log", "west/journal.jsonl", "west/secrets.json"])
    writeFileSync(join(root, file), "");
  const kept = saveEvidence(root, twoWriters);
  context.after(() => {
    for (const folder of [root, kept]) rmSync(folder, { recursive: true });
  });
  assert.deepEqual(
    readdirSync(kept, { recursive: true }).sort(),
    [requests, "report.json", "west", "west/agent.log", "west/journal.jsonl"].sort(),
  );
});
