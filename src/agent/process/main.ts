/** The agent process: runs an agent for each successive topology, from startup to graceful shutdown. */

import { mkdirSync } from "node:fs";
import { availableParallelism } from "node:os";
import { dirname, join, resolve } from "node:path";
import { setFlagsFromString } from "node:v8";
import {
  adminSignerOf,
  createLogger,
  FileJournal,
  findRefusedSettings,
  openStore,
  requestsCertificates,
  SecretsDirectory,
  systemClock,
  trustDirectoryOf,
  useSandboxOf,
} from "../../adapters/adapters.ts";
import { withAdvice } from "../../core/model/diagnostic.ts";
import { HoldfastError, messageOf } from "../../core/model/error-code.ts";
import { clusterVersion } from "../../core/model/formats.ts";
import { hostsOf } from "../../core/model/hosts.ts";
import type { Topology } from "../../core/model/topology.ts";
import { version } from "../../core/model/version.ts";
import { startRollout } from "../../features/rollout/controller.ts";
import type { ActiveTopology } from "../../features/rollout/record.ts";
import { handOverPrimaries } from "../../features/shutdown/handover.ts";
import type { OrderTimes } from "../../features/traffic-orders/orders.ts";
import { startHangMonitor } from "../../host/hang-monitor.ts";
import { dnsCacheFile, installDnsCache } from "../../host/network/dns-cache.ts";
import { outrankBackends, raiseOwnPriority } from "../../host/priority.ts";
import { setProcessName } from "../../host/process-name.ts";
import { logResource } from "../../host/telemetry/log-resource.ts";
import { isWitness } from "../../host/witness-secrets.ts";
import type { Log } from "../../runtime/log.ts";
import { createRuntime } from "../../runtime/runtime.ts";
import { membersIn, reachedHosts, renewEdgeConfigs, walCopiesIn } from "../units.ts";
import { recordVolumes } from "../volumes.ts";
import { AllowList } from "./allow-list.ts";
import { awaitOtherAgentSilent, watchOwnAddress } from "./clone-guard.ts";
import { renewEtcdCertificates } from "./etcd-renewal.ts";
import { findUnmetRequirements, withLocalData } from "./host-checks/requirements.ts";
import { admissionOf } from "./join/admission.ts";
import { startJoinServer } from "./join/join-server.ts";
import { startKeyUpkeep } from "./keys/upkeep.ts";
import { LogExport } from "./logs/log-export.ts";
import { MemberCache } from "./member-cache.ts";
import { guardAgainstOldStore } from "./recovery/guard.ts";
import { keepSnapshots } from "./recovery/snapshots.ts";
import { type RunAgentOptions, type RunningAgent, runAgent } from "./run-agent.ts";
import { releaseMembers, unusableStoreReason } from "./store-change.ts";
import { compileInThread, storeAppliedTopology } from "./stored-topology.ts";
import { AgentTrust } from "./trust.ts";
import { refuseSkippedRelease } from "./upgrade-guard.ts";

export interface AgentProcessOptions
  extends Pick<
    RunAgentOptions,
    "region" | "stateDir" | "secretsDir" | "commandsFile" | "pgBin" | "pgUser" | "pgSettings"
  > {
  readonly inForce: ActiveTopology;
  /** The topology file of this host. */
  readonly file: string;
}

