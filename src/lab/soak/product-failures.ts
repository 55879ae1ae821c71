/** Failures that recovery hides from the verdict of a round: crashed processes, and planned operations that never succeed. */

import type { RequestRecord } from "../../core/model/record.ts";
import { textIn } from "../../host/files/best-effort.ts";
import type { LabProcess } from "../process.ts";

/** An edge kills the workers that a fault has paused, so SIGKILL does not count. */
const workerCrash = /^.* ended (?!.*SIGKILL).*; a new process starts in /gm;
/** Faults make some operations fail. */
const attemptsMin = 4;

export function crashesOf({ spec, crashes }: LabProcess): readonly string[] {
  if (!["agent", "edge", "fencer"].includes(spec.role)) return [];
  const ofWorkers = (spec.role === "edge" && textIn(spec.logFile).match(workerCrash)) || [];
  return [...crashes, ...ofWorkers].map((how) => `${spec.name} crashed: ${how}`);
}

export function kindsThatNeverSucceed(
  requests: readonly Pick<RequestRecord, "kind" | "status">[],
): readonly string[] {
  // A random request may have nothing to do, such as a failback without a failover.
  const accepted = requests.filter(({ status }) => status !== "refused");
  return [...Map.groupBy(accepted, ({ kind }) => kind)]
    .filter(([, some]) => attemptsMin <= some.length && some.every(({ status }) => status !== "succeeded"))
    .map(([kind]) => kind);
}
