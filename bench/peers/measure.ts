/**
 * One run: starts a system and its clients, injects and removes one fault, and compares acknowledgements with
 * stored rows.
 */
import { randomUUID } from "node:crypto";
import { writeFileSync } from "node:fs";
import { loadavg } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { monotonicNow } from "../../src/host/monotonic.ts";
import { regionNameOf } from "../../src/lab/hosts.ts";
import { type Load, startLoad } from "../../src/lab/load/load.ts";
import { findLabs } from "../../src/lab/scenarios/labs.ts";
import { MachineWatch } from "../../src/lab/scenarios/machine-watch.ts";
import { median } from "../shared/median.ts";
import { busySite, normalAfterMs } from "./busy.ts";
import type { FaultName } from "./faults.ts";
import { lostHostsOf, strike } from "./faults.ts";
import { type Evidence, type Figures, figuresOf } from "./figures.ts";
import { ask, untilAnswered, untilRow } from "./peer-database.ts";
import type { RunningSystem, Surroundings, System, SystemRegion } from "./system.ts";
import { type Term, writesTable } from "./writer-record.ts";
import { startWriters, type Writers } from "./writers.ts";

/** Before the fault: long enough for a rate to be seen, and for the clients' start to be over. */
const baselineMs = 6000;
/** The pool's sessions log in during the first half of these steps. */
const rampSteps = 9;
const rampStepMs = 2500;
/** After a new primary's first acknowledgement: long enough to detect a second writer. */
const watchedMs = 8000;
/** A busy site is watched for this much longer. */
const backlogMs = 15_000;
/** After the fault: the time for a returning member that still acts as primary to reveal itself. */
const returnMs = 10_000;
/** The writers' timeouts, which are the same in every recorded run. */
const times = { connectTimeoutMs: 1000, statementTimeoutMs: 1500 } as const;
/** Local clients connect only to the member, and wait for a late acknowledgement. */
const insideStatementTimeoutMs = 5000;
const outsideEveryMs = 40;
const insideEveryMs = 60;
const insideClients = 3;

export interface RunRequest extends Surroundings {
  readonly system: System;
  readonly fault: FaultName;
  readonly round: number;
  readonly isBusy: boolean;
  readonly busyReadsPerSecond: number;
  /** The directory that keeps all responses and logs of a run as evidence; null: none. */
  readonly evidenceFolder: string | null;
}

export async function measure(request: RunRequest): Promise<Figures> {
  const running = await request.system.start({
    ...request,
    ...(request.isBusy && { maxConnections: busySite.maxConnections }),
  });
  try {
    try {
      return await measureRunning(request, running);
    } finally {
      if (request.evidenceFolder !== null) running.keepLogs(join(request.evidenceFolder, nameOf(request)));
    }
  } finally {
    await running.close();
  }
}

function nameOf({ system, fault, round }: RunRequest): string {
  return `${system.name}-${fault}-${round}`;
}

