/** Runs code inside a lab: checks the machine, starts the lab, and always removes it. */

import { disksFor } from "../../lab/net/disk.ts";
import {
  currentUserNamespace,
  restartInUserNamespace,
  userNamespaceProblem,
} from "../../lab/net/user-namespace.ts";
import { type Lab, type LabOptions, startLab } from "../../lab/scenarios/lab.ts";
import { missingForLabs } from "../../lab/scenarios/requirements.ts";
import type { Scenario } from "../../lab/scenarios/scenario.ts";
import { exit, fail } from "../exit.ts";
import { beginSession, interrupted } from "./session.ts";

export const plain: Scenario["topology"] = {
  profile: "fast",
  witness: false,
  replication: "synchronous",
  rpo: 1000,
};

type Reporter = (text: string) => void;

/** Runs `act` in a new lab and always removes the lab. Returns null, or the reason of a failure. */
export async function inLab(
  wanted: Pick<Scenario, "topology" | "links" | "faults"> &
    Partial<Pick<LabOptions, "disks" | "installed" | "withClocks">>,
  act: (lab: Lab, signal: AbortSignal, report: Reporter) => Promise<void>,
): Promise<string | null> {
  const { stop, elapsed, release } = beginSession();
  const report = (text: string) => void process.stderr.write(`${elapsed()}  ${text}\n`);
  let lab: Lab | null = null;
  let because: string | null = null;
  try {
    const { topology, links, faults, installed } = wanted;
    const disks = wanted.disks ?? disksFor(faults);
    const withClocks = wanted.withClocks ?? faults.some((one) => one.fault === "clock-wrong");
    const withNames = faults.some((one) => one.fault === "names-lost");
    const withBackups = faults.some((one) => one.fault === "backup");
    const { signal } = stop;
    const parts = { disks, withClocks, withNames, withBackups, installed };
    lab = await startLab({ topology, links, ...parts, rtoMs: 60_000, reportProgress: report, signal });
    await act(lab, stop.signal, report);
  } catch (error) {
    because = (error as Error).message;
  } finally {
    report("stopping all processes, removing all networks");
    await lab?.close();
    release();
  }
  // An interrupt during the removal counts too: the caller must not start the next lab.
  return stop.signal.aborted ? interrupted : because;
}

export function requireLabTools(): void {
  const missing = missingForLabs();
  if (missing.length > 0) fail(`the lab cannot run here: ${missing.join("; ")}`, exit.unreachable);
}

/** Restarts this command in its own namespaces if the user is not root. */
export function enterOwnNamespaces(): void {
  const own = currentUserNamespace();
  if (own !== null && own.pid !== process.pid)
    fail("this shell runs inside a lab; start another lab from a shell outside", exit.refused);
  if (process.geteuid?.() === 0) return;
  const because = userNamespaceProblem();
  if (because === null) restartInUserNamespace();
  fail(`the lab cannot run here: ${because}`, exit.unreachable);
}
