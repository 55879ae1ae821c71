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
  firstGood,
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
interface Entrance {
  readonly region: string;
  readonly what: string;
  /** Clients outside the network of the topology cannot reach it, and are not meant to. */
  readonly isPrivate: boolean;
  readonly look: () => Promise<Sample>;
}

type Told = Observation | "private";

interface Seen extends Entrance {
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
  const surroundings = new NetworkLocation();
  const entrances: Seen[] = entrancesOf(loaded.topology, prober, surroundings, options.timeout).map(
    (entrance) => ({ ...entrance, window: emptyWindow, last: null }),
  );
  const paint = paintFor(process.stdout);
  const stop = new AbortController();
  process.once("SIGINT", () => stop.abort()).once("SIGTERM", () => stop.abort());
  const isHere = loaded.topology.regions.every(({ agent }) => agent === undefined || isLocal(agent.host));
  const silence = `no entry point responds: ${isHere ? "the whole topology is on this machine, and is not running" : "this host may be cut off, so the state of the regions is unknown"}`;
  let shown = "";
  do {
    await Promise.all(entrances.map(lookAt));
    const isInside = await surroundings.isInside();
    const sightOf = (seen: Seen): Told => {
      if (seen.isPrivate && !isInside && !seen.last?.ok) return "private";
      // Without --watch, there is only one sample.
      return options.watch ? seen.window.sight : seen.last?.ok ? "up" : "down";
    };
    const isCutOff =
      entrances.length > 1 && entrances.every((one) => ["down", "private"].includes(sightOf(one)));
    const sights = entrances.map(sightOf).join();
    if (options.json) process.stdout.write(`${JSON.stringify(toldOf(entrances, sightOf, isCutOff))}\n`);
    else if (sights !== shown)
      process.stdout.write(`${render(entrances, sightOf, isCutOff ? silence : "", paint)}\n`);
    shown = sights;
    exitWith(isCutOff ? exit.unreachable : sights.includes("down") ? exit.failed : exit.ok);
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

async function lookAt(seen: Seen): Promise<void> {
  seen.last = await seen.look();
  seen.window = observe(seen.window, seen.last.ok);
}

function entrancesOf(
  topology: Topology,
  prober: HttpProber,
  surroundings: NetworkLocation,
  timeoutMs: number,
): readonly Entrance[] {
  const { edges, routers = [], dnsZones = [] } = topology;
  const entrance = (
    host: ListeningHost,
    what: string,
    at: Address,
    look: (at: Address) => Promise<Sample>,
    isForServices = false,
  ): Entrance => ({
    region: host.region,
    what,
    isPrivate: isForServices && isPrivate((reachableAddress(topology, host, at) ?? at).host),
    look: () => probeAddresses(listenerAddresses(topology, host, at), surroundings.listen(look)),
  });
  const knocking = (how: ProbeKind) => (at: Address) => probeListener(at, how, timeoutMs);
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
      : firstGood(names.map((name) => probeListener(at, "tls", timeoutMs, name)));
  return [
    ...edges.flatMap((edge) => [
      ...(edge.http ? [entrance(edge, `${edge.name} http`, edge.http, ready)] : []),
      ...(edge.tls ? [entrance(edge, `${edge.name} https`, edge.tls.listen, handshake)] : []),
      ...Object.entries(edge.tcp).map(([store, at]) =>
        entrance(edge, `${edge.name} ${store}`, at, knocking("postgres"), true),
      ),
      ...dnsZones.flatMap(({ domain, servers }) => {
        const server = servers.find((each) => each.edge === edge.name);
        if (!server || !edge.dns) return [];
        const places = dnsServerAddresses(topology, edge, server, edge.dns.listen);
        const look = () => probeAddresses(places, (at) => lookUp(domain, at));
        return [{ region: edge.region, what: `${edge.name} ${domain}`, isPrivate: false, look }];
      }),
    ]),
    ...routers.map((router) => entrance(router, `${router.name} http`, router.http, knocking("tcp"))),
  ];
}

async function lookUp(name: string, server: Address): Promise<Sample> {
  const beganAt = performance.now();
  const told = await queryDnsServer({ server, name, type: "SOA" });
  const isRight = told.kind === "answer" && told.code === 0 && told.isAuthoritative;
  const problem = isRight ? "" : told.kind === "silent" ? told.because : `code ${told.code}`;
  return { ok: isRight, tookMs: performance.now() - beganAt, problem };
}

function toldOf(entrances: readonly Seen[], sightOf: (seen: Seen) => Told, isCutOff: boolean): object {
  return {
    at: new Date().toISOString(),
    isCutOff,
    entrances: entrances.map((seen) => ({
      region: seen.region,
      what: seen.what,
      sight: sightOf(seen),
      tookMs: Math.round(seen.last?.tookMs ?? 0),
      problem: seen.last?.problem ?? "",
    })),
  };
}

function render(
  entrances: readonly Seen[],
  sightOf: (seen: Seen) => Told,
  verdict: string,
  paint: Paint,
): string {
  const width = Math.max(...entrances.map(({ what }) => what.length));
  const marks = {
    ...{ up: paint("green", "●"), suspected: paint("yellow", "●"), down: paint("red", "×") },
    private: paint("dim", "○"),
  };
  const lines = entrances.map((seen) => {
    const { region, what, last } = seen;
    const sight = sightOf(seen);
    const text =
      sight === "private"
        ? "private: only its own network reaches it"
        : last?.ok
          ? `${Math.round(last.tookMs)} ms`
          : (last?.problem ?? "");
    return `${marks[sight]} ${region.padEnd(14)} ${what.padEnd(width)}  ${text}`;
  });
  return [...lines, ...(verdict ? ["", paint("yellow", verdict)] : [])].join("\n");
}