async function measureRunning(request: RunRequest, running: RunningSystem): Promise<Figures> {
  const { system, fault, round, isBusy, reportProgress, signal } = request;
  const run = `${fault}-${randomUUID().slice(0, 8)}`;
  const [entry] = running.regions;
  await untilAnswered(entry?.writerUrl ?? "", writesTable, signal);
  const before = await leader(running, signal);
  const region = regionOf(running, before);
  const commitMs = await commitLatency(running, region, signal);
  await using outside = startOutside(running, run);
  await using inside = startInside(running, run, region);
  await using load = startHttp(running, run);
  await using machine = await MachineWatch.start(running.folder);
  await untilWritten([outside, inside], signal);
  await using pool = isBusy ? startPool(running, region) : null;
  if (isBusy) await rampUp(load, request.busyReadsPerSecond, signal);
  await sleep(baselineMs, undefined, { signal });

  const [loadAverage = 0] = loadavg();
  const labsBeside = findLabs().length - 1;
  const struck = await strike({
    name: fault,
    system: running,
    region,
    spared: new Set([inside.pid]),
    atMostMs: system.patienceMs + watchedMs + (isBusy ? backlogMs : 0),
    signal,
  });
  reportProgress(`${fault} in ${region.name}`);
  let endedAt: number;
  try {
    await untilSettled(request, outside, before, struck.at);
    if (isBusy) await sleep(backlogMs, undefined, { signal });
    endedAt = monotonicNow();
  } finally {
    await struck.end();
  }
  await sleep(returnMs, undefined, { signal });
  const stalls = machine.longest;
  const [outsideRecord, insideRecord, http] = await Promise.all([outside.stop(), inside.stop(), load.stop()]);
  const lostPlaces = lostHostsOf({ name: fault, system: running, region }).map((host) => `near ${host}`);
  const busy = pool && {
    normalAfterMs: normalAfterMs(http.requests, struck.at, endedAt, lostPlaces),
    sessionErrors: Object.values((await pool.stop()).failures).reduce((sum, count) => sum + count, 0),
  };
  const evidence: Evidence = {
    system: system.name,
    fault,
    round,
    at: new Date().toISOString(),
    mayLose: system.rpoMs === null ? null : writesWithin(system.rpoMs, running.regions.length),
    loadAverage,
    labsBeside,
    stalls,
    before,
    faultAt: struck.at,
    endedAt,
    outside: outsideRecord,
    inside: insideRecord,
    http,
    stored: await readBack(running, run, signal),
  };
  if (request.evidenceFolder !== null)
    writeFileSync(
      join(request.evidenceFolder, `${nameOf(request)}.json`),
      JSON.stringify({ ...evidence, stored: [...(evidence.stored ?? [])] }),
    );
  return { ...figuresOf(evidence), commitMs, ...(busy && { busy }) };
}

/** Runs before the other clients start, because their load on the shared cores would dominate the result. */
async function commitLatency(
  { network, folder }: RunningSystem,
  region: SystemRegion,
  signal: AbortSignal,
): Promise<number> {
  const clients = [{ name: "application", urls: [region.writerUrl], everyMs: 10 }];
  await using writer = startWriters(
    { run: "latency", clients, ...times, recordFile: join(folder, "latency.json") },
    network.regions.find(({ name }) => name === region.name)?.prefix ?? [],
  );
  await untilWritten([writer], signal);
  await sleep(2000, undefined, { signal });
  const { acknowledgements } = await writer.stop();
  return median(acknowledgements.map(({ sentAt, doneAt }) => doneAt - sentAt));
}

/** One writer for each host, outside all regions, which prefers that host's entry point. */
function startOutside({ network, folder, regions }: RunningSystem, run: string): Writers {
  const urls = regions.map(({ writerUrl }) => writerUrl);
  const clients = regions.map(({ name }, index) => ({
    name: `near ${name}`,
    urls: [...urls.slice(index), ...urls.slice(0, index)],
    everyMs: outsideEveryMs,
  }));
  return startWriters(
    { run, clients, ...times, recordFile: join(folder, "outside.json") },
    network.clients.prefix,
  );
}

/** A writer next to the member that will fail, connected directly to it. */
function startInside({ network, folder }: RunningSystem, run: string, region: SystemRegion): Writers {
  const place = network.regions.find(({ name }) => name === region.name);
  const clients = Array.from({ length: insideClients }, (_, index) => ({
    name: `inside ${index}`,
    urls: [region.directUrl],
    everyMs: insideEveryMs,
  }));
  return startWriters(
    {
      run,
      clients,
      ...times,
      statementTimeoutMs: insideStatementTimeoutMs,
      recordFile: join(folder, "inside.json"),
    },
    place?.prefix ?? [],
  );
}

/** The pooled sessions of an application in a region that survives. They wait for as long as their entry point lets them. */
function startPool({ network, folder, regions }: RunningSystem, lost: SystemRegion): Writers {
  const { sessions, sessionEveryMs } = busySite;
  const home = regions.find((host) => regionNameOf(host) !== regionNameOf(lost));
  const clients = Array.from({ length: sessions }, (_, index) => ({
    name: `pooled ${index}`,
    urls: [home?.writerUrl ?? ""],
    everyMs: sessionEveryMs,
    startsAfterMs: (index * sessionEveryMs) / sessions,
  }));
  return startWriters(
    {
      run: "pool",
      clients,
      connectTimeoutMs: 30_000,
      statementTimeoutMs: 30_000,
      recordFile: join(folder, "pool.json"),
    },
    network.regions.find(({ name }) => name === home?.name)?.prefix ?? [],
  );
}

