/** The end of `holdfast join`: waits until this host does its part, and reports what it waits for. */
import { setTimeout as sleep } from "node:timers/promises";
import { probeListener } from "../../adapters/adapters.ts";
import { hostNamed, hostOf, hostsOf } from "../../core/model/hosts.ts";
import { livenessOf } from "../../core/model/liveness.ts";
import { hostViews, memberAndWalCopyViews, type StatusView } from "../../core/model/status.ts";
import type { Topology } from "../../core/model/topology.ts";
import { exit, reportError } from "../exit.ts";
import { statusAt } from "../fetch-status.ts";
import { absentAgents, isProtected } from "./follow.ts";
import { filesIn, type HostDirectories } from "./host.ts";
import { describeLastLogError } from "./last-log-error.ts";
import { printStep } from "./print-step.ts";

type View = Pick<StatusView, "dataStores" | "regions" | "servedBy">;

export interface AwaitedJoin {
  readonly kind: "agent" | "edge" | "other-agents" | "standby" | "failing-standby" | "takeover";
  readonly text: string;
}

/** A clone may take hours, so this time starts again whenever it advances. */
const stalledAfterMs = 300_000;
/** A clone that keeps failing and starting again does not advance. */
const failuresMax = 3;
const pollMs = 300;
const reportEveryMs = { changed: 2000, unchanged: 15_000 };

export async function followJoin(
  topology: Topology,
  own: string,
  directories: HostDirectories,
): Promise<void> {
  const agent = hostNamed(topology, own)?.agent;
  if (agent === undefined) return;
  const cloneReports = new Set<string>();
  let deadline = performance.now() + stalledAfterMs;
  let failures = 0;
  let previous = "";
  let reported = { text: "", at: performance.now() };
  for (;;) {
    // Other agents may still show the last report of a host that this one replaces.
    const view = await statusAt(agent, filesIn(directories.configDir).token, 5000);
    const down = view ? await hostsDown(topology, view) : [];
    const awaited = awaitedBy(own, view, down);
    if (awaited === null) return reportJoined(view as View, down);
    const [{ kind, text }, now] = [awaited, performance.now()];
    if (kind === "failing-standby" && previous !== kind) failures++;
    previous = kind;
    if (kind === "standby" && failures < failuresMax && !cloneReports.has(text))
      deadline = now + stalledAfterMs;
    cloneReports.add(text);
    if (deadline < now)
      return reportError(
        `this host has joined, but is not ready: ${text}. See "holdfast status". On this host: ${describeLastLogError(directories)}`,
        exit.unknown,
      );
    if (reported.at + reportEveryMs[text === reported.text ? "unchanged" : "changed"] < now) {
      printStep("waiting", text);
      reported = { text, at: now };
    }
    await sleep(pollMs);
  }
}

/** Returns null if nothing is awaited, or only the hosts that are `down`, which need an operator. */
export function awaitedBy(own: string, view: View | null, down: readonly string[]): AwaitedJoin | null {
  if (view === null) return { kind: "agent", text: "the agent of this host does not respond yet" };
  const absent = absentAgents(view);
  if (absent.includes(own))
    return { kind: "agent", text: "the agent of this host has not reached the control store yet" };
  const starting = absent.filter((name) => !down.includes(name));
  if (starting.length > 0)
    return {
      kind: "other-agents",
      text: `the agent of ${starting.join(" and ")} runs, but has not reported yet`,
    };
  const [edge] = hostViews(view).find(({ name }) => name === own)?.silentPlanes ?? [];
  if (edge !== undefined) return { kind: "edge", text: `${edge} does not respond yet` };
  const standby = view.dataStores
    .filter(({ primary }) => primary !== null)
    .flatMap(memberAndWalCopyViews)
    .find((one) => hostOf(one) === own && one.role !== "primary" && !one.streaming);
  if (standby) {
    const { name, because, isFailing } = standby;
    return {
      kind: isFailing ? "failing-standby" : "standby",
      text: `${name} does not stream yet${because?.trim() ? `: ${because}` : ""}`,
    };
  }
  return isProtected(view) || down.length > 0 ? null : { kind: "takeover", text: view.servedBy };
}

/** A missing heartbeat is not enough: it may only be late, as while etcd adds a member. */
export async function hostsDown(topology: Topology, view: View): Promise<readonly string[]> {
  const absent = hostsOf(topology).filter(({ name }) => absentAgents(view).includes(name));
  const probes = await Promise.all(absent.map(({ agent }) => probeListener(agent, "tcp", 2000)));
  return absent.filter((_, index) => !probes[index]?.ok).map(({ name }) => name);
}

function reportJoined(view: View, down: readonly string[]): void {
  for (const host of hostViews(view).filter(({ name }) => down.includes(name)))
    printStep(
      "next",
      livenessOf(host) === "new" || host.isExcluded
        ? `${host.name} must join too: on that host, run ${host.isExcluded ? '"holdfast join"' : 'the "holdfast join" command that was printed for it'}`
        : `${host.name} has joined, but its agent is down: start it`,
    );
  if (view.dataStores.every(({ primary }) => primary !== null)) process.stdout.write(`\n${view.servedBy}\n`);
}
