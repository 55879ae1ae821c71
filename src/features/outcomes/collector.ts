/**
 * Collects the counters of every edge, without the control store. An agent reads its own edges, and asks each other agent for
 * theirs. If that agent does not respond, it reads the edges directly, and asks the remaining agents for them too.
 */
import { hostOf, hostsOf } from "../../core/model/hosts.ts";
import type { EdgeName, HostName } from "../../core/model/id.ts";
import type {
  CheckOutcome,
  EdgeReading,
  OutcomeReport,
  UnmeasuredEdge,
} from "../../core/model/review/outcomes.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { Edge, Topology } from "../../core/model/topology.ts";
import type { OutcomeSources } from "../../ports/outcomes.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { edgeReading, outcomeReport } from "./routes.ts";

export const readEveryMs: SpanMs = 2000;
const timeoutMs: SpanMs = 2000;
/** Several reads in a row have failed by then, and a restarted edge is back. */
const staleAfterMs: SpanMs = 8000;

interface Options {
  readonly topology: Topology;
  readonly host: HostName;
  readonly sources: OutcomeSources;
  readonly onReading: (edge: Edge, reading: EdgeReading) => void;
}

export function startCollector(
  { clock, every, signal }: Runtime,
  { topology, host: self, sources, onReading }: Options,
) {
  const startedAt = clock.now();
  const agents = new Set(hostsOf(topology).map(({ name }) => name));
  const latest = new Map<EdgeName, { readonly at: InstantMs; readonly reading: EdgeReading }>();
  const reports = new Map<HostName, { readonly at: InstantMs; readonly checks: readonly CheckOutcome[] }>();
  const unreachable = new Set<HostName>();
  /** A relayed reading from before an edge's restart must not look like another restart. */
  const previousBoots = new Map<EdgeName, string>();
  const isFresh = (at: InstantMs) => clock.now() - at < staleAfterMs;
  const current = (edge: EdgeName) => {
    const known = latest.get(edge);
    return known && isFresh(known.at) ? known.reading : undefined;
  };

  const accept = (reading: EdgeReading) => {
    const { edge: name } = reading;
    const edge = topology.edges.find((one) => one.name === name);
    const known = latest.get(name)?.reading;
    if (!edge || signal.aborted) return;
    if (known) {
      const isSameBoot = reading.boot === known.boot;
      if (isSameBoot ? reading.uptimeMs <= known.uptimeMs : reading.boot === previousBoots.get(name)) return;
      if (!isSameBoot) previousBoots.set(name, known.boot);
    }
    latest.set(name, { at: clock.now(), reading });
    onReading(edge, reading);
  };

  /** Unlike `clock.timeout`, this leaves no timer that wakes an idle agent after every read. */
  const withTimeout = async <T>(read: (signal: AbortSignal) => Promise<T>): Promise<T> => {
    const controller = new AbortController();
    const abort = () => controller.abort();
    const cancel = clock.after(timeoutMs, abort);
    signal.addEventListener("abort", abort);
    try {
      signal.throwIfAborted();
      return await read(controller.signal);
    } finally {
      cancel();
      signal.removeEventListener("abort", abort);
    }
  };

  const readEdge = async ({ name }: Edge) => {
    const body = await withTimeout((within) => sources.readEdge(name, within));
    accept(edgeReading.parse(body) as EdgeReading);
  };

  const readAgent = async (host: HostName, own: readonly Edge[]) => {
    const wanted = topology.edges.filter((edge) => own.includes(edge) || unreachable.has(hostOf(edge)));
    const names = wanted.map(({ name }) => name);
    const body = await withTimeout((within) => sources.readAgent(host, names, within));
    const report = outcomeReport.parse(body) as OutcomeReport;
    for (const reading of report.readings) accept(reading);
    reports.set(host, { at: clock.now(), checks: report.checks });
    unreachable.delete(host);
  };

  const hosts = new Set(topology.edges.map(hostOf));
  for (const host of new Set([...hosts, ...agents])) {
    const edges = topology.edges.filter((edge) => hostOf(edge) === host);
    every(`reading users' outcomes at ${host}`, readEveryMs, async () => {
      // An agent without edges is needed only as a relay.
      if (edges.length === 0 && ![...unreachable].some((other) => hosts.has(other))) return;
      const isPeer = host !== self && agents.has(host);
      if (isPeer) await readAgent(host, edges).catch(() => unreachable.add(host));
      if (!isPeer || unreachable.has(host)) await Promise.allSettled(edges.map(readEdge));
    });
  }

  const reasonOf = (edge: Edge): UnmeasuredEdge["reason"] => {
    if (isFresh(startedAt)) return "starting";
    return agents.has(hostOf(edge)) && !unreachable.has(hostOf(edge)) ? "unresponsive" : "unreachable";
  };

  return {
    report: (edges: readonly EdgeName[]): Omit<OutcomeReport, "checks"> => ({
      readings: [...new Set(edges)].flatMap((edge) => current(edge) ?? []),
      unsupported: [],
    }),
    remoteChecks: (): readonly CheckOutcome[] =>
      [...reports.values()].flatMap(({ at, checks }) => (isFresh(at) ? checks : [])),
    unmeasured: (): readonly UnmeasuredEdge[] =>
      [
        ...topology.edges.filter(({ name }) => !current(name)).map((edge) => [edge, reasonOf(edge)] as const),
        ...(topology.routers ?? []).map((router) => [router, "unsupported"] as const),
      ].map(([plane, reason]) => ({ edge: plane.name, region: plane.region, host: hostOf(plane), reason })),
  };
}
