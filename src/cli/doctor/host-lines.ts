/** Doctor's results for this host (disks, CPU, programs) and for the other regions' agents (links, clocks). */

import { dirname } from "node:path";
import { monitorEventLoopDelay } from "node:perf_hooks";
import { setTimeout as pause } from "node:timers/promises";
import {
  discover,
  hasSandbox,
  inspectHostFeatures,
  majorOf,
  nearestDirectory,
  probeAgent,
  timeFsync,
} from "../../adapters/adapters.ts";
import { peerFacingHosts, unreachableNames } from "../../agent/process/addresses.ts";
import {
  rateDrift,
  rateFsync,
  rateLoopDelay,
  rateOffset,
  ratePeer,
  type Verdict,
} from "../../core/config/analysis/ratings.ts";
import { urlOf } from "../../core/model/address.ts";
import type { Diagnostic } from "../../core/model/diagnostic.ts";
import { hostOf } from "../../core/model/hosts.ts";
import type { Host, HostLocation, Topology } from "../../core/model/topology.ts";
import type { LocalRegions } from "../local-regions.ts";
import { formatLatency, measurement, round, summarize } from "../output/measurement.ts";
import { noSandboxWarning } from "../setup/postgres-policy.ts";

/** An agent that takes longer is also too slow to extend a lease (LEASE-6). */
const agentTimeoutMs = 2000;

/** Reports host names that resolve to a loopback address, where other hosts cannot reach this host's processes. */
export async function nameLines(topology: Topology): Promise<readonly Diagnostic[]> {
  const hidden = await unreachableNames(peerFacingHosts(topology));
  return hidden.map(({ host, address }) =>
    measurement("host-name", "names: this host", `${host} resolves to ${address} here`, {
      fit: "warning",
      fits: "an address that other hosts reach",
      advice: `map ${host} to an address that other hosts reach in /etc/hosts, or write that address in holdfast.yaml`,
    }),
  );
}

/** Measures the round trip to an agent, and its clock offset before and after. */
export async function agentLines(
  { profile }: Topology,
  { name, agent }: Host,
  forMs: number,
): Promise<readonly Diagnostic[]> {
  const url = `${urlOf(agent)}/livez`;
  const [what, clocks] = [`agent: ${name}`, `clock: ${name}`];
  const first = await probeAgent(url, agentTimeoutMs);
  if (first.because !== "")
    return [
      measurement("agent-link", what, `no answer at ${agent.host}:${agent.port}: ${first.because}`, {
        fit: "warning",
        fits: "every agent can reach every other: otherwise they cannot extend leases while the control store is down (LEASE-6)",
        advice: "if its host has joined, start the agent, or check the link and the firewall",
      }),
    ];
  await pause(Math.max(0, forMs - 2400));
  const second = await probeAgent(url, agentTimeoutMs);
  const found = summarize([...first.ms, ...second.ms]);
  const lines = found
    ? [measurement("agent-link", what, found.text, ratePeer(profile, found.p99Ms), found.numbers)]
    : [];
  if (!first.clock || !second.clock) {
    const measured = "not measured: the agent's answers contain no time, or arrive too slowly";
    const fits = "an agent of this version that answers within a second";
    return [
      ...lines,
      measurement("clock", clocks, measured, { fit: "warning", fits, advice: "measure again" }),
    ];
  }
  const [a, b] = [first.clock, second.clock];
  const overMs = b.at - a.at;
  const ratio = (b.againstMonotonicMs - a.againstMonotonicMs) / overMs;
  const errorRatio = (a.errorMs + b.errorMs) / overMs;
  const percent = (share: number) => `${Number((share * 100).toPrecision(2))} %`;
  // A busy agent reports the start of a second slightly late, which the error bound does not include.
  const offset =
    Math.abs(b.offsetMs) + b.errorMs < 80
      ? "the same time, within 0.1 s"
      : `${b.offsetMs < 0 ? "behind" : "ahead"} by ${formatLatency(Math.abs(b.offsetMs))} ± ${formatLatency(b.errorMs)}`;
  const speed =
    errorRatio < Math.max(profile.maxClockDriftRatio, Math.abs(ratio))
      ? `its clock rate differs by ${percent(ratio)} ± ${percent(errorRatio)}, measured over`
      : "its clock rate could not be measured in";
  return [
    ...lines,
    measurement(
      "clock",
      clocks,
      `${offset}; ${speed} ${formatLatency(overMs)}`,
      worse(rateOffset(b.offsetMs, b.errorMs), rateDrift(profile, ratio, errorRatio)),
      {
        offsetMs: round(b.offsetMs),
        errorMs: round(b.errorMs),
        driftRatio: round(ratio),
        driftErrorRatio: round(errorRatio),
      },
    ),
  ];
}

