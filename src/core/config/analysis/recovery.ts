/** How long a recovery takes at worst, step by step, before anything has run. */
import type { SpanMs } from "../../model/time.ts";
import type { ControlStore, Topology } from "../../model/topology.ts";

export interface Assumptions {
  /** Time from a write to the control store until another region sees it. */
  readonly roundTripMs: SpanMs;
}

/** Embedded: SQLite on one machine. Etcd: two sites of one continent and back, with the store's own quorum. */
export function assumptionsFor(store: ControlStore): Assumptions {
  return { roundTripMs: store.kind === "embedded" ? 2 : 60 };
}

/**
 * `silence`: a region vanishes. `crash`: the primary exits, and its agent still works and reports it
 * (LEASE-4).
 */
export type Fault = "silence" | "crash";

export interface RecoveryStep {
  readonly name: string;
  readonly worstMs: SpanMs;
  readonly because: string;
}

export interface Recovery {
  readonly fault: Fault;
  readonly steps: readonly RecoveryStep[];
  /** Time until the fault is established: the first steps. */
  readonly detectMs: SpanMs;
  /** Time until writes succeed again: all steps. */
  readonly recoverMs: SpanMs;
}

// The figures below are bounds that the agent's own deadlines keep; where one was measured, it says so.

/**
 * Time until an agent sees that its own member has exited, and until SIGKILL has killed the whole process
 * tree.
 */
const crashSeenMs = 100;
const fenceMs = 100;
/** Time until standbys have stopped receiving, and have reported their positions. */
const sealMs = 100;
/** Measured on a busy two-core machine: median 33 ms, worst 660 ms. */
const promotionWorstMs = 660;
/**
 * Time until the first standby streams from the new primary, so that commits can be acknowledged. To connect, authenticate and change the
 * timeline, PostgreSQL needs some eight round trips of the network; a write to the store needs two. Measured: 0.75 to 1.2 s if such a
 * write takes 170 ms.
 */
const attachMs = 500;
const attachRoundTrips = 4;
/** A new table at every edge: some milliseconds measured over HTTP, 50 on a busy machine. */
const routeMs = 50;

export function recoveryFrom(fault: Fault, topology: Topology, assumptions: Assumptions): Recovery {
  const { roundTripMs } = assumptions;
  const detect = fault === "silence" ? silence(topology, roundTripMs) : crash(roundTripMs);
  const steps: readonly RecoveryStep[] = [
    ...detect,
    {
      name: "seal",
      worstMs: sealMs + roundTripMs,
      because: "standbys stop receiving and report it in the control store",
    },
    { name: "claim", worstMs: roundTripMs, because: "compare-and-swap to the next epoch" },
    { name: "promote", worstMs: promotionWorstMs, because: "worst measured; median 33 ms" },
    { name: "commit", worstMs: roundTripMs, because: "the new primary is published" },
    {
      name: "attach",
      worstMs: attachMs + attachRoundTrips * roundTripMs,
      because: "the first standby follows the new primary",
    },
    { name: "route", worstMs: routeMs, because: "edges apply the new routing table" },
  ];
  return { fault, steps, detectMs: sum(detect), recoverMs: sum(steps) };
}

function silence({ profile, store }: Topology, roundTripMs: SpanMs): readonly RecoveryStep[] {
  // LEASE-1: observers wait for the whole lease by their own clock, from the last renewal that they saw.
  const leaseMs = profile.leaseMs * (1 + profile.maxClockDriftRatio);
  const drift = `${profile.maxClockDriftRatio * 100} % clock drift`;
  // The next leader of etcd may commit a renewal that was on its way, and observers see it only then. The length of an election is unknown.
  const election = store.kind === "etcd" ? "; an etcd election adds to that" : "";
  return [
    {
      name: "lease",
      worstMs: leaseMs,
      because: `${profile.name === "fitted" ? "at most " : ""}${profile.leaseMs} ms of profile ${profile.name}, and ${drift}${election}`,
    },
    { name: "vote", worstMs: roundTripMs, because: "a majority votes that the lease has expired" },
  ];
}

function crash(roundTripMs: SpanMs): readonly RecoveryStep[] {
  return [
    { name: "notice", worstMs: crashSeenMs, because: "its agent notices the crash" },
    {
      name: "fence",
      worstMs: fenceMs,
      because: "all processes are killed, and the agent checks that they are gone",
    },
    { name: "vacate", worstMs: roundTripMs, because: "the agent releases the lease immediately" },
  ];
}

function sum(steps: readonly RecoveryStep[]): SpanMs {
  return steps.reduce((total, step) => total + step.worstMs, 0);
}
