/** Plays one scenario from end to end: clients outside and inside the regions, the faults, their end, and the verdict. */

import { randomUUID } from "node:crypto";
import { mkdirSync, readFileSync } from "node:fs";
import { loadavg } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { AgentClient, operatorConnector } from "../../adapters/adapters.ts";
import { placeLeaderAfterMs } from "../../core/machine/preparation/successor.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import { leaseOf, regionsByMember, runDrill } from "../drill.ts";
import { checkHistory, type HistoryVerdict } from "../history/history.ts";
import { type RunningWorkload, startWorkload } from "../history/workload-process.ts";
import { hostsWith, regionNameOf, runs } from "../hosts.ts";
import { dataStoreName } from "../layout.ts";
import { type Load, startLoad } from "../load/load.ts";
import type { LoadHistory } from "../load/record.ts";
import type { StoredOrders } from "../oracle/evidence.ts";
import { readOrders } from "../oracle/rows.ts";
import { withAvailability, withoutReadsOfLostOrders } from "./availability.ts";
import { withHostStartTime } from "./chaos.ts";
import { cutNames } from "./cut.ts";
import { etcdLeader, moveEtcdLeader } from "./etcd-leader.ts";
import { type InjectedFault, injectFault, regionOf } from "./inject-fault.ts";
import type { Lab } from "./lab.ts";
import { MachineWatch } from "./machine-watch.ts";
import { recoveredCommitsIn } from "./recovered-commits.ts";
import { clientsDirectory } from "./save-logs.ts";
import type { Scenario, ScenarioFault } from "./scenario.ts";
import { withStatusChecks } from "./status-verdict.ts";
import { watchStatus } from "./status-watch.ts";
import { type InjectedCut, judge, type Verdict } from "./verdict.ts";

export interface ScenarioOptions {
  readonly lab: Lab;
  readonly scenario: Scenario;
  readonly reportProgress: (text: string) => void;
  readonly signal: AbortSignal;
  /** Whether the faults were drawn, so that they may collide. */
  readonly isRandom?: boolean;
  /** Receives what the clients recorded, and the rows at the end. */
  readonly onOrders?: (histories: readonly LoadHistory[], stored: StoredOrders) => void;
  /** Starts a condition just before the faults. It is disposed of when they are over. */
  readonly accompany?: () => Promise<Disposable | AsyncDisposable>;
}

/**
 * Time before the fault, in which the rate becomes visible and twenty programs run all their usual code once. First runs take
 * many times as long: after the start they kept two cores busy for this time.
 */
const baselineMs = 8000;
/** Time after recovery, which shows that the state lasts. */
const afterMs = 3000;
/**
 * Load of the clients inside a region, as a share of that outside: enough to see within a tenth of a second when the region stops
 * acknowledging.
 */
const insideShare = 0.5;

/** Four clients with one statement every 75 ms: enough to compete for objects, and little compared with the load. */
const historyClients = 12;
const restingClients = 8;
const historyThinkMs = 150;
/** A login through a distant edge and gate takes ten round trips. Clients that gave up sooner would only keep PostgreSQL forking. */
const distantConnectTimeoutMs = 5000;
/** The clients normally stop on request. This limit is for a process that does not receive it. */
const historyForAtMostMs = 3_600_000;

interface Clients {
  readonly inside: string | null;
  readonly load: Load;
}

