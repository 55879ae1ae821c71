/** Doctor's results for the control store: endpoints, commits, elections, and the lease profile that fits. */

import { existsSync } from "node:fs";
import { setTimeout as pause } from "node:timers/promises";
import {
  type EtcdStatus,
  openStore,
  queryEtcdEndpoints,
  timeCommits,
  timeReads,
} from "../../adapters/adapters.ts";
import {
  attemptMs,
  rateCommit,
  rateElection,
  rateElections,
  shortestFitting,
} from "../../core/config/analysis/ratings.ts";
import type { Diagnostic } from "../../core/model/diagnostic.ts";
import { describeSize } from "../../core/model/primitives/describe.ts";
import type { ControlStore, Topology } from "../../core/model/topology.ts";
import { majorityOf } from "../../core/model/voters.ts";
import { formatLatency, measurement, round, summarize } from "../output/measurement.ts";

export interface StoreCheckOptions {
  readonly topology: Topology;
  readonly secretsDir: string;
  readonly id: string;
  readonly forMs: number;
  /** The members' --election-timeout, which etcd does not report. */
  readonly electionMs: number;
}

/** Longer than any profile waits, so that a slow response is still measured. */
const timeoutMs = 4000;
const everyMs = 50;
/** Size at which etcd refuses writes by default (--quota-backend-bytes). */
const quotaBytes = 2 * 1024 ** 3;

export async function storeLines(options: StoreCheckOptions): Promise<readonly Diagnostic[]> {
  const { store } = options.topology;
  if (store.kind === "embedded" && !existsSync(store.path))
    return [
      measurement("store-missing", "control store", `${store.path} does not exist yet`, {
        fit: "warning",
        fits: "the first agent creates it",
        advice: "run doctor on the agents' host after the first agent has started",
      }),
    ];
  const [commits, ...rest] = await Promise.all([
    commitLines(options),
    ...(store.kind === "etcd"
      ? [...store.endpoints.map((one) => endpointLine(options, one)), membersLines(options, store)]
      : []),
  ]);
  return [...rest.flat(), ...commits];
}

async function commitLines({
  topology,
  secretsDir,
  id,
  forMs,
  electionMs,
}: StoreCheckOptions): Promise<readonly Diagnostic[]> {
  const { profile } = topology;
  const subject = "store: commits";
  let timings: Awaited<ReturnType<typeof timeCommits>>;
  try {
    const store = await openStore(topology, secretsDir, timeoutMs);
    try {
      timings = await timeCommits(store, id, { forMs, everyMs, timeoutMs });
    } finally {
      await store.close();
    }
  } catch (error) {
    return [noResponseLine("store-unreachable", subject, (error as Error).message)];
  }
  const found = summarize(timings.ms);
  if (!found) return [noResponseLine("store-unreachable", subject, timings.because)];
  const { kind } = topology.store;
  const verdict = rateCommit(profile, kind, found.p99Ms);
  const failed = timings.failed > 0 ? `; ${timings.failed} without an answer: ${timings.because}` : "";
  const best = shortestFitting(kind, found.p99Ms);
  const limitMs = attemptMs(profile, kind);
  return [
    measurement(
      "store-commits",
      subject,
      `${found.text}${failed}`,
      timings.failed > 0 && verdict.fit === "ok"
        ? { ...verdict, fit: "warning", advice: "check the control store: some commits got no answer" }
        : verdict,
      { ...found.numbers, limitMs, failed: timings.failed },
    ),
    measurement(
      "lease-profile",
      "lease profile",
      best === "fitted" && profile.name === best
        ? "fitted; commits take at most half of the time that this profile allows, but more than half of what the profile fast allows"
        : `${profile.name}; the shortest profile with a 50 % safety margin is ${best ?? "none"}`,
      {
        fit: verdict.fit,
        fits: verdict.fits,
        advice:
          verdict.fit === "ok" && best !== null && ![best, "fitted"].includes(profile.name)
            ? `leaseProfile: ${best} would also fit`
            : verdict.advice,
      },
      { limitMs },
    ),
    ...(kind === "etcd" ? [electionLine(topology, electionMs, found.p99Ms)] : []),
  ];
}

function electionLine({ profile }: Topology, electionMs: number, p99Ms: number): Diagnostic {
  const verdict = rateElection(profile, electionMs, p99Ms);
  const measured = `up to ${formatLatency(verdict.worstMs)} without a leader, calculated from --etcd-election ${electionMs}ms`;
  return measurement("etcd-election-time", "etcd: an election", measured, verdict, {
    electionMs,
    worstMs: round(verdict.worstMs),
  });
}

