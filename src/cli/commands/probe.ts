/**
 * `holdfast probe`: check which of a topology's entry points clients can reach from this machine. It needs no
 * agent.
 */
import { setTimeout as pause } from "node:timers/promises";
import type { Command } from "commander";
import { HttpProber, type ProbeKind, probeListener, queryDnsServer } from "../../adapters/adapters.ts";
import { isLocal } from "../../core/config/decoding/units.ts";
import { type ListeningHost, reachableAddress } from "../../core/config/reachable-address.ts";
import { urlOf } from "../../core/model/address.ts";
import type { Address, Topology } from "../../core/model/topology.ts";
import { parseNetwork } from "../../core/model/traffic/network.ts";
import { emptyWindow, type Observation, observe, type Window } from "../../core/observe/window.ts";
import { measureDistances, nearRule } from "../distances.ts";
import { exit, exitWith, reportError } from "../exit.ts";
import { spanOption } from "../input/span.ts";
import {
  dnsServerAddresses,
  firstSuccessfulProbe,
  isPrivate,
  listenerAddresses,
  NetworkLocation,
  probeAddresses,
} from "../listener-addresses.ts";
import { type Paint, paintFor } from "../output/paint.ts";
import { runningTopology } from "../topology/effective-topology.ts";
import { defaultFile } from "../topology/topology-file.ts";

interface Options {
  readonly watch?: boolean;
  readonly every: number;
  readonly timeout: number;
  readonly near?: string;
  readonly json?: boolean;
}

type Sample = Awaited<ReturnType<typeof probeListener>>;

/** An entry point, and its probe. */
interface ProbeTarget {
  readonly region: string;
  readonly what: string;
  /** Clients outside the network of the topology cannot reach it, and are not meant to. */
  readonly isPrivate: boolean;
  readonly sample: () => Promise<Sample>;
}

type TargetState = Observation | "private";

interface Seen extends ProbeTarget {
  window: Window;
  last: Sample | null;
}

export function register(program: Command): void {
  program
    .command("probe")
    .description("test every entry point from this host: edges, SQL, DNS; no agent is needed")
    .argument("[file]", 'topology file, or "-" for standard input', defaultFile)
    .option(
      "--watch",
      "repeat until Ctrl-C, with a line for each change. An entry point is down after three failures in a row, and up again after five successes",
    )
    .addOption(spanOption("--every <span>", "with --watch: interval between probes", "2s"))
    .addOption(spanOption("--timeout <span>", "time limit for one response", "2s"))
    .option(
      "--near <network>",
      'measure how far each region is from here, and print the "near" rule of a DnsZone for this network',
    )
    .option("--json", "print JSON: one object, with --watch one per line")
    .action(run);
}

async function run(file: string, options: Options): Promise<void> {
  const loaded = runningTopology(file, options);
  if (options.near !== undefined) return showDistances(loaded.topology, options.near, options);
  const prober = new HttpProber();
  const location = new NetworkLocation();
  const endpoints: Seen[] = targetsOf(loaded.topology, prober, location, options.timeout).map((endpoint) => ({
    ...endpoint,
    window: emptyWindow,
    last: null,
  }));
  const paint = paintFor(process.stdout);
  const stop = new AbortController();
  process.once("SIGINT", () => stop.abort()).once("SIGTERM", () => stop.abort());
  const isHere = loaded.topology.regions.every(({ agent }) => agent === undefined || isLocal(agent.host));
  const silence = `no entry point responds: ${isHere ? "the whole topology is on this machine, and is not running" : "this host may be cut off, so the state of the regions is unknown"}`;
  let shown = "";
  do {
    await Promise.all(endpoints.map(sampleTarget));
    const isInside = await location.isInside();
    const stateOf = (seen: Seen): TargetState => {
      if (seen.isPrivate && !isInside && !seen.last?.ok) return "private";
      // Without --watch, there is only one sample.
      return options.watch ? seen.window.sight : seen.last?.ok ? "up" : "down";
    };
    const isCutOff =
      endpoints.length > 1 && endpoints.every((one) => ["down", "private"].includes(stateOf(one)));
    const observations = endpoints.map(stateOf).join();
    if (options.json) process.stdout.write(`${JSON.stringify(toJson(endpoints, stateOf, isCutOff))}\n`);
    else if (observations !== shown)
      process.stdout.write(`${render(endpoints, stateOf, isCutOff ? silence : "", paint)}\n`);
    shown = observations;
    exitWith(isCutOff ? exit.unreachable : observations.includes("down") ? exit.failed : exit.ok);
    if (options.watch) await pause(options.every, undefined, { signal: stop.signal }).catch(() => undefined);
  } while (options.watch && !stop.signal.aborted);
  await prober.close();
}

