/**
 * Computes the figures of one run from client acknowledgements and stored rows. Pure.
 *
 * - PEERS-1. The write gap is the longest interval between two acknowledgements to outside clients that
 *   overlaps the fault: from the last before it to the first after it. Writes that never resumed have none.
 * - PEERS-2. Two writers are counted only when certain: a write was *sent* after a primary of a later epoch
 *   had acknowledged one, and the earlier primary still acknowledged it, to any client.
 * - PEERS-3. An acknowledged write that the final primary does not have is lost.
 */
import type { LoadHistory } from "../../src/lab/load/record.ts";
import type { Stalls } from "../../src/lab/scenarios/machine-watch.ts";
import type { FaultName } from "./faults.ts";
import type { Acknowledgement, Term, WriterRecord } from "./writer-record.ts";

export interface Evidence {
  readonly system: string;
  readonly fault: FaultName;
  readonly round: number;
  /** Day and time of the fault, ISO 8601. */
  readonly at: string;
  /** The writes that the system's guarantee allows it to lose; null: it guarantees nothing. */
  readonly mayLose: number | null;
  /** The machine's load average in the minute before the fault. */
  readonly loadAverage: number;
  /** Other labs on the machine when the fault struck. */
  readonly labsBeside: number;
  /** The machine's stalls, from before the fault to the end. */
  readonly stalls: Stalls;
  /** The primary at the time of the fault. */
  readonly before: Term;
  readonly faultAt: number;
  /** When the fault was removed. */
  readonly endedAt: number;
  readonly outside: WriterRecord;
  readonly inside: WriterRecord;
  readonly http: LoadHistory;
  /** `client number` of every row; null: it could not be read. */
  readonly stored: ReadonlySet<string> | null;
}

export interface Figures
  extends Pick<Evidence, "system" | "fault" | "round" | "at" | "mayLose" | "loadAverage" | "labsBeside"> {
  /** The median latency of one-row commits through the edge or proxy beside the primary. Absent in the runs of 0.6.0. */
  readonly commitMs?: number;
  /** Only in the busy setting: the time from the fault until latency is normal, and the failed writes of pooled sessions. */
  readonly busy?: { readonly normalAfterMs: number | null; readonly sessionErrors: number };
  /** PEERS-1; null: writes did not resume during the fault. */
  readonly writeGapMs: number | null;
  /** From the fault to the first acknowledgement by another primary; null: there was none. */
  readonly newPrimaryMs: number | null;
  /**
   * From the fault to the old primary's last acknowledgement to local clients; null: none after the fault.
   */
  readonly oldPrimaryAcksMs: number | null;
  /** PEERS-2 */
  readonly overlapMs: number;
  /** Writes of PEERS-2. */
  readonly overlapWrites: number;
  readonly acknowledged: number;
  /** The errors that outside writers got -> their counts. */
  readonly failures: Readonly<Record<string, number>>;
  /** PEERS-3; null: the rows could not be read. */
  readonly lost: number | null;
  readonly http: { readonly requests: number; readonly safeFailed: number; readonly unsafeFailed: number };
  /** Why the run is inconclusive; empty if it is valid. */
  readonly problems: readonly string[];
}

/** After a longer stall of the writer process, the figures reflect the machine instead of the system. */
const stalledMaxMs = 1000;
/** Writes count as resumed if one was acknowledged within this time before the fault was removed. */
const backMs = 1000;
/** A request of this time before the fault may still be in flight when the fault strikes. */
const inFlightMs = 2000;

export function figuresOf(evidence: Evidence): Figures {
  const { system, fault, round, at, mayLose, loadAverage, labsBeside } = evidence;
  const { before, faultAt, outside, inside, http, stored } = evidence;
  const all = [...outside.acknowledgements, ...inside.acknowledgements];
  const later = outside.acknowledgements.filter((one) => one.doneAt > faultAt && !isOf(one, before));
  const failed = http.requests.filter(({ failure }) => failure !== "");
  const unsafeFailed = failed.filter(({ kind }) => kind === "unsafe-order").length;
  const oldInside = inside.acknowledgements.filter((one) => isOf(one, before)).map(({ doneAt }) => doneAt);
  const overlaps = overlapsOf(all);
  return {
    system,
    fault,
    round,
    at,
    mayLose,
    loadAverage,
    labsBeside,
    writeGapMs: writeGap(evidence),
    newPrimaryMs: later.length === 0 ? null : least(later.map(({ doneAt }) => doneAt)) - faultAt,
    oldPrimaryAcksMs: positive(most(oldInside) - faultAt),
    overlapMs: Math.max(0, most(overlaps)),
    overlapWrites: overlaps.length,
    acknowledged: all.length,
    failures: outside.failures,
    lost:
      stored === null ? null : all.filter(({ client, number }) => !stored.has(`${client} ${number}`)).length,
    http: { requests: http.requests.length, safeFailed: failed.length - unsafeFailed, unsafeFailed },
    problems: [
      ...http.problems,
      ...(failed.some(({ dueAt }) => dueAt < faultAt - inFlightMs)
        ? ["requests failed before the fault: the machine was too busy"]
        : []),
      ...[outside, inside]
        .filter((one) => one.stalledMs > stalledMaxMs)
        .map(
          (one) => `the writers stood still for ${Math.round(one.stalledMs)} ms: the machine was too busy`,
        ),
      ...(all.some((one) => one.doneAt < faultAt && !isOf(one, before))
        ? ["the primary had changed before the fault: the machine was too busy"]
        : []),
      ...(stored === null ? ["the rows could not be read at the end"] : []),
      ...(inside.acknowledgements.some(({ doneAt }) => doneAt < faultAt)
        ? []
        : ["nothing was acknowledged beside the primary before the fault"]),
    ],
  };
}

/** PEERS-1 */
function writeGap({ outside, faultAt, endedAt }: Evidence): number | null {
  const times = outside.acknowledgements
    .map(({ doneAt }) => doneAt)
    .filter((at) => at <= endedAt)
    .toSorted((a, b) => a - b);
  // Writes that resumed only after the fault was removed did not recover automatically.
  if ((times.at(-1) ?? 0) < Math.max(faultAt, endedAt - backMs)) return null;
  let longest = 0;
  for (const [index, at] of times.entries()) {
    const next = times[index + 1];
    if (next !== undefined && faultAt <= next) longest = Math.max(longest, next - at);
  }
  return longest;
}

/** PEERS-2: how long after the later primary's first acknowledgement each such write was sent. */
function overlapsOf(all: readonly Acknowledgement[]): number[] {
  const firstOf = new Map<number, number>();
  for (const { epoch, doneAt } of all)
    firstOf.set(epoch, Math.min(doneAt, firstOf.get(epoch) ?? Number.POSITIVE_INFINITY));
  return all.flatMap(({ epoch, sentAt }) => {
    const over = [...firstOf]
      .filter(([other, firstAt]) => other > epoch && firstAt < sentAt)
      .map(([, firstAt]) => sentAt - firstAt);
    return over.length === 0 ? [] : [most(over)];
  });
}

function isOf(one: Term, { member, epoch }: Term): boolean {
  return one.member === member && one.epoch === epoch;
}

function least(values: readonly number[]): number {
  return values.reduce((a, b) => Math.min(a, b), Number.POSITIVE_INFINITY);
}

function most(values: readonly number[]): number {
  return values.reduce((a, b) => Math.max(a, b), Number.NEGATIVE_INFINITY);
}

function positive(value: number): number | null {
  return value > 0 ? value : null;
}