async function endpointLine(
  { topology, secretsDir, id, forMs }: StoreCheckOptions,
  endpoint: string,
): Promise<Diagnostic> {
  const subject = `etcd: ${endpoint}`;
  const only: Topology = { ...topology, store: { kind: "etcd", endpoints: [endpoint] } };
  try {
    const store = await openStore(only, secretsDir, timeoutMs);
    try {
      const { ms, because } = await timeReads(store, id, { forMs, everyMs: 4 * everyMs, timeoutMs });
      const found = summarize(ms);
      if (!found) return noResponseLine("etcd-endpoint", subject, because);
      return measurement(
        "etcd-endpoint",
        subject,
        `reads: ${found.text}`,
        rateCommit(topology.profile, "etcd", found.p99Ms),
        found.numbers,
      );
    } finally {
      await store.close();
    }
  } catch (error) {
    return noResponseLine("etcd-endpoint", subject, (error as Error).message);
  }
}

function isStatus(response: EtcdStatus | "refused" | null): response is EtcdStatus {
  return response !== null && response !== "refused";
}

async function membersLines(
  { secretsDir, forMs }: StoreCheckOptions,
  { endpoints }: ControlStore & { kind: "etcd" },
): Promise<readonly Diagnostic[]> {
  const terms = new Set<number>();
  const until = performance.now() + forMs;
  let last = await queryEtcdEndpoints(endpoints, secretsDir, timeoutMs);
  for (;;) {
    // A lagging member briefly reports an older term, so only the highest counts.
    const known = last.flatMap((one) => (isStatus(one) ? [one.raftTerm] : []));
    if (known.length > 0) terms.add(Math.max(...known));
    if (performance.now() >= until) break;
    await pause(Math.min(500, Math.max(0, until - performance.now())));
    last = await queryEtcdEndpoints(endpoints, secretsDir, timeoutMs);
  }
  const refusals = last.filter((one) => one === "refused").length;
  const statuses = last.flatMap((one) => (isStatus(one) ? [one] : []));
  const majority = majorityOf(endpoints);
  const lines: Diagnostic[] = [];
  const alive = statuses.length + refusals;
  if (alive < endpoints.length)
    lines.push(
      measurement(
        "etcd-members",
        "etcd: members",
        `${alive} of ${endpoints.length} answer`,
        {
          fit: alive < majority ? "problem" : "warning",
          fits: `all members answer; at least ${majority} must`,
          advice: "check the members that do not answer",
        },
        { answered: alive, endpoints: endpoints.length },
      ),
    );
  if (refusals > 0)
    lines.push(
      measurement(
        "etcd-elections",
        "etcd: elections",
        `not measured: ${refusals} of ${endpoints.length} members show their status only to the role root`,
        { fit: "ok", fits: "not needed by agents", advice: "etcdctl --user root endpoint status -w table" },
        { refusals },
      ),
    );
  if (statuses.length === 0) return lines;
  const elections = terms.size - 1;
  const leader = statuses.find((one) => one.member === one.leader);
  const term = Math.max(...statuses.map((one) => one.raftTerm));
  lines.push(
    measurement(
      "etcd-elections",
      "etcd: elections",
      `${elections} in ${formatLatency(forMs)}; term ${term}, ${leader ? `led by ${leader.endpoint}` : "the leader is not among these endpoints"}, ${[...new Set(statuses.map((one) => one.version))].join(", ")}`,
      rateElections(elections),
      { elections, raftTerm: term },
    ),
  );
  const bytes = Math.max(...statuses.map((one) => one.bytes));
  if (bytes > quotaBytes / 2)
    lines.push(
      measurement(
        "etcd-size",
        "etcd: size",
        describeSize(bytes),
        {
          fit: "warning",
          fits: "far below its quota (2 GiB by default), at which etcd refuses all writes",
          advice: "compact and defragment etcd (--auto-compaction-retention=5m)",
        },
        { bytes },
      ),
    );
  return lines;
}

function noResponseLine(code: string, subject: string, because: string): Diagnostic {
  return measurement(code, subject, `no answer: ${because}`, {
    fit: "problem",
    fits: "the store answers",
    advice: "check that the control store runs, is reachable from here, and accepts this user",
  });
}