export async function executeScenario(options: ScenarioOptions): Promise<Verdict> {
  const { lab, scenario, reportProgress, signal } = options;
  const { observer, topology, world, network } = lab;
  const regionByMember = regionsByMember(topology);
  const parts = {
    world,
    network,
    primaryRegion: () => regionByMember[leaseOf(observer).holder] ?? "",
    hasOtherFaults: options.isRandom === true && scenario.faults.length > 1,
  };
  const leaders = async () => {
    const { holder, epoch } = leaseOf(observer);
    return `the primary is ${holder}, epoch ${epoch}; the leader of etcd is in ${await etcdLeader(world.layout)}`;
  };

  await placeEtcdLeader(options, parts);
  const primaryBefore = parts.primaryRegion();
  await using machine = await MachineWatch.start(world.layout.root);
  await using status = watchStatus(lab);
  const clients = startClients(options);
  const workload = scenario.topology.replication === "synchronous" ? startHistory(options) : null;
  try {
    const { injected, redundantAt, finished, histories, primary, epoch } = await runDrill({
      world,
      observer,
      topology,
      reportProgress,
      signal,
      baselineMs,
      afterMs,
      loads: clients.map(({ load }) => load),
      async inject() {
        await using _condition = await options.accompany?.();
        reportProgress(await leaders());
        const asking = new AbortController();
        const { statusSays } = scenario.expect;
        const said = statusSays === null ? null : askStatus(lab, new RegExp(statusSays, "i"), asking.signal);
        const [loadAverage = 0] = loadavg();
        const faults = await injectAllFaults(scenario.faults, parts, options).finally(() => asking.abort());
        const healedAt = monotonicNow();
        reportProgress(`the faults are over: ${await leaders()}; waiting until every standby streams`);
        await untilRequestsFinished(options);
        return { faults, healedAt, loadAverage, said };
      },
      redundantWithinMs: scenario.expect.wholeWithin + 60_000,
      onNotRedundant: ({ message }) => reportProgress(message),
      async finish() {
        const stalls = machine.longest;
        workload?.stop();
        return { stalls, written: await workload?.result };
      },
    });
    const [{ faults, healedAt, loadAverage, said }, { stalls, written }] = [injected, finished];
    const groups = histories.map((history, at) => ({ inside: clients[at]?.inside ?? null, history }));
    const failover = epoch.before < epoch.after ? `${dataStoreName}-${epoch.before + 1}` : undefined;
    const stored = await readOrders(world.databaseUrl(primary.ports.gate, primary.host));
    options.onOrders?.(histories, stored);
    const faultAt = Math.min(...faults.map(({ at }) => at));
    const judged = judge({
      scenario: options.isRandom ? withHostStartTime(scenario, healedAt - faultAt) : scenario,
      faultAt,
      cuts: cutsOf(options, faults),
      healedAt,
      epoch,
      loadAverage,
      stalls,
      groups,
      stored,
      recoveredCommits: hostsWith("edge", world.layout.regions).flatMap(({ name }) =>
        recoveredCommitsIn(readFileSync(world.one(name, "edge").spec.logFile, "utf8"), name),
      ),
      regionOf: regionByMember,
      wholeAt: redundantAt,
      statusSaid: await said,
      ...(scenario.expect.logSays !== undefined && { logs: logsOf(lab) }),
      asked: faults.flatMap(({ asked }) => asked ?? []),
      history: written ? withProblems(checkHistory(written.history), written.problems) : null,
    });
    const verdict = withStatusChecks(judged, await status.evidence(groups, failover));
    if (!options.isRandom) return verdict;
    const struck = faults.flatMap(({ host }) => host ?? []);
    const requests = withoutReadsOfLostOrders(histories[0] ?? { requests: [] }, stored);
    const hosts = world.layout.regions;
    return withAvailability(verdict, { scenario, hosts, primary: primaryBefore, struck, requests });
  } finally {
    workload?.stop();
    await workload?.result.catch(() => {});
  }
}

/** A planned operation can outlast its command, and would then change the primary while the rows are read. */
function untilRequestsFinished({ lab, scenario, signal }: ScenarioOptions): Promise<void> {
  return lab.observer.until(
    "the planned operations to finish",
    scenario.expect.wholeWithin,
    ({ requests }) => [...requests.values()].every(({ status }) => !["pending", "running"].includes(status)),
    signal,
  );
}

/** `injected` has the order of the scenario's faults. */
function cutsOf({ lab, scenario }: ScenarioOptions, injected: readonly InjectedFault[]): InjectedCut[] {
  return injected.flatMap(({ at, host, peer }, index) => {
    const planned = scenario.faults[index];
    if (!planned || !cutNames.some((name) => name === planned.fault)) return [];
    const places = lab.world.layout.regions
      .filter(({ name }) => name === host || name === peer)
      .map((one) => [one.name, regionNameOf(one), `http://${one.host}:${one.ports.edge}`]);
    return { endsAt: at + planned.for, places };
  });
}

function logsOf({ world }: Lab): string {
  return world.layout.regions
    .map(({ name }) => readFileSync(world.one(name, "agent").spec.logFile, "utf8"))
    .join("");
}

type Parts = Parameters<typeof injectFault>[0];

async function placeEtcdLeader(
  { scenario, lab, reportProgress }: ScenarioOptions,
  parts: Parts,
): Promise<void> {
  if (scenario.etcdLeader === null) return;
  // An agent places the leader once when the system is healthy, and would undo an earlier move.
  await sleep(placeLeaderAfterMs + 3000);
  const to = await regionOf(parts, scenario.etcdLeader);
  if ((await etcdLeader(lab.world.layout)) === to) return;
  await moveEtcdLeader(lab.world.layout, to);
  reportProgress(`the leadership of etcd was moved to ${to}`);
}

