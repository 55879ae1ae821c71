/** The steps of `holdfast install`: the same idempotent command on every host (ADR 0075). */

import { once } from "node:events";
import { createServer } from "node:net";
import { resolve } from "node:path";
import { missingVolumeProblem } from "../../agent/volumes.ts";
import { shellWord } from "../../core/model/primitives/shell-word.ts";
import { digest } from "../../host/digest.ts";
import { exit, exitWith, reportError } from "../exit.ts";
import { describeFailure } from "../failure.ts";
import { printJson, printResult } from "../output/print.ts";
import { printStepsTo } from "../setup/print-step.ts";
import { hasFileChanged } from "./changed-file.ts";
import { converge, type Findings } from "./converge.ts";
import { pendingChanges } from "./dry-run.ts";
import { footprintOf } from "./footprint.ts";
import { type InstallArguments, type InstallInput, readInput } from "./input.ts";
import { InstallStop, waitAtMost } from "./waiting.ts";

export async function install(file: string, given: InstallArguments): Promise<void> {
  if (given.json) printStepsTo(process.stderr);
  const findings: Findings = { action: "none" };
  let before: string | null = null;
  const hasChanged = () => before !== null && before !== footprintOf(given);
  try {
    const wait = waitAtMost(given.dryRun ? 0 : given.wait);
    for (
      let problem = missingVolumeProblem(given.configDir);
      problem;
      problem = missingVolumeProblem(given.configDir)
    )
      await wait("volume", problem);
    const input = readInput(file, given);
    findings.host = input.secrets.host;
    findings.installation = input.secrets.installation;
    const report = (changed: boolean, message: string) => {
      warnOfDifference(file, input, findings);
      const outcome = changed ? "changed" : "unchanged";
      printResult(given, { outcome, changed, ...findings, message }, `\n${outcome}: ${message}`);
      if (changed && given.detailedExitCode) exitWith(exit.changed);
    };
    if (given.dryRun) {
      const changes = await pendingChanges(input, findings);
      return report(changes.length > 0, changes.join("\n") || "a run would change nothing");
    }
    while (!(await lockInstall(given.configDir)))
      await wait("busy", "another run of this command has not finished");
    before = footprintOf(given);
    const message = await converge(input, wait, findings);
    report(hasChanged(), message);
  } catch (error) {
    const failure = describeFailure(error);
    if (failure === null) throw error;
    const outcome =
      failure.code === exit.waiting ? "waiting" : failure.code === exit.refused ? "refused" : "failed";
    const code = error instanceof InstallStop ? error.reason : undefined;
    if (given.json) printJson({ outcome, changed: hasChanged(), ...findings, code, message: failure.text });
    reportError(failure.text, failure.code);
  }
}

function warnOfDifference(file: string, input: InstallInput, { topologyDiffers }: Findings): void {
  const isChanged = hasFileChanged(input);
  if (!topologyDiffers || (input.given.apply && isChanged)) return;
  const advice = isChanged
    ? "add --apply to roll the file out"
    : `the file has not changed since this host last used it. If it is the newer one, run "cd / && holdfast config apply ${file === "-" ? "FILE" : shellWord(resolve(file))}" on a database host`;
  process.stderr.write(`warning: the running topology differs from ${file}, and stays in force: ${advice}\n`);
}

/** A boot script and a playbook may overlap. An abstract socket is held until this process exits, and leaves no file. */
async function lockInstall(configDir: string): Promise<boolean> {
  const server = createServer((socket) => socket.destroy()).unref();
  try {
    await once(server.listen(`\0holdfast-install-${digest(configDir)}`), "listening");
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === "EADDRINUSE") return false;
    throw error;
  }
}
