/** Measures how soon clients get their throughput back after a lost region, a switchover and a crash, when disks read slowly. */
import { execFile } from "node:child_process";
import { loadavg } from "node:os";
import { dirname } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { until } from "../../src/adapters/postgres/until.ts";
import { runTool, tryTool } from "../../src/lab/net/tool.ts";
import { type FaultName, strike } from "../peers/faults.ts";
import { ask, untilAnswered, untilRow } from "../peers/peer-database.ts";
import type { RunningSystem, System, SystemRegion } from "../peers/system.ts";
import { throttleReads } from "../shared/throttle.ts";
import { loadAccounts, type Sample, startClients } from "./pgbench.ts";

export interface ThroughputOptions {
  readonly megabytes: number;
  readonly fillfactor: number;
  readonly readsPerSecond: number;
  readonly transactionsPerSecond: number;
  readonly signal: AbortSignal;
}

/** The share of the accounts that clients use. `shared_buffers` hold a fifth of the data. */
const hotShare = 0.3;
/** The throughput is back when a second reaches 90 % of the rate before the faults, and so do this many on average. */
const steadySeconds = 8;
const patienceMs = 600_000;

const report = (text: string) => console.error(`${process.uptime().toFixed(0).padStart(5)} s  ${text}`);
const mean = (samples: readonly Sample[]) =>
  samples.reduce((sum, { perSecond }) => sum + perSecond, 0) / samples.length;
const seconds = (ms: number) => Math.round(ms / 100) / 10;

export async function measureThroughput(system: System, options: ThroughputOptions) {
  const { megabytes, signal } = options;
  const fifth = `${Math.ceil(megabytes / 5)}MB`;
  const large = { diskMb: 4 * megabytes, settings: { shared_buffers: fifth, max_wal_size: fifth } };
  const running = await system.start({ large, reportProgress: report, signal });
  const throttle = (rate: number) => {
    for (const { dataDir } of running.regions) throttleReads(dirname(dataDir), rate);
  };
  try {
    throttle(0);
    const accounts = await prepareData(running, options);
    throttle(options.readsPerSecond);
    using clients = startClients(entryOf(running), accounts, options.transactionsPerSecond, running.folder);
    // Every system gets the time in which a standby could read the working set at 25 MB/s, and half a minute.
    await sleep(30_000 + 40 * hotShare * megabytes, undefined, { signal });
    const before = Math.round(mean(clients.samples.slice(-20)));
    const results = [];
    for (const fault of ["region-kill", "switchover", "primary-crash"] as const) {
      // A former primary's crash recovery is not measured, and would take ten minutes.
      throttle(0);
      await untilReplayed(running, signal);
      throttle(options.readsPerSecond);
      results.push({
        system: system.name,
        fault,
        before,
        ...(await measureFault(running, fault, clients.samples, before, signal)),
      });
      console.log(JSON.stringify(results.at(-1)));
    }
    return results;
  } finally {
    throttle(0);
    await running.close();
  }
}

/** Clients are in the last region, which is not the one that is lost. */
const entryOf = ({ regions }: RunningSystem) => regions.at(-1)?.writerUrl ?? "";

/** Leaves the working set in the primary's cache, and nothing in the caches of the standbys' hosts. Resolves with its accounts. */
async function prepareData(
  running: RunningSystem,
  { megabytes, fillfactor, signal }: ThroughputOptions,
): Promise<number> {
  // For its first three checks, a new HAProxy also routes to standbys.
  await sleep(10_000, undefined, { signal });
  const { region: primary } = await commit(running);
  const url = primary.writerUrl;
  const accounts = Math.round(hotShare * (await loadAccounts(url, megabytes, fillfactor, signal)));
  report(
    `loaded ${(await untilRow(url, "select pg_size_pretty(pg_database_size(current_database())) as size", signal)).size}`,
  );
  await untilReplayed(running, signal);
  for (const region of running.regions) if (region !== primary) dropCache(region);
  const step = Math.ceil(accounts / 20);
  for (let from = 0; from < accounts; from += step)
    await untilAnswered(
      url,
      `select sum(abalance) from pgbench_accounts where aid between ${from} and ${from + step}`,
      signal,
    );
  report("the standbys have replayed it, and their caches are empty");
  return accounts;
}