/** Starts clients in a separate network, which know all edges, and some beside each service instance, which know only its edge. */
function startClients({ lab, scenario }: ScenarioOptions): Clients[] {
  const { network, world } = lab;
  const id = randomUUID().slice(0, 8);
  const hosts = hostsWith("edge", world.layout.regions);
  const edges = hosts.map(({ name, host, ports }) => ({
    name,
    url: `http://${host}:${ports.edge}`,
  }));
  const folder = clientsDirectory(world.layout);
  mkdirSync(folder, { recursive: true });
  const recordFile = (run: string) => join(folder, `${run}.json`);
  const outside = `${id}-outside`;
  const all: Clients[] = [
    {
      inside: null,
      load: startLoad(
        {
          run: outside,
          places: edges.map((own) => ({
            name: `near ${own.name}`,
            edges: [own.url, ...edges.filter((edge) => edge !== own).map(({ url }) => url)],
          })),
          ...scenario.load,
          recordFile: recordFile(outside),
        },
        { prefix: network.clients.prefix },
      ),
    },
  ];
  for (const [index, host] of hosts.entries()) {
    const edge = edges[index];
    if (!edge || !runs(host, "service")) continue;
    const { name, prefix } = host;
    const run = `${id}-${name}`;
    const request = {
      run,
      places: [{ name: `inside ${name}`, edges: [edge.url] }],
      ...scenario.load,
      ordersPerSecond: scenario.load.ordersPerSecond * insideShare,
      readsPerSecond: 0,
      // Not idempotent, so that the client waits for each sent order to the end and sees a late
      // acknowledgement.
      unsafeShare: 0.5,
      deadlineMs: 10_000,
      recordFile: recordFile(run),
    };
    all.push({ inside: name, load: startLoad(request, { prefix }) });
  }
  return all;
}

/** Starts sessions through the edges' TCP listeners, which use registers, lists and a bank. Their history is checked for consistency. */
function startHistory({ lab: { world, network }, scenario }: ScenarioOptions): RunningWorkload {
  const run = randomUUID().slice(0, 8);
  return startWorkload(
    {
      run,
      places: hostsWith("edge", world.layout.regions).map(({ host, ports }) =>
        world.databaseUrl(ports.edgeTcp, host),
      ),
      clients: historyClients,
      resting: restingClients,
      thinkMs: historyThinkMs,
      ...(scenario.links.delay > 0 && { connectTimeoutMs: distantConnectTimeoutMs }),
      forMs: historyForAtMostMs,
      historyFile: join(clientsDirectory(world.layout), `history-${run}.jsonl`),
    },
    network.clients.prefix,
  );
}

function withProblems(verdict: HistoryVerdict, problems: readonly string[]): HistoryVerdict {
  return { ...verdict, problems: [...verdict.problems, ...problems] };
}

type Telling = Pick<ScenarioOptions, "reportProgress" | "signal">;

/** Resolves when all faults are over. If one fails, ends the others at once, and rejects after they have ended. */
export async function injectAllFaults(
  faults: readonly ScenarioFault[],
  parts: Parts,
  { reportProgress, signal }: Telling,
): Promise<readonly InjectedFault[]> {
  const failing = new AbortController();
  const telling = { reportProgress, signal: AbortSignal.any([signal, failing.signal]) };
  const all = faults.map((fault) => breakFor(telling, parts, fault));
  try {
    return await Promise.all(all);
  } catch (error) {
    failing.abort();
    // Otherwise they could still act while the lab ends, or in the next lab.
    await Promise.allSettled(all);
    throw error;
  }
}

/** Injects a fault and waits for its end. Undoes it if it does not end by itself. */
async function breakFor(
  { reportProgress, signal }: Telling,
  parts: Parts,
  fault: ScenarioFault,
): Promise<InjectedFault> {
  await sleep(fault.after, undefined, { signal });
  const broken = await injectFault(parts, fault);
  reportProgress(`${fault.fault}: ${broken.text}, for ${fault.for / 1000} s`);
  try {
    await sleep(Math.max(0, broken.at + fault.for - monotonicNow()), undefined, { signal });
  } finally {
    await broken.end(signal.aborted ? AbortSignal.timeout(10_000) : signal);
  }
  return broken;
}

/** The first status of an agent that matches `pattern`, or the last one seen if none does. */
async function askStatus(lab: Lab, pattern: RegExp, until: AbortSignal): Promise<string> {
  const tokenFile = join(lab.world.layout.secretsDir, "token");
  const token = readFileSync(tokenFile, "utf8").trim();
  const connector = operatorConnector([tokenFile]);
  let last = "";
  while (!until.aborted) {
    for (const { host, ports } of lab.world.layout.regions) {
      const way = { address: { host, port: ports.agent }, token, timeoutMs: 2000, connector };
      last = await AgentClient.ask(way, (client) => client.status()).then(JSON.stringify, () => last);
      if (pattern.test(last)) return last;
    }
    await sleep(1000, undefined, { signal: until }).catch(() => undefined);
  }
  return last;
}
