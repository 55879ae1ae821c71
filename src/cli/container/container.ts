/** `holdfast run --from`: the life of a container, from mounted files and a possibly empty volume to a handover on SIGTERM. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { createLogger } from "../../adapters/adapters.ts";
import { hasManagedEtcd, localEtcdMember } from "../../agent/process/local-etcd-member.ts";
import { readStoredTopology } from "../../agent/process/stored-topology.ts";
import { membersIn } from "../../agent/units.ts";
import type { SpanMs } from "../../core/model/time.ts";
import type { Topology } from "../../core/model/topology.ts";
import { version } from "../../core/model/version.ts";
import { votersOf } from "../../core/model/voters.ts";
import { replaceFile } from "../../host/files/atomic-file.ts";
import { readTextIfAny } from "../../host/files/text-file.ts";
import { logResource } from "../../host/telemetry/log-resource.ts";
import { exit, fail, reportError } from "../exit.ts";
import { requireHost } from "../host-options.ts";
import { progress } from "../output/print.ts";
import { makeEtcdCertificate } from "../setup/etcd-certificates.ts";
import {
  filesIn,
  type HostDirectories,
  isRoot,
  regionOf,
  whyUnwritable,
  writeRegion,
} from "../setup/host.ts";
import { restrictContainer } from "../setup/postgres-policy.ts";
import { commandsOf } from "../setup/processes.ts";
import { supervise } from "../setup/supervisor.ts";
import { effectiveTopology } from "../topology/effective-topology.ts";
import { requireTopology } from "../topology/topology-file.ts";
import { bootstrapEtcd, stayJoined } from "./etcd-bootstrap.ts";
import { type Handover, handOver, handoverOf, resume } from "./handover.ts";
import { syncSecrets } from "./mounted-secrets.ts";
import { applyMounted, pendingTopology } from "./mounted-topology.ts";
import { isSidecar, serveSidecars } from "./sidecars.ts";
import { lockVolume, restorePermissions } from "./volume.ts";

interface ContainerOptions {
  /** The mounted directory, with `holdfast.yaml` and `secrets/`. */
  readonly from: string;
  readonly host: string;
  readonly stateDir: string;
  readonly handoverMs: SpanMs;
}

interface Container extends ContainerOptions, HostDirectories {
  readonly log: (text: string) => void;
}

const mountsEveryMs: SpanMs = 2000;
const applyEveryMs: SpanMs = 30_000;

/** Resolves when every process has stopped. Requests to other hosts may still be pending. */
export async function runContainer(options: ContainerOptions): Promise<void> {
  const { host, stateDir } = options;
  const configDir = join(stateDir, "config");
  if (isRoot())
    return reportError("PostgreSQL does not run as root: start the container as another user", exit.refused);
  if (whyUnwritable({ configDir, stateDir }) !== null)
    return reportError(
      `user ${process.getuid?.()} cannot write to ${stateDir}: change the owner of the volume, or set the pod's fsGroup`,
      exit.refused,
    );
  const logger = createLogger({ level: "info", pretty: false, resource: logResource("run", version, host) });
  const log = progress((text) => logger.log("info", text, {}));
  const stopping = new AbortController();
  for (const name of ["SIGTERM", "SIGINT"] as const) process.on(name, () => stopping.abort());
  try {
    mkdirSync(configDir, { recursive: true });
    await lockVolume(
      stateDir,
      () => log(`waiting for another container to release ${stateDir}`),
      stopping.signal,
    );
    const container = { ...options, configDir, log };
    await serve(container, configure(container), stopping.signal);
  } catch (error) {
    if ((error as Error).name !== "AbortError") throw error;
  } finally {
    await logger.flush(500);
  }
}

/** The topology to run. */
function configure(container: Container): Topology {
  const { host, configDir, stateDir, log } = container;
  const [mounted, own] = [filesIn(container.from), filesIn(configDir)];
  const owner = regionOf(configDir);
  if (owner !== null && owner !== host)
    fail(`${stateDir} belongs to the host ${owner}: give ${host} its own volume`, exit.refused);
  // Once an agent has run, a change needs a rollout. A restart must not bring it in unchecked, or after a rollback.
  if (readStoredTopology(stateDir) === null)
    replaceFile(own.topology, requireTopology(mounted.topology).text, 0o644);
  const inForce = effectiveTopology(own.topology, stateDir);
  requireHost(inForce.topology, host, mounted.topology);
  if (inForce.text !== readTextIfAny(mounted.topology))
    log(`${mounted.topology} differs from the running topology`);
  try {
    copySecrets(container, inForce.topology);
  } catch (error) {
    // A full volume must not prevent a restart. `followMounts` tries again, and logs the error.
    if (owner === null || (error as NodeJS.ErrnoException).code !== "ENOSPC") throw error;
  }
  // Only once, so that a full volume does not prevent a restart.
  if (owner === null) writeRegion(container, host);
  for (const warning of restrictContainer(inForce.topology, host, container)) log(warning);
  return inForce.topology;
}

