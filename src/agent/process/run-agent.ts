/** Assembles an agent for one topology: the adapter for each port, and the order in which all parts start and stop. */

import { join } from "node:path";
import {
  acceptsConnection,
  digest,
  type FileJournal,
  HttpProber,
  isSignedBy,
  makeId,
  openChannel,
  openDestination,
  openHostCommands,
  openOutcomeSources,
  openSingletons,
  openStore,
  PeersClient,
  recordSignerOf,
  resolveName,
  signerOf,
  systemClock,
  TcpPortProbe,
} from "../../adapters/adapters.ts";
import type { AgentState } from "../../core/machine/state.ts";
import { timing } from "../../core/machine/timing.ts";
import { HoldfastError, messageOf } from "../../core/model/error-code.ts";
import { hostOf, hostsOf, regionOfHost } from "../../core/model/hosts.ts";
import { version } from "../../core/model/version.ts";
import { edgesManagedBy } from "../../core/model/voters.ts";
import { createAlertLinks } from "../../features/alerts/links.ts";
import { createAlertPage } from "../../features/alerts/page.ts";
import type { Rollout } from "../../features/rollout/controller.ts";
import type { OrderTimes } from "../../features/traffic-orders/orders.ts";
import { watchCpuDemand } from "../../host/stalls.ts";
import { logResource } from "../../host/telemetry/log-resource.ts";
import { MetricsExporter } from "../../host/telemetry/metrics-exporter.ts";
import { SpanExporter } from "../../host/telemetry/span-exporter.ts";
import { deferStore } from "../../runtime/deferred-store.ts";
import { createRuntime } from "../../runtime/runtime.ts";
import { type Agent, startAgent } from "../agent.ts";
import { type Api, createApi } from "../api/api.ts";
import { createConsole } from "../api/console.ts";
import { Beacons } from "../checks/beacons.ts";
import { createHandlers } from "../handlers.ts";
import { delaysOf, persistDelays, readDelays } from "../history/stored-delays.ts";
import { createRecorder } from "../loop/journal.ts";
import type { AgentParts } from "../parts.ts";
import { awaitedByEdges, membersIn } from "../units.ts";
import { archiveTasks } from "./archive-task.ts";
import { startAuth } from "./auth.ts";
import { exitAsDuplicate } from "./clone-guard.ts";
import { openPlanes, prepareRouters } from "./data-planes.ts";
import { createHostCheck } from "./host-checks/host-checks.ts";
import { createHostKeys } from "./keys/issuer.ts";
import { livePasswords, withToken } from "./live-secrets.ts";
import { openerOf } from "./member-unit.ts";
import { openMembers } from "./open-members.ts";
import { openWalCopies } from "./open-wal-copies.ts";
import type { AgentSetup } from "./setup.ts";
import { openStoredFreshness } from "./stored-freshness.ts";
import { historyEveryMs, openStoredHistory } from "./stored-history.ts";
import { openRunMarks, storePlans } from "./stored-plans.ts";
import { openCountedTime } from "./stored-time.ts";

export interface RunAgentOptions extends AgentSetup {
  /** Commands that plans, hooks and singletons may run here. */
  readonly commandsFile: string;
  /** What the process keeps from one topology to the next. */
  readonly journal: FileJournal;
  readonly rollout: Rollout;
  readonly seenOrders: OrderTimes;
  /** The ID of the control store's last recovery, or an empty string. */
  readonly recovery: string;
  readonly droppedLogs: () => number;
  /** Returns the current agent's state. */
  readonly state: () => AgentState | null;
  /**
   * The previous topology's agent, which makes decisions until this one is ready. Null if the process has
   * just started.
   */
  readonly former: RunningAgent | null;
}

export interface RunningAgent {
  readonly agent: Agent;
  readonly api: Api;
  readonly store: AgentParts["store"];
  /**
   * Stops making decisions. The members keep running, and another agent must renew the lease before it
   * expires.
   */
  rest(): Promise<void>;
  /** Releases the user and audit log files. */
  closeAuthFiles(): Promise<void>;
  /** Whether the agent still holds all of its resources. */
  isWhole(): boolean;
  /** Closes everything but the members. */
  close(): Promise<void>;
}

/** A crash loses the delays measured in at most this interval. */
const delaysEveryMs = 60_000;

