/** Saves what is needed to investigate a drill that broke a safety promise, before the demo removes its folder. */
import { cpSync, mkdtempSync, readdirSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { DrillReport } from "./report/report.ts";

export const evidencePrefix = "holdfast-evidence-";

/** Copies the record of all requests, the logs and the agents' journals from `root`, and returns the new folder. */
export function saveEvidence(root: string, report: DrillReport): string {
  const folder = mkdtempSync(join(tmpdir(), evidencePrefix));
  writeFileSync(join(folder, "report.json"), `${JSON.stringify(report, null, 2)}\n`);
  for (const file of readdirSync(root, { recursive: true, encoding: "utf8" }))
    if (file === `${report.run}.json` || /\.(log|jsonl)$/.test(file))
      cpSync(join(root, file), join(folder, file));
  return folder;
}