async function showDistances(topology: Topology, network: string, { timeout, json }: Options): Promise<void> {
  if (parseNetwork(network) === null)
    return reportError(
      `${network} is not a network; write it as 198.51.100.0/24 or 2001:db8::/32`,
      exit.invalid,
    );
  const distances = await measureDistances(topology, timeout);
  const silent = distances.filter(({ roundTripMs }) => roundTripMs === null).length;
  const lines = distances.map(
    ({ region, roundTripMs }) =>
      `${region.padEnd(14)} ${roundTripMs === null ? "no answer" : `${roundTripMs.toFixed(1)} ms`}`,
  );
  if (json) process.stdout.write(`${JSON.stringify({ network, distances })}\n`);
  else {
    const rule = silent < distances.length ? ["", nearRule(network, distances)] : [];
    process.stdout.write(`${[...lines, ...rule].join("\n")}\n`);
  }
  exitWith(silent === distances.length ? exit.unreachable : 0 < silent ? exit.failed : exit.ok);
}

async function sampleTarget(seen: Seen): Promise<void> {
  seen.last = await seen.sample();
  seen.window = observe(seen.window, seen.last.ok);
}

function targetsOf(
  topology: Topology,
  prober: HttpProber,
  location: NetworkLocation,
  timeoutMs: number,
): readonly ProbeTarget[] {
  const { edges, routers = [], dnsZones = [] } = topology;
  const endpoint = (
    host: ListeningHost,
    what: string,
    at: Address,
    sample: (at: Address) => Promise<Sample>,
    isForServices = false,
  ): ProbeTarget => ({
    region: host.region,
    what,
    isPrivate: isForServices && isPrivate((reachableAddress(topology, host, at) ?? at).host),
    sample: () => probeAddresses(listenerAddresses(topology, host, at), location.listen(sample)),
  });
  const listenerProbe = (how: ProbeKind) => (at: Address) => probeListener(at, how, timeoutMs);
  const ready = (at: Address) => prober.http(`${urlOf(at)}/.holdfast/readyz`, timeoutMs);
  const names = dnsZones.flatMap((zone) =>
    Object.keys(zone.names)
      .filter((label) => !label.includes("*"))
      .map((label) => (label === "@" ? zone.domain : `${label}.${zone.domain}`)),
  );
  // Without a domain only its clients know which names its certificates are for.
  const handshake = (at: Address) =>
    names.length === 0
      ? probeListener(at, "tcp", timeoutMs)
      : firstSuccessfulProbe(names.map((name) => probeListener(at, "tls", timeoutMs, name)));
  return [
    ...edges.flatMap((edge) => [
      ...(edge.http ? [endpoint(edge, `${edge.name} http`, edge.http, ready)] : []),
      ...(edge.tls ? [endpoint(edge, `${edge.name} https`, edge.tls.listen, handshake)] : []),
      ...Object.entries(edge.tcp).map(([store, at]) =>
        endpoint(edge, `${edge.name} ${store}`, at, listenerProbe("postgres"), true),
      ),
      ...dnsZones.flatMap(({ domain, servers }) => {
        const server = servers.find((each) => each.edge === edge.name);
        if (!server || !edge.dns) return [];
        const places = dnsServerAddresses(topology, edge, server, edge.dns.listen);
        const sample = () => probeAddresses(places, (at) => lookUp(domain, at));
        return [{ region: edge.region, what: `${edge.name} ${domain}`, isPrivate: false, sample }];
      }),
    ]),
    ...routers.map((router) => endpoint(router, `${router.name} http`, router.http, listenerProbe("tcp"))),
  ];
}

async function lookUp(name: string, server: Address): Promise<Sample> {
  const beganAt = performance.now();
  const response = await queryDnsServer({ server, name, type: "SOA" });
  const isRight = response.kind === "answer" && response.code === 0 && response.isAuthoritative;
  const problem = isRight ? "" : response.kind === "silent" ? response.because : `code ${response.code}`;
  return { ok: isRight, tookMs: performance.now() - beganAt, problem };
}

function toJson(endpoints: readonly Seen[], stateOf: (seen: Seen) => TargetState, isCutOff: boolean): object {
  return {
    at: new Date().toISOString(),
    isCutOff,
    entrances: endpoints.map((seen) => ({
      region: seen.region,
      what: seen.what,
      sight: stateOf(seen),
      tookMs: Math.round(seen.last?.tookMs ?? 0),
      problem: seen.last?.problem ?? "",
    })),
  };
}

function render(
  endpoints: readonly Seen[],
  stateOf: (seen: Seen) => TargetState,
  verdict: string,
  paint: Paint,
): string {
  const width = Math.max(...endpoints.map(({ what }) => what.length));
  const marks = {
    up: paint("green", "●"),
    suspected: paint("yellow", "●"),
    down: paint("red", "×"),
    private: paint("dim", "○"),
  };
  const lines = endpoints.map((seen) => {
    const { region, what, last } = seen;
    const observation = stateOf(seen);
    const text =
      observation === "private"
        ? "private: only its own network reaches it"
        : last?.ok
          ? `${Math.round(last.tookMs)} ms`
          : (last?.problem ?? "");
    return `${marks[observation]} ${region.padEnd(14)} ${what.padEnd(width)}  ${text}`;
  });
  return [...lines, ...(verdict ? ["", paint("yellow", verdict)] : [])].join("\n");
}