function startHttp({ network, folder, regions }: RunningSystem, run: string) {
  const edges = regions.map(({ httpUrl }) => httpUrl);
  return startLoad(
    {
      run,
      places: regions.map(({ name }, index) => ({
        name: `near ${name}`,
        edges: [...edges.slice(index), ...edges.slice(0, index)],
      })),
      ordersPerSecond: 20,
      readsPerSecond: 20,
      recordFile: join(folder, "http.json"),
    },
    { prefix: network.clients.prefix },
  );
}

/** Raises the rate in steps. At its full rate from the start, a cold service times out, and the retries keep it down. */
async function rampUp(load: Load, readsPerSecond: number, signal: AbortSignal): Promise<void> {
  const { ordersPerSecond } = busySite;
  for (let step = 1; step <= rampSteps; step++) {
    await sleep(rampStepMs, undefined, { signal });
    load.setRates({ ordersPerSecond, readsPerSecond: (readsPerSecond * step) / rampSteps });
  }
}

async function untilWritten(writers: readonly Writers[], signal: AbortSignal): Promise<void> {
  const until = monotonicNow() + 30_000;
  for (const one of writers)
    while (one.latest().acknowledged < 20) {
      if (until < monotonicNow())
        throw new Error(
          `20 writes were not acknowledged within 30 s: ${JSON.stringify(one.latest().failures)}`,
        );
      await sleep(50, undefined, { signal });
    }
}

/**
 * Resolves `watchedMs` after a new primary has acknowledged a write, or once that can no longer be expected.
 * A primary that crashed and restarted in place has settled when it has acknowledged writes for as long.
 */
async function untilSettled(
  { system, fault, signal }: RunRequest,
  outside: Writers,
  before: Term,
  faultAt: number,
): Promise<void> {
  const until = faultAt + system.patienceMs;
  const isSame = (term: Term) => term.member === before.member && term.epoch === before.epoch;
  for (;;) {
    await sleep(100, undefined, { signal });
    const now = monotonicNow();
    const { terms } = outside.latest();
    const next = terms.find((term) => !isSame(term) && term.firstAt > faultAt);
    if (next && next.firstAt + watchedMs <= now) return;
    const old = terms.find(isSame);
    const isBack = fault === "primary-crash" && !next && old !== undefined && faultAt + 2 * watchedMs <= now;
    if (isBack && now - old.lastAt < 500) return;
    if (until <= now && !next) return;
  }
}

async function leader({ regions }: RunningSystem, signal: AbortSignal): Promise<Term> {
  const { member, epoch } = await untilRow(
    regions[0]?.writerUrl ?? "",
    "SELECT member, epoch FROM holdfast.epoch ORDER BY epoch DESC LIMIT 1",
    signal,
  );
  return { member: String(member), epoch: Number(epoch) };
}

/** Converts an RPO in time to a number of writes. */
function writesWithin(spanMs: number, regions: number): number {
  return Math.ceil(spanMs * (regions / outsideEveryMs + insideClients / insideEveryMs));
}

function regionOf({ regions }: RunningSystem, { member }: Term): SystemRegion {
  const found = regions.find((region) => region.member === member);
  if (!found) throw new Error(`no region has ${member}`);
  return found;
}

/** The rows of the reachable primary with the highest epoch; null: no entry point reaches a primary. */
async function readBack(
  { regions }: RunningSystem,
  run: string,
  signal: AbortSignal,
): Promise<ReadonlySet<string> | null> {
  const until = monotonicNow() + 60_000;
  while (monotonicNow() < until) {
    const answers = await Promise.all(
      regions.map(({ writerUrl }) =>
        ask(
          writerUrl,
          `SELECT (SELECT max(epoch) FROM holdfast.epoch) AS epoch, array_agg(client || ' ' || number) AS rows
           FROM bench_writes WHERE run = '${run}' AND NOT pg_is_in_recovery()`,
        ).catch(() => []),
      ),
    );
    const best = answers.flat().toSorted((a, b) => Number(b.epoch) - Number(a.epoch))[0];
    if (best?.rows) return new Set(best.rows as string[]);
    await sleep(500, undefined, { signal });
  }
  return null;
}