async function measureFault(
  system: RunningSystem,
  name: FaultName,
  samples: readonly Sample[],
  before: number,
  stopped: AbortSignal,
) {
  const signal = AbortSignal.any([stopped, AbortSignal.timeout(patienceMs)]);
  const { region, startedAt } = await commit(system);
  report(`${name} in ${region.name}`);
  const faultAt = performance.now();
  const struck = await strike({ name, system, region, spared: new Set(), atMostMs: patienceMs, signal });
  const commitAtNext = () =>
    commit(system).then(
      (next) => (next.startedAt === startedAt ? undefined : next),
      () => undefined,
    );
  const next = await until(commitAtNext, 200, signal);
  const writeAt = performance.now();
  const isFast = ({ perSecond }: Sample) => 0.9 * before <= perSecond;
  const isSteady = (sample: Sample, index: number) => {
    const window = samples.slice(index, index + steadySeconds);
    return (
      writeAt < sample.at && isFast(sample) && window.length === steadySeconds && 0.9 * before <= mean(window)
    );
  };
  const back = await until(() => samples.find(isSteady), 250, signal);
  const result = {
    primary: next.region.member,
    firstWriteSeconds: seconds(writeAt - faultAt),
    thenThroughputSeconds: seconds(back.at - writeAt),
    slowSeconds:
      Math.round((back.at - faultAt) / 1000) -
      samples.filter((one) => faultAt < one.at && one.at <= back.at && isFast(one)).length,
    firstRates: samples
      .flatMap(({ at, perSecond }) => (writeAt < at ? Math.round(perSecond) : []))
      .slice(0, steadySeconds),
    load: loadavg()[0],
  };
  // The host comes back as after a reboot.
  if (name === "region-kill") dropCache(region);
  await struck.end();
  return result;
}

/** Commits a WAL record. Resolves with the server that did. */
async function commit(system: RunningSystem) {
  const sql =
    "select member, pg_postmaster_start_time()::text as started, pg_logical_emit_message(true, 'bench', '') from holdfast.epoch";
  const [row] = await ask(entryOf(system), sql);
  const region = system.regions.find(({ member }) => member === row?.member);
  if (!region) throw new Error(`no region has the primary ${row?.member}`);
  return { region, startedAt: String(row?.started) };
}

/** Members admit the application only from their own hosts. */
async function untilReplayed(system: RunningSystem, stopped: AbortSignal): Promise<void> {
  const signal = AbortSignal.any([stopped, AbortSignal.timeout(patienceMs)]);
  const { position } = await untilRow(
    entryOf(system),
    "select pg_current_wal_lsn()::text as position",
    signal,
  );
  const sql = `select not pg_is_in_recovery() or pg_last_wal_replay_lsn() >= '${position}'`;
  for (const { name, directUrl } of system.regions) {
    const [command = "", ...prefix] = system.network.regions.find((site) => site.name === name)?.prefix ?? [];
    const hasReplayed = () =>
      promisify(execFile)(command, [...prefix, "psql", "-XAtc", sql, directUrl], { signal }).then(
        ({ stdout }) => stdout.trim() === "t" || undefined,
        () => undefined,
      );
    await until(hasReplayed, 1000, signal);
  }
  // The managers notice that a little later.
  await sleep(5000, undefined, { signal });
}

function dropCache({ dataDir }: SystemRegion): void {
  runTool("sync", ["-f", dataDir]);
  // A file may vanish meanwhile.
  tryTool("find", [
    dataDir,
    ..."-type f -size +1M -exec dd if={} iflag=nocache count=0 status=none ;".split(" "),
  ]);
}