/** Runs until SIGTERM, SIGINT, or the end of the handover that SIGUSR2 starts, and then ends the process. Rejects if the agent cannot start. */
export async function runAgentProcess(options: AgentProcessOptions): Promise<void> {
  const { region, stateDir, file } = options;
  setProcessName("agent");
  raiseOwnPriority();
  outrankBackends();
  leaveParserUnoptimized();
  // The young generation has 2 MB: waking four threads costs more than collecting it.
  setFlagsFromString("--no-parallel-scavenge");
  // V8 otherwise lets this heap grow by 3 MB, and marks all of it every five seconds.
  setFlagsFromString("--heap-growing-percent=40");
  mkdirSync(stateDir, { recursive: true });
  const logExport: LogExport = new LogExport(region, stateDir, (level, text) => logger.log(level, text));
  logExport.follow(options.inForce.topology);
  logExport.resumeUnsent();
  process.once("exit", () => logExport.saveUnsent());
  // Node and the command line print these errors themselves.
  const exportFatal = (error: unknown) => logExport.push({ level: "fatal", text: messageOf(error) });
  process.on("uncaughtExceptionMonitor", exportFatal);
  const logger = createLogger({
    level: "info",
    pretty: Boolean(process.stderr.isTTY),
    resource: logResource("agent", version, region),
    copyTo: (line) => logExport.push(line),
  }).with({ agent: region });
  const log: Log = (level, text, fields = {}) =>
    logger.log(level === "alarm" ? "error" : level === "warning" ? "warn" : "info", text, fields);
  startHangMonitor({ name: "the agent", warn: (text) => log("warning", text) });
  let { inForce } = options;
  installDnsCache(join(stateDir, dnsCacheFile), reachedHosts(inForce.topology));
  useSandboxOf(dirname(resolve(file)));
  const allowList = new AllowList(options);
  const secrets = new SecretsDirectory(options.secretsDir);
  secrets.isWitness = () => isWitness(inForce.topology, region);
  const lackingPasswords = (topology: Topology) =>
    (secrets.hasPasswords && !requestsCertificates(trustDirectoryOf(secrets.directory))) ||
    membersIn(topology, region).length === 0
      ? []
      : [
          `${region} was a witness, and a member needs the passwords and keys: copy passwords.key, then postgres.json, roles.json, etcd-ca.key and trust/authority.key into ${secrets.directory} from a host with a database`,
        ];
  const requirements = (topology: Topology) =>
    withLocalData(topology, region, life.agent.view().requirements ?? {});
  const [unfit] = lackingPasswords(inForce.topology);
  if (unfit !== undefined) throw new HoldfastError("HOLDFAST_SECRET_INVALID", unfit);
  const guarded = { ...options, log, topology: () => inForce.topology };
  await watchOwnAddress(guarded);
  const recovery = await guardAgainstOldStore(guarded);
  await awaitOtherAgentSilent(guarded, recovery);
  await refuseSkippedRelease(guarded, (timeoutMs) =>
    openStore(inForce.topology, options.secretsDir, timeoutMs, region, recovery),
  );
  const trust = await AgentTrust.open(inForce.topology, region, secrets, log);
  const journal = new FileJournal({ path: join(stateDir, "journal.jsonl"), packed: true, gatherMs: 200 });
  const kept = new MemberCache();
  const seenOrders: OrderTimes = new Map();
  let life: RunningAgent;

  const stopping = new AbortController();
  const ports = {
    clock: systemClock,
    log,
    get store() {
      return life.store;
    },
  };
  const runtime = createRuntime(ports, stopping.signal);
  // On a runtime of its own, because the process does not wait for a hung disk when it stops.
  logExport.start(createRuntime(ports, stopping.signal));
  const rollout = startRollout(runtime, {
    region,
    state: () => life.agent.state(),
    inForce: () => inForce,
    compile: (text) => compileInThread(file, text),
    change,
    seal: adminSignerOf(secrets),
    keep: () => storeAppliedTopology(stateDir, file, inForce),
    whyNoStore: (next) => unusableStoreReason(inForce.topology, next, options.secretsDir),
    lacks: async (next) => {
      const forbidden = await allowList.refusals(next, inForce.topology);
      // This check loads no library and runs no command, so it is safe for forbidden settings too.
      const refused = await findRefusedSettings(next, region, {
        binDir: options.pgBin,
        runAs: options.pgUser,
        settings: options.pgSettings,
      });
      const host = {
        name: region,
        commandsFile: options.commandsFile,
        pgBin: options.pgBin,
        runsEtcd: false,
      };
      const unmet = await findUnmetRequirements(next, requirements(next), host);
      // A new `fullBackupEvery` would only turn weekly full backups into daily ones. One that is in force must not block other changes.
      const tooOld = unmet.filter(
        ({ requirement: { kind, name } }) =>
          kind === "incremental" &&
          !inForce.topology.dataStores.find((store) => store.name === name)?.archive?.fullBackupEveryMs,
      );
      return {
        refused: [...forbidden, ...refused, ...lackingPasswords(next), ...tooOld.map(withAdvice)],
        missing: unmet.filter((one) => !tooOld.includes(one)).map(withAdvice),
      };
    },
    submit: (id, body, signal) => life.agent.planning.ordering.submit(id, body, signal),
    healthProblems: () => life.agent.healthProblems,
    runningSteps: () => life.agent.planning.runs?.runningSteps() ?? "",
    settled: (before, now) => {
      allowList.retain(null);
      void releaseMembers(before, now, options.secretsDir, log, () => inForce.topology === now);
    },
  });
  const start = (next: ActiveTopology, former: RunningAgent | null) =>
    runAgent({
      ...options,
      topology: next.topology,
      log,
      secrets,
      trust,
      journal,
      kept,
      rollout,
      seenOrders,
      recovery,
      droppedLogs: () => logExport.dropped,
      state: () => (life as RunningAgent | undefined)?.agent.state() ?? null,
      former,
    });

  let edgesTopology = inForce.topology;
  function tellEdges(): void {
    try {
      renewEdgeConfigs({ topology: inForce.topology, region, stateDir }, edgesTopology);
      edgesTopology = inForce.topology;
    } catch (error) {
      log(
        "warning",
        "the edge of this host must be restarted before it listens on new addresses for SQL clients",
        {
          error: (error as Error).message,
        },
      );
    }
  }

  /** A full disk must not stop an agent. */
  function remember(): void {
    try {
      storeAppliedTopology(stateDir, file, inForce);
      recordVolumes(dirname(resolve(file)), stateDir, inForce.topology, region);
    } catch (error) {
      log("warning", "could not save the running topology, or its volumes, on this host", {
        error: (error as Error).message,
      });
    }
  }

  async function goOver(next: ActiveTopology): Promise<void> {
    const former = life;
    life = await start(next, former);
    inForce = next;
    logExport.follow(next.topology);
    listening.delegateTo(life.api);
    await former
      .close()
      .catch((error: Error) =>
        log("warning", "the previous agent instance did not shut down completely", { error: error.message }),
      );
    if (former.api !== listening) await former.api.close();
  }

  async function change(next: ActiveTopology): Promise<void> {
    const previous = inForce.topology;
    const forbidden = await allowList.refusals(next.topology, previous);
    if (forbidden.length > 0) throw new HoldfastError("HOLDFAST_PG_SETTING", forbidden.join("; "));
    const former = life;
    const beganAt = systemClock.now();
    former.agent.planning.runs?.pause(true);
    try {
      await goOver(next);
    } catch (error) {
      trust.follow(inForce.topology);
      if (former.isWhole()) former.agent.planning.runs?.pause(false);
      // The former agent has released a member or a file, so reopen it as it was. If that fails, the service
      // manager restarts the process.
      if (!former.isWhole())
        await goOver(inForce).catch((again: Error) => {
          log("alarm", `this agent is stopping: ${again.message}`);
          process.exit(1);
        });
      throw error;
    }
    allowList.retain(previous);
    remember();
    tellEdges();
    log("info", `this agent uses topology ${next.number} now`, {
      tookMs: Math.round(systemClock.now() - beganAt),
    });
    const copies = walCopiesIn(next.topology, region).map(({ walCopy }) => walCopy.name);
    await kept.closeExcept([...membersIn(next.topology, region).map(({ name }) => name), ...copies]);
  }

  // Installed before "agent-started" is printed: its reader may send SIGTERM at once.
  const askedToEnd = new Promise<void>((resolve) => {
    process.once("SIGTERM", resolve).once("SIGINT", resolve);
  });
  const hostShutdown = new Promise((resolve) => process.on("SIGUSR2", resolve));
  // Other servers reload their files on SIGHUP. Without this handler the agent would exit, and a clone in
  // progress would start over.
  process.on("SIGHUP", () =>
    log(
      "info",
      'the agent ignores SIGHUP: change the topology with "holdfast config apply"; secrets are reloaded automatically',
    ),
  );
  life = await start(inForce, null).catch((error: unknown) => {
    exportFatal(error);
    throw error;
  });
  // An unreadable file may be deployed to all hosts at once. Each host then starts with the topology that it
  // last ran.
  remember();
  tellEdges();
  const listening = life.api;
  const address = hostsOf(inForce.topology).find((one) => one.name === region)?.agent;
  process.stdout.write(
    `${JSON.stringify({ event: "agent-started", version, pid: process.pid, region, address })}\n`,
  );

  // A runtime of their own: the process does not wait for these loops when it stops.
  const background = createRuntime(ports, stopping.signal);
  startJoinServer(background, {
    ...options,
    log,
    get topology() {
      return inForce.topology;
    },
    admit: (guest) => admissionOf(guest, life.agent.state(), secrets, systemClock.now()),
    clusterVersion: () => clusterVersion(life.agent.state()),
    get topologyText() {
      return inForce.text;
    },
    requirements: () => requirements(inForce.topology),
    async needs(joining) {
      const load = await life.agent.demand.replicationLoadIn(joining);
      return load && { ...load, cores: availableParallelism() };
    },
  });
  background.every("renewing the certificates of etcd", 3_600_000, async () => {
    for (const file of await renewEtcdCertificates(options.secretsDir, Date.now()))
      log("info", `renewed ${file}`);
  });
  keepSnapshots(background, stateDir, () => life.agent.state());
  startKeyUpkeep(background, {
    host: region,
    secrets,
    trust: trust.live,
    topology: () => inForce.topology,
    haveAllJoined: () => hostsOf(inForce.topology).every(({ name }) => name in life.agent.state().agents),
  });
  trust.keep(() => life.agent.state(), background);
  const handedOver = hostShutdown.then(() =>
    handOverPrimaries(background, {
      state: () => life.agent.state(),
      submit: (id, body, signal) => life.agent.planning.ordering.submit(id, body, signal),
    }),
  );
  await Promise.race([askedToEnd, handedOver]);
  stopping.abort();
  await runtime.idle();
  await listening.close();
  await life.close();
  await journal.close();
  await kept.closeExcept([]);
  await Promise.all([logger.flush(500), logExport.flush(500)]);
  process.exit(0);
}

/**
 * The HTTP parser of undici is WebAssembly. To optimize it, V8 needs 22 MB for a moment, of which the process
 * keeps 6; an agent reads too few responses to gain by it. Call this only after the modules are loaded: with
 * other flags, Node compiles its own modules again.
 */
function leaveParserUnoptimized(): void {
  for (const flag of ["--no-wasm-tier-up", "--no-wasm-dynamic-tiering"]) setFlagsFromString(flag);
}
