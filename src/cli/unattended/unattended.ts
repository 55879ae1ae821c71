/** The steps of `holdfast install`: the same idempotent command on every host (ADR 0075). */

import { once } from "node:events";
import { existsSync } from "node:fs";
import { createServer } from "node:net";
import { hasManagedEtcd } from "../../agent/process/local-etcd-member.ts";
import { HoldfastError } from "../../core/model/error-code.ts";
import { hostNamed } from "../../core/model/hosts.ts";
import { livenessOf } from "../../core/model/liveness.ts";
import { hostViews } from "../../core/model/status.ts";
import type { Host, Topology } from "../../core/model/topology.ts";
import { digest } from "../../host/digest.ts";
import { exit, exitWith, reportError } from "../exit.ts";
import { describeFailure } from "../failure.ts";
import { statusAt } from "../fetch-status.ts";
import { printJson, printResult } from "../output/print.ts";
import { isProtected } from "../setup/follow.ts";
import { filesIn, prepareHost, serviceUserOf, withUser } from "../setup/host.ts";
import { bringUp, knownHost } from "../setup/join.ts";
import { awaitedBy, hostsDown } from "../setup/join-progress.ts";
import { printStep, printStepsTo } from "../setup/print-step.ts";
import { reportUnmet } from "../setup/requirements.ts";
import { startHost } from "../setup/start.ts";
import { effectiveTopology } from "../topology/effective-topology.ts";
import { saveHostNetwork } from "../topology/host-network.ts";
import { chownSecrets, saveIdentity } from "./configure.ts";
import { enterInstallation } from "./entry.ts";
import { footprintOf } from "./footprint.ts";
import { type InstallArguments, type InstallInput, isSetUp, readInput } from "./input.ts";
import { InstallStop, refuse, type Wait, waitAtMost } from "./waiting.ts";

/** The fields of the JSON result that become known during the run. */
interface Findings {
  host?: string;
  installation?: string;
  action: "found" | "join" | "rejoin" | "none";
  topologyDiffers?: boolean;
}

export async function install(file: string, given: InstallArguments): Promise<void> {
  if (given.json) printStepsTo(process.stderr);
  const findings: Findings = { action: "none" };
  let before: string | null = null;
  const hasChanged = () => before !== null && before !== footprintOf(given);
  try {
    const input = readInput(file, given);
    findings.host = input.secrets.host;
    findings.installation = input.secrets.installation;
    const wait = waitAtMost(given.wait);
    while (!(await lockInstall(given.configDir)))
      await wait("busy", "another run of this command has not finished");
    before = footprintOf(given);
    const message = await converge(file, input, wait, findings);
    const changed = hasChanged();
    const outcome = changed ? "changed" : "unchanged";
    printResult(given, { outcome, changed, ...findings, message }, `\n${outcome}: ${message}`);
    if (changed && given.detailedExitCode) exitWith(exit.changed);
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

/** Resolves with the state of the installation, once this host does its part. */
async function converge(file: string, input: InstallInput, wait: Wait, findings: Findings): Promise<string> {
  const { given } = input;
  const { host } = input.secrets;
  const files = filesIn(given.configDir);
  if (!isSetUp(given.configDir)) findings.action = await enterInstallation(input, wait);
  const { topology } = effectiveTopology(files.topology, given.stateDir);
  if (!hostNamed(topology, host)) refuse(`the running topology has no host ${host}`, "unlisted");
  findings.topologyDiffers = topology.digest !== input.topology.digest;
  if (findings.topologyDiffers)
    printStep(
      "kept",
      `the running topology, which differs from ${file}: if the file is newer, run "holdfast config apply ${file}" on one database host`,
    );
  const options = { ...withUser(given), start: true };
  // The state directory may be on a new disk.
  if (!existsSync(given.stateDir) || serviceUserOf(given.stateDir) === null) prepareHost(options);
  if (!given.alone) saveIdentity(input, topology);
  if (findings.action === "found" || given.alone) {
    saveHostNetwork(given.configDir);
    await reportUnmet(topology, host, {}, hasManagedEtcd(files.secrets), given);
    printStep("started", startHost(topology, host, options));
  } else {
    const known =
      findings.action === "none" ? await knownHost(undefined, options) : { topology, region: host };
    await whileStoreRefuses(wait, () => bringUp(known, options, chownSecrets));
  }
  return await untilReady(input, topology, wait);
}

/** etcd changes its members one at a time, and only with a majority. */
async function whileStoreRefuses(wait: Wait, attempt: () => Promise<void>): Promise<void> {
  for (;;) {
    try {
      return await attempt();
    } catch (error) {
      if (!(error instanceof HoldfastError) || error.code !== "HOLDFAST_STORE_UNREACHABLE") throw error;
      await wait("control-store", error.message);
    }
  }
}

async function untilReady({ given, secrets }: InstallInput, topology: Topology, wait: Wait): Promise<string> {
  const { agent } = hostNamed(topology, secrets.host) as Host;
  for (;;) {
    const view = await statusAt(agent, filesIn(given.configDir).token, 5000);
    if (view && given.alone)
      return "restore or adopt the database now. Then run this command without --alone on every host, including this one";
    const awaited = awaitedBy(secrets.host, view, view ? await hostsDown(topology, view) : []);
    // A host that has failed is no reason to wait, but one that a new installation still needs is.
    const isIncomplete =
      view?.dataStores.some(({ primary }) => primary === null) ||
      (view && !isProtected(view) && hostViews(view).some((one) => livenessOf(one) === "new"));
    if (view && !awaited && !isIncomplete) return view.servedBy;
    await wait("not-ready", awaited?.text ?? view?.servedBy ?? "");
  }
}
