/** A host's plans directory: one page per plan, and one data file with all plans for the CLI. */
import { mkdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { type PlansView, runbookFileName } from "../../core/model/plan.ts";
import { replaceFileAsync } from "../../host/files/atomic-file.ts";
import { readBounded } from "../../host/files/bounded-file.ts";
import type { PlanParts } from "../parts.ts";

export const plansDirectory = "plans";
const dataFile = "plans.json";

/**
 * The files are world-readable, because they contain no secrets and may be needed when login is unavailable.
 */
const readable = 0o644;

export async function storePlans(
  stateDir: string,
  view: PlansView,
  pages: Readonly<Record<string, string>>,
): Promise<void> {
  const folder = join(stateDir, plansDirectory);
  await mkdir(folder, { recursive: true, mode: 0o755 });
  const before = readStoredPlans(folder)?.plans.map(runbookFileName) ?? [];
  for (const [name, text] of Object.entries(pages))
    await replaceFileAsync(join(folder, name), text, readable);
  await replaceFileAsync(join(folder, dataFile), `${JSON.stringify(view, null, 1)}\n`, readable);
  // Delete the pages of regions that have left the topology. Keep unrelated files.
  for (const name of before) if (!Object.hasOwn(pages, name)) await rm(join(folder, name), { force: true });
}

/** Returns null if there are no stored plans. */
export function readStoredPlans(folder: string): PlansView | null {
  try {
    const read = JSON.parse(readBounded(join(folder, dataFile)).toString()) as PlansView;
    return Array.isArray(read.plans) ? read : null;
  } catch {
    return null;
  }
}

/** Opens the file next to the plans that records the progress of runs, as seen by this host. */
export function openRunMarks(stateDir: string): PlanParts["marks"] {
  const file = join(stateDir, "runs.json");
  return {
    read() {
      try {
        return JSON.parse(readBounded(file).toString());
      } catch {
        return {};
      }
    },
    keep: (marks) => replaceFileAsync(file, JSON.stringify(marks)),
  };
}
