/** Doctor's results for backups: run on the host that stores them. */

import { existsSync } from "node:fs";
import { join } from "node:path";
import { listBackups } from "../../adapters/adapters.ts";
import { rateBackups } from "../../core/config/analysis/backup-rating.ts";
import type { Diagnostic } from "../../core/model/diagnostic.ts";
import { hostOf } from "../../core/model/hosts.ts";
import { describeSpan } from "../../core/model/primitives/describe.ts";
import type { Topology } from "../../core/model/topology.ts";
import type { LocalRegions } from "../local-regions.ts";
import { measurement } from "../output/measurement.ts";

export async function backupLines(
  { dataStores }: Topology,
  regions: LocalRegions,
  nowMs: number,
): Promise<readonly Diagnostic[]> {
  const lines: Diagnostic[] = [];
  for (const { name, backups: policy } of dataStores) {
    if (!policy) continue;
    const directory = join(policy.folder, name);
    // If this host's name is unknown, assume that it stores backups only if the directory exists.
    if (!(regions?.has(hostOf(policy)) ?? existsSync(directory))) continue;
    const subject = `backups: ${name}`;
    try {
      const backups = await listBackups(directory);
      const newest = backups.findLast(({ record }) => record !== null);
      const ageMs = newest?.record ? nowMs - newest.record.takenAt : null;
      const measured =
        newest && ageMs !== null
          ? `${backups.length}, the newest ${newest.name}, ${describeSpan(Math.max(0, ageMs))} old, ${newest.test?.outcome ?? "not tested"}`
          : `none in ${directory}`;
      lines.push(
        measurement("backups", subject, measured, rateBackups(policy, backups, nowMs), {
          backups: backups.length,
          ...(ageMs === null ? {} : { ageMs }),
        }),
      );
    } catch (error) {
      lines.push(
        measurement("backups", subject, `cannot read ${directory}: ${(error as Error).message}`, {
          fit: "problem",
          fits: "backups that this user can read",
          advice: "run doctor as the user that takes backups, on the host that stores them",
        }),
      );
    }
  }
  return lines;
}
