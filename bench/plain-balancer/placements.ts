/** Compares the placements of a site on read replicas, whose pages have 20 queries. One request in ten writes. */
import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import { percentile } from "../../src/core/model/primitives/percentile.ts";
import { createNotesTable, createUser, notesApp } from "./notes.ts";
import { site, startDistantSite } from "./site.ts";

const visitRequests = 10;
/** The work of a page, and its queries to a local database. */
const pageMs = site.workMs + 20;
/** The rate at each region that fills the primary's: it also gets the writes of the two others, each of which waits 70 ms for a standby. */
const capacityRps = (1000 * site.ports.length * site.workers) / (0.9 * pageMs + 0.3 * (pageMs + 70));

interface Options {
  readonly python: string;
  readonly loads: readonly number[];
  readonly seconds: number;
  readonly signal: AbortSignal;
}

/** The primary is in the first region. */
export async function compareReplicaPlacements(options: Options) {
  await using stack = new AsyncDisposableStack();
  const app = notesApp({
    queries: 20,
    workMs: site.workMs,
    gunicornFlags: [`--workers=${site.workers}`],
    services: { "follow-primary": { balance: { regions: "follow-primary" } } },
  });
  const { demo, regions } = await startDistantSite(app, options.python, stack, options.signal);
  await createNotesTable(demo.world);
  const edges = regions.map(({ edge }) => edge);
  const haproxies = regions.map(({ haproxy }) => haproxy);
  // Every worker opens its connections.
  await runUsers("cookie", edges, 0.8, { ...options, seconds: 5 });
  const rows = [];
  for (const load of options.loads) {
    const placements: Record<string, Awaited<ReturnType<typeof runUsers>>> = {};
    for (const name of ["cookie", "no-cookie", "haproxy", "follow-primary"])
      placements[name] = await runUsers(name, name === "haproxy" ? haproxies : edges, load, options);
    console.log(`${100 * load} % load`);
    console.table(placements);
    rows.push({ load, placements });
  }
  return rows;
}

/** Users arrive at a steady rate, and pause for half a second between pages. A write is followed at once by a read, as after a redirect. */
async function runUsers(
  service: string,
  origins: readonly string[],
  load: number,
  { seconds, signal }: Options,
) {
  const everyMs = (1000 * visitRequests) / (load * capacityRps * origins.length);
  const results: { kind: "near" | "distant" | "write"; ms: number; isFailed: boolean; isMissed: boolean }[] =
    [];
  const visits = Array.from({ length: (1000 * seconds) / everyMs }, async (_, index) => {
    await sleep(index * everyMs, undefined, { signal });
    const [send, key, region] = [createUser(service), randomUUID(), index % origins.length];
    const writeAt = Math.floor(index / origins.length) % (visitRequests - 1);
    let hasWritten = false;
    for (let step = 0; step < visitRequests; step++) {
      const since = performance.now();
      const response = await send(step === writeAt ? "POST" : "GET", origins[region] as string, key);
      const kind = step === writeAt ? "write" : region === 0 ? "near" : "distant";
      const isMissed = hasWritten && response?.isFound === false;
      results.push({
        kind,
        ms: Math.round(performance.now() - since),
        isFailed: response === null,
        isMissed,
      });
      if (step === writeAt) hasWritten = response !== null;
      else await sleep(500, undefined, { signal });
    }
  });
  await Promise.all(visits);
  const timeOf = (share: number, kind?: string) => {
    const times = results.flatMap((result) => (kind === undefined || result.kind === kind ? result.ms : []));
    return percentile(
      times.sort((a, b) => a - b),
      share,
    );
  };
  return {
    requests: results.length,
    failed: results.filter(({ isFailed }) => isFailed).length,
    missed: results.filter(({ isMissed }) => isMissed).length,
    p50Ms: timeOf(0.5),
    p90Ms: timeOf(0.9),
    nearGetP50Ms: timeOf(0.5, "near"),
    distantGetP50Ms: timeOf(0.5, "distant"),
    writeP50Ms: timeOf(0.5, "write"),
  };
}