/** Rejects if it cannot start. The former agent goes on then, unless it had to release a member. */
export async function runAgent(options: RunAgentOptions): Promise<RunningAgent> {
  const { topology, region, log, secrets, trust, journal, rollout, former } = options;
  trust.follow(topology);
  let agent: Agent | null = null;
  const storeTimeoutMs = () =>
    agent?.state().timing.storeTimeoutMs ?? timing(topology.profile).storeTimeoutMs;
  const edges = edgesManagedBy(topology, region);
  const routers = (topology.routers ?? []).filter((router) => hostOf(router) === region);
  await prepareRouters(topology, routers, log);
  const gateEdge = edges.find((edge) => hostOf(edge) === region);
  const passwords = livePasswords(secrets);
  const release = async () => former?.rest();
  const wanted = membersIn(topology, region);
  const open = await openerOf({ ...options, gateEdge, passwords, release }, wanted);
  const openNow = () => openStore(topology, options.secretsDir, storeTimeoutMs, region, options.recovery);
  // Read-only service must survive a restart during the outage.
  const mayStartAlone = former === null && topology.dataStores.some((one) => one.readOnlyFallback);
  const store = mayStartAlone
    ? deferStore(openNow, systemClock, (error) => {
        log("alarm", `this agent is stopping: ${messageOf(error)}`);
        process.exit(1);
      })
    : await openNow();
  // Both write the same files.
  await former?.closeAuthFiles();
  const people = await startAuth(options, store);
  // Open the members last, since the former agent may have to stop for that while its lease runs down.
  const { members, openLate } = await openMembers(wanted, open, log).catch(async (error: unknown) => {
    await people.close();
    await store.close();
    throw error;
  });
  await openWalCopies({ ...options, passwords, release }, members);
  let leaving: Promise<void> | null = null;
  const boot = makeId();
  const beacons = new Beacons({
    region,
    boot,
    agents: Object.fromEntries(hostsOf(topology).map(({ name, agent }) => [name, agent])),
    tokens: () => secrets.tokens,
    clock: systemClock,
  });
  const spans = topology.tracing
    ? new SpanExporter({
        url: topology.tracing.collector,
        resource: { "service.name": "holdfast-agent", "service.version": version, "holdfast.region": region },
      })
    : null;
  const alertLinks = createAlertLinks(topology.name, () => secrets.tokens, trust.live);
  const channels = new Map((topology.notifiers ?? []).map(({ name, to }) => [name, openChannel(to)]));
  const commands = openHostCommands(options.commandsFile);
  const history = openStoredHistory(options.stateDir);
  const { toAgents } = trust;
  const sources = openOutcomeSources(
    withToken(secrets, {
      edges: topology.edges.map((edge) => ({
        name: edge.name,
        address: edge.admin,
        connector: trust.toEdge(edge),
      })),
      agents: hostsOf(topology).map(({ name, agent }) => ({ name, address: agent, connector: toAgents })),
    }),
  );
  const parts: AgentParts = {
    watchCpuDemand,
    ...(spans && { spans: (span) => spans.push(span) }),
    droppedLogs: options.droppedLogs,
    clock: systemClock,
    store,
    members,
    planes: openPlanes({ ...options, edges, routers }),
    peers: new PeersClient(
      withToken(secrets, {
        agents: Object.fromEntries(hostsOf(topology).map((one) => [one.name, one.agent])),
        connector: trust.toAgents,
      }),
    ),
    directHeartbeats: {
      send: (regions, heartbeat) => beacons.sendHeartbeat(regions, heartbeat),
      onReceived(receive) {
        beacons.onHeartbeat = receive;
      },
      acceptsConnection,
    },
    prober: new HttpProber({ region: regionOfHost(topology, region), trust: trust.live }),
    resolveName,
    openPortProbe: (port, address) => new TcpPortProbe(port, address),
    freshness: openStoredFreshness(options.stateDir, systemClock),
    countedTime: openCountedTime(options.stateDir, log),
    links: () => beacons.view(),
    hasScatteredLoss: () => beacons.hasScatteredLoss(),
    recentDropsFrom: (host) => beacons.recentDropsFrom(host),
    distances: () => beacons.distances(),
    silence: beacons.silence,
    outcomes: { sources, previous: former?.agent.outcomes.trackers, savedLedger: history.ledger },
    accessStatus: people.statusFields,
    people: people.record,
    kept: people.kept,
    channels,
    alertLinks,
    inForce: rollout.inForce,
    rollout,
    awaiting: () => awaitedByEdges({ topology, region, stateDir: options.stateDir }),
    plans: {
      keep: (view, pages) => storePlans(options.stateDir, view, pages),
      commands,
      seal: recordSignerOf(secrets),
      note: people.access.note,
      marks: openRunMarks(options.stateDir),
    },
    singletons: {
      commands,
      of: ({ dataDir }) =>
        openSingletons({
          commandsFile: options.commandsFile,
          directory: join(options.stateDir, "singletons"),
          dataDir,
        }),
    },
    journal,
    secrets,
    digest,
    sign: (table) => signerOf(secrets.signingKey)(table),
    isSigned: (signed) => isSignedBy(secrets.verifyingKeys, signed),
    certificates: trust,
    openDestination,
    checkHost: createHostCheck(options, options.commandsFile),
    runArchiveTask: archiveTasks(options),
    log,
  };
  const recorder = createRecorder(journal, digest);
  const address = hostsOf(topology).find((one) => one.name === region)?.agent;
  // Listens first: an agent whose address is taken must fail before it starts a PostgreSQL that no agent
  // would monitor.
  const running = (): Agent => {
    if (agent) return agent;
    throw new HoldfastError("HOLDFAST_REQUEST_UNAVAILABLE", `the agent of ${region} is still starting`);
  };
  const onceStarted = new Proxy({} as Agent, { get: (_, key: keyof Agent) => running()[key] });
  const handlers = createHandlers(onceStarted, parts);
  const alarmPage = createAlertPage({
    clock: systemClock,
    links: alertLinks,
    topology: topology.name,
    channels,
    notifying: () => running().notifying,
    view: () => running().view(),
    note: people.access.note,
  });
  const consoleFiles = createConsole();
  const api = createApi({
    clock: systemClock,
    handlers,
    token: () => secrets.tokens,
    access: people.access,
    guard: {
      actionsOf: (asked, body) => running().planning.guard.actionsOf(asked, body),
      checkGuardrails: (acts) => running().planning.guard.checkGuardrails(acts),
    },
    rollout: {
      view: rollout.view,
      change: (body, signal, owner) => running().planning.ordering.changeTopology(body, signal, owner),
    },
    keys: createHostKeys(topology, secrets),
    trust: { live: trust.live, topology: topology.name },
    logger: (text, details) => log("info", text, details),
    otherwise: async (request) => (await alarmPage(request)) ?? consoleFiles(request),
  });
  if (address && former === null) await api.listen(address);
  await former?.rest();
  if (address)
    beacons.start(address, (because) =>
      log("warning", "links between regions are not measured", { because }),
    );
  agent = startAgent({
    topology,
    region,
    boot,
    parts,
    seenOrders: options.seenOrders,
    seenBefore: former?.agent.recentHistory.memory() ?? null,
    savedHistory: former ? null : history.recent(),
    delays: delaysOf(former?.agent.state(), systemClock.now()) ?? readDelays(options.stateDir),
    onStart: recorder.start,
    record(event, commands, state) {
      recorder.step(event, commands, state);
      if (leaving === null) people.follow(state, event);
    },
    onOther(record) {
      people.onRecord(record);
      rollout.onRecord(record);
    },
    onBug: () => process.exit(70),
    onReplacedStore: () => process.exit(1),
    onDuplicateAgent: () => exitAsDuplicate({ ...options, topology: () => topology }),
  });
  const metrics = topology.metrics
    ? new MetricsExporter({
        url: topology.metrics.collector,
        everyMs: topology.metrics.everyMs,
        resource: logResource("agent", version, region, region),
        read: () => handlers.metrics(),
      })
    : null;
  const stopping = new AbortController();
  void openLate(agent.addMember, stopping.signal);
  // Without the file, a lease is longer than it need be after the next start.
  const keep = () =>
    persistDelays(options.stateDir, running().state(), systemClock.now()).catch(() => undefined);
  const runtime = createRuntime(parts, stopping.signal);
  runtime.every("saving the measured delays of this host", delaysEveryMs, keep);
  runtime.every("saving the history", historyEveryMs, () => history.save(running(), "due"), historyEveryMs);
  let resting: Promise<void> | null = null;
  const life: RunningAgent = {
    agent,
    api,
    store,
    rest() {
      stopping.abort();
      resting ??= running()
        .announceStop()
        .then(() => Promise.all([running().rest(), beacons.close()]))
        .then(() => undefined);
      return resting;
    },
    closeAuthFiles() {
      leaving ??= people.close();
      return leaving;
    },
    isWhole: () => resting === null && leaving === null,
    async close() {
      await life.rest();
      await runtime.idle();
      await keep();
      await history.save(running(), "all").catch(() => undefined);
      await running().close();
      await life.closeAuthFiles();
      await Promise.all([spans?.close(500), metrics?.close(500)]);
      await Promise.all([parts.peers.close(), parts.prober.close(), parts.planes.close(), sources.close()]);
      await store.close();
    },
  };
  return life;
}