async function serve(container: Container, topology: Topology, signal: AbortSignal): Promise<void> {
  const { host, stateDir, log } = container;
  const stopped = once(signal, "abort");
  // SIGINT skips the handover, or cuts it short.
  const interrupt = new AbortController();
  process.once("SIGINT", () => interrupt.abort());
  const { secrets } = filesIn(container.configDir);
  const dataDirs = membersIn(topology, host).map(({ dataDir }) => dataDir);
  restorePermissions([
    secrets,
    join(stateDir, "etcd"),
    ...dataDirs.flatMap((path) => [path, `${path}.holdfast`]),
  ]);
  await makeEtcdCertificate(secrets, topology, host);
  const own = hasManagedEtcd(secrets) ? localEtcdMember(topology, host) : null;
  const etcd = own && { ...container, topology, own };
  if (etcd) await Promise.race([bootstrapEtcd(etcd, signal), stopped]);
  signal.throwIfAborted();

  const ending = new AbortController();
  const tails = dataDirs.map((path) => printLog(`${path}.holdfast/postgresql.log`, log));
  const all = commandsOf(topology, host, container, isSidecar("edge"));
  const sidecars = all.filter(({ name }) => isSidecar(name));
  const processes = all.filter(({ name }) => !isSidecar(name));
  const supervised = Promise.all([
    supervise({ processes, dataDirs, runner: null, report: log }, ending.signal),
    serveSidecars(sidecars, container, ending.signal),
  ]);
  void followMounts(container, topology, signal);
  const withAgent = async (action: (handover: Handover) => Promise<void>) => {
    if (votersOf(topology).includes(host)) await throughAgent(container, action);
  };
  try {
    void withAgent((handover) => resume(handover, signal));
    await Promise.race([
      stopped,
      stayJoined({ ...container, topology }, own, signal).catch((error) => {
        if (!signal.aborted) throw error;
      }),
    ]);
    await withAgent((handover) => handOver(handover, container.handoverMs, interrupt.signal));
  } finally {
    ending.abort();
    await supervised;
    for (const tail of tails) tail.kill();
  }
}

/** Never rejects. */
async function throughAgent(
  container: Container,
  action: (handover: Handover) => Promise<void>,
): Promise<void> {
  try {
    await action(handoverOf(container, "own-agent"));
  } catch (error) {
    if ((error as Error).name !== "AbortError")
      container.log(`the handover has failed: ${(error as Error).message}`);
  }
}

function copySecrets({ from, configDir, host, log }: Container, topology: Topology): void {
  for (const note of syncSecrets(from, configDir, votersOf(topology).includes(host))) log(note);
}

/** Reconciles the mounted secrets and topology until the signal aborts. Never rejects. */
async function followMounts(container: Container, topology: Topology, signal: AbortSignal): Promise<void> {
  const { from, configDir, stateDir, log } = container;
  let retryAt = 0;
  for (; !signal.aborted; await sleep(mountsEveryMs)) {
    try {
      copySecrets(container, topology);
      const running = readStoredTopology(stateDir);
      if (running === null || process.env.HOLDFAST_APPLY_TOPOLOGY !== "true") continue;
      const text = pendingTopology(from, configDir, running.text, log);
      if (text === null || performance.now() < retryAt) continue;
      retryAt = performance.now() + applyEveryMs;
      await applyMounted(handoverOf(container, "own-agent"), configDir, text, signal);
    } catch (error) {
      if (!signal.aborted) log(`cannot apply the files in ${from}: ${(error as Error).message}`);
    }
  }
}

/** PostgreSQL keeps writing to its file, which the agent reads to explain failures. */
function printLog(file: string, log: Container["log"]) {
  const args = ["-F", "--lines=0", "--sleep-interval=0.5", `--pid=${process.pid}`, file];
  return spawn("tail", args, { stdio: ["ignore", "inherit", "ignore"] }).on("error", (error) =>
    log(`cannot print ${file}: ${error.message}`),
  );
}