/** Returns one result per directory. Members may share a parent before their own directories exist. */
export async function diskLines(
  { dataStores, edges, store }: Topology,
  regions: LocalRegions,
  id: string,
): Promise<readonly Diagnostic[]> {
  const here = (one: HostLocation) => regions?.has(hostOf(one)) ?? true;
  const paths: readonly (readonly [name: string, path: string])[] = [
    ...dataStores.flatMap(({ members }) =>
      members.filter(here).map((member) => [member.name, member.dataDir] as const),
    ),
    ...dataStores.flatMap(({ walCopy: copy }) =>
      copy && here(copy) ? [[copy.name, copy.folder] as const] : [],
    ),
    ...edges.filter(here).map((edge) => [edge.name, edge.stateDir] as const),
    ...(store.kind === "embedded" ? [["control store", dirname(store.path)] as const] : []),
  ];
  const users = new Map<string, string[]>();
  for (const [name, path] of paths) {
    const directory = nearestDirectory(path);
    if (directory !== null) users.set(directory, [...(users.get(directory) ?? []), name]);
  }
  const lines: Diagnostic[] = [];
  // In turn: parallel measurements would disturb each other.
  for (const [directory, names] of users) {
    const what = `disk: ${names.join(", ")}`;
    const { ms, because } = await timeFsync(directory, id, 500);
    const found = summarize(ms);
    if (!found || because)
      lines.push(
        measurement("disk-sync", what, `not measured in ${directory}: ${because}`, {
          fit: "warning",
          fits: "a directory that this user can write to",
          advice: "run doctor as the user that runs the agent",
        }),
      );
    else
      lines.push(
        measurement(
          "disk-sync",
          what,
          `fsync in ${directory}: ${found.text}`,
          rateFsync(found.p99Ms),
          found.numbers,
        ),
      );
  }
  return lines;
}

/** Samples the event loop until the returned function is called. The other measurements load it like an idle agent. */
export function watchLoop({ profile }: Topology): () => Diagnostic {
  const resolutionMs = 10;
  const histogram = monitorEventLoopDelay({ resolution: resolutionMs });
  histogram.enable();
  return () => {
    histogram.disable();
    const late = (ns: number) => Math.max(0, ns / 1e6 - resolutionMs);
    const [median, p99, max] = [
      late(histogram.percentile(50)),
      late(histogram.percentile(99)),
      late(histogram.max),
    ];
    return measurement(
      "event-loop",
      "host: event loop",
      `late by median ${formatLatency(median)}, p99 ${formatLatency(p99)}, at most ${formatLatency(max)}`,
      rateLoopDelay(profile, p99),
      { medianMs: round(median), p99Ms: round(p99), maxMs: round(max) },
    );
  };
}

export async function featureLines(
  topology: Topology,
  regions: LocalRegions,
): Promise<readonly Diagnostic[]> {
  const { isRoot, cgroup, watchdog } = inspectHostFeatures();
  const members = topology.dataStores
    .flatMap((store) => store.members)
    .filter((member) => regions?.has(hostOf(member)) ?? true);
  // Existing data needs its own major version; new data can use the newest.
  const majors = new Set(members.map(({ dataDir }) => majorOf(dataDir)));
  if (majors.size > 1) majors.delete(undefined);
  const lines: Diagnostic[] = [];
  if (members.length > 0 && !hasSandbox())
    lines.push(
      measurement("postgres-sandbox", "parts: sandbox", "not available", {
        fit: "warning",
        fits: "a Landlock sandbox for PostgreSQL",
        advice: `${noSandboxWarning}; on Ubuntu 22.04, install the HWE kernel`,
      }),
    );
  for (const major of majors) {
    const { found, searched, advice, unsupported } = await discover({ account: placeholderAccount, major });
    lines.push(
      measurement(
        "postgres-programs",
        majors.size === 1 ? "parts: PostgreSQL" : `parts: PostgreSQL ${major}`,
        found
          ? `${found.version} in ${found.binDir}${found.pgRewind ? ", with pg_rewind" : ", without pg_rewind"}`
          : [
              unsupported ? `unsupported version ${unsupported.join(" and ")}` : "none",
              ...searched.map(({ location, result }) => `${location}: ${result}`),
            ].join("; "),
        {
          fit: !found ? "problem" : found.origin === "embedded" || !found.pgRewind ? "warning" : "ok",
          fits: "PostgreSQL 15 to 19 from your distribution, with pg_rewind, and the same major version in all regions",
          advice: !found
            ? advice
            : found.origin === "embedded"
              ? "install your distribution's PostgreSQL: the npm package is only for rehearsals"
              : found.pgRewind
                ? ""
                : "install pg_rewind: without it a diverged member needs a full copy of the primary",
        },
        found ? { major: found.major } : {},
      ),
    );
  }
  lines.push(
    measurement(
      "privileges",
      "parts: rights",
      `${isRoot ? "root" : "not root"}; cgroups version 2: ${cgroup}`,
      {
        fit: "ok",
        fits: "agent and fencer run as the same user; they need neither root nor cgroups",
        advice: isRoot ? "run doctor as the user that runs agent and fencer" : "",
      },
    ),
  );
  lines.push(
    measurement("watchdog", "parts: watchdog", watchdog ?? "none", {
      fit: "ok",
      fits: "not needed: an installed fencer uses no watchdog device",
      advice: "",
    }),
  );
  return lines;
}

/** Placeholder account: doctor only looks for programs and starts none. */
const placeholderAccount = { name: "", uid: -1, gid: -1, switches: false };

function worse(a: Verdict, b: Verdict): Verdict {
  const order = { ok: 0, warning: 1, problem: 2 } as const;
  const worst = order[a.fit] < order[b.fit] ? b : a;
  return { ...worst, fits: a.fit === b.fit ? b.fits : worst.fits };
}
