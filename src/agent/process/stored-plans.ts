/** The folder with the plans of a host: one page for each, and all of them as data for the command line. */
import { mkdir, rm } from "node:fs/promises";
import { join } from "node:path";
import { type PlansView, runbookFileName } from "../../core/model/plan.ts";
import { replaceFileAsync } from "../../host/files/atomic-file.ts";
import { readBounded } from "../../host/files/bounded-file.ts";
import type { PlanParts } from "../parts.ts";

export const plansDirectory = "plans";
const dataFile = "plans.json";

/** Everybody on the host may read them: there is no secret in them, and a login may be what is missing. */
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
  // Of regions that have left the topology. Files of others stay.
  for (const name of before) if (!Object.hasOwn(pages, name)) await rm(join(folder, name), { force: true });
}

/** null: there are none. */
export function readStoredPlans(folder: string): PlansView | null {
  try {
    const read = JSON.parse(readBounded(join(folder, dataFile)).toString()) as PlansView;
    return Array.isArray(read.plans) ? read : null;
  } catch {
    return null;
  }
}

/** Beside the plans: how far this host has seen runs of them to be. */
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
