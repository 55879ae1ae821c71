/** The loop of `holdfast install`: looks at the host, does the next step, and looks again. */
import { existsSync } from "node:fs";
import { hasManagedEtcd } from "../../agent/process/local-etcd-member.ts";
import { readMembership } from "../../agent/process/recovery/membership.ts";
import { type ErrorCode, HoldfastError } from "../../core/model/error-code.ts";
import { requirementsOf } from "../../core/model/host-requirements.ts";
import { hostNamed } from "../../core/model/hosts.ts";
import { livenessOf } from "../../core/model/liveness.ts";
import { hostViews, type StatusView } from "../../core/model/status.ts";
import type { Host, Topology } from "../../core/model/topology.ts";
import { baseOf } from "../../features/rollout/base.ts";
import { statusAt } from "../fetch-status.ts";
import { isProtected } from "../setup/follow.ts";
import { filesIn, prepareHost, serviceUserOf, withUser } from "../setup/host.ts";
import { PackageFailure } from "../setup/install.ts";
import { bringUp, knownHost } from "../setup/join.ts";
import { awaitedBy, hostsDown } from "../setup/join-progress.ts";
import { printStep } from "../setup/print-step.ts";
import { findPostgres } from "../setup/programs.ts";
import { reportUnmet } from "../setup/requirements.ts";
import { startHost } from "../setup/start.ts";
import { effectiveTopology } from "../topology/effective-topology.ts";
import { saveHostNetwork } from "../topology/host-network.ts";
import { hasFileChanged, recordFile, rolloutOf } from "./changed-file.ts";
import { chownSecrets, requirePrograms, saveIdentity } from "./configure.ts";
import { enterInstallation } from "./entry.ts";
import { type InstallInput, isSetUp } from "./input.ts";
import { type Awaited, refuse, type Wait } from "./waiting.ts";

/** The fields of the JSON result that become known during the run. */
export interface Findings {
  host?: string;
  installation?: string;
  action: "found" | "join" | "rejoin" | "none";
  topologyDiffers?: boolean;
}

/** The errors that pass by themselves, with the `code` of the JSON result. */
const passingErrors: Partial<Record<ErrorCode, string>> = {
  // etcd changes its members one at a time, and only with a majority.
  HOLDFAST_STORE_UNREACHABLE: "control-store",
  HOLDFAST_STORE_TIMEOUT: "control-store",
  HOLDFAST_AGENT_UNREACHABLE: "not-ready",
  HOLDFAST_REQUEST_UNAVAILABLE: "rollout",
  HOLDFAST_REQUEST_OUTCOME_UNKNOWN: "rollout",
};
/** Each attempt asks the distribution's servers. */
const packagesPauseMs = 10_000;

/** Resolves with the state of the installation, once this host does its part. */
export async function converge(input: InstallInput, wait: Wait, findings: Findings): Promise<string> {
  const { given, secrets } = input;
  const rollOut = rolloutOf(input);
  let startedFor: string | null = null;
  const step = async (): Promise<string | Awaited> => {
    if (!isSetUp(given.configDir)) findings.action = await enterInstallation(input, wait);
    const topology = ownTopology(input, findings);
    // A recovery of the control store may exclude this host, and a rollout may give it another process.
    const situation = JSON.stringify([
      baseOf(topology),
      readMembership(given.stateDir)?.state === "excluded",
    ]);
    if (situation !== startedFor)
      await start(input, topology, startedFor === null ? findings.action : "none");
    startedFor = situation;
    const { agent } = hostNamed(topology, secrets.host) as Host;
    const view = await statusAt(agent, filesIn(given.configDir).token, 5000);
    if (view && given.alone)
      return "restore or adopt the database now. Then run this command without --alone on every host, including this one";
    // The changed file may be what repairs this host.
    const rollout =
      view && given.apply && hasFileChanged(input) ? await rollOut(topology).catch(whileBusy) : null;
    if (rollout) return rollout;
    if (view && !findings.topologyDiffers && !view.inForce?.onItsWay) recordFile(input);
    return await readiness(input, topology, view);
  };
  for (;;) {
    const next = await step().catch(whilePassing);
    if (typeof next === "string") return next;
    await wait(next.code, next.because, next.code === "packages" ? packagesPauseMs : undefined);
  }
}

export function ownTopology(
  { given, secrets, topology: wanted }: InstallInput,
  findings: Findings,
): Topology {
  const { topology } = effectiveTopology(filesIn(given.configDir).topology, given.stateDir);
  if (!hostNamed(topology, secrets.host))
    refuse(`the running topology has no host ${secrets.host}`, "unlisted");
  findings.topologyDiffers = baseOf(topology) !== baseOf(wanted);
  return topology;
}

function whilePassing(error: unknown): Awaited {
  if (error instanceof PackageFailure) return { code: "packages", because: error.message };
  const code = error instanceof HoldfastError ? passingErrors[error.code] : undefined;
  if (code === undefined) throw error;
  return { code, because: (error as Error).message };
}

/** Another host's rollout, or any other operation, may have begun since the look. */
function whileBusy(error: unknown): Awaited {
  if (!(error instanceof HoldfastError) || error.code !== "HOLDFAST_REQUEST_CONFLICT") throw error;
  return { code: "rollout", because: error.message };
}

/** Starts what the topology gives this host. */
async function start(input: InstallInput, topology: Topology, action: Findings["action"]): Promise<void> {
  const { given } = input;
  const { host } = input.secrets;
  const options = { ...withUser(given), start: true };
  // The state directory may be on a new disk.
  if (!existsSync(given.stateDir) || serviceUserOf(given.stateDir) === null) prepareHost(options);
  if (!given.alone) saveIdentity(input, topology);
  if (action === "found" || given.alone) {
    saveHostNetwork(given.configDir);
    await reportUnmet(topology, host, {}, hasManagedEtcd(filesIn(given.configDir).secrets), given);
    printStep("started", startHost(topology, host, options));
  } else {
    const known = action === "none" ? await knownHost(undefined, options) : { topology, region: host };
    await bringUp(known, options, chownSecrets);
  }
}

/** The state of the installation, or what this host still waits for. Refuses a host that cannot get the PostgreSQL of the data. */
export async function readiness(
  input: InstallInput,
  topology: Topology,
  view: StatusView | null,
): Promise<string | Awaited> {
  const { host } = input.secrets;
  const awaited = awaitedBy(host, view, view ? await hostsDown(topology, view) : []);
  // A host that joins a new installation learns the version of the data only now.
  if (view?.requirements && awaited?.kind.endsWith("standby"))
    for (const one of requirementsOf(topology, host, view.requirements, false))
      if (one.kind === "postgres" && typeof (await findPostgres(one.major)) !== "string")
        await requirePrograms(input, topology, null, view);
  // A host that has failed is no reason to wait, but one that a new installation still needs is.
  const isIncomplete =
    view?.dataStores.some(({ primary }) => primary === null) ||
    (view && !isProtected(view) && hostViews(view).some((one) => livenessOf(one) === "new"));
  if (view && !awaited && !isIncomplete) return view.servedBy;
  return { code: "not-ready", because: awaited?.text ?? view?.servedBy ?? "" };
}
