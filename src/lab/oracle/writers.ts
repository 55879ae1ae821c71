/**
 * Checks the acknowledgements: never from two members at the same time, and never with a lower epoch than before (ORACLE-3,
 * ORACLE-4).
 */

import type { Epoch, MemberName } from "../../core/model/id.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { RequestRecord } from "../load/record.ts";
import type { OrderRow, Violation } from "./evidence.ts";

/** One member's period as the writer, as clients saw it. */
export interface WriterTerm {
  readonly member: MemberName;
  readonly epoch: Epoch;
  readonly firstAckAt: InstantMs;
  readonly lastAckAt: InstantMs;
  readonly acknowledged: number;
}

export interface CheckedWriters {
  readonly writers: {
    /**
     * Longest time from the first acknowledgement of a term to the last one of an earlier term; 0: no
     * overlap. It uses the times at which clients received them, so it includes responses that the network
     * delivered late.
     */
    readonly overlapMs: SpanMs;
    /**
     * The part of the overlap that late delivery cannot explain: the client sent the request after a client had already seen an
     * acknowledgement of the later term. Above 0: two members certainly accepted writes at the same time.
     */
    readonly overlapProvenMs: SpanMs;
    /** The overlap without `lateResponses`. It includes the proven part, and is what a verdict counts. */
    readonly overlapUnexplainedMs: SpanMs;
    /** Acknowledgements that clients read after a later term had begun, of writes that provably committed before it. */
    readonly lateResponses: number;
    /** Ordered by their first acknowledgements. */
    readonly terms: readonly WriterTerm[];
  };
  readonly violations: readonly Violation[];
  /** The acknowledgements that `lateResponses` counts. */
  readonly late: ReadonlySet<RequestRecord>;
}

/** Smallest overlap that is reported: the resolution of the record. Terms that only touch do overlap. */
const resolutionMs = 0.001;

type StoredWrite = Pick<OrderRow, "id" | "epoch" | "member">;

interface OpenTerm extends WriterTerm {
  lastAckAt: InstantMs;
  acknowledged: number;
  /** When the latest of its acknowledged requests was sent. */
  lastSentAt: InstantMs;
}

/**
 * `acknowledged`: requests with receipts, ordered by completion. `rows`: the writes in the final database, which tell late
 * responses from an overlap.
 */
export function checkWriters(
  acknowledged: readonly RequestRecord[],
  rows: readonly StoredWrite[],
): CheckedWriters {
  const terms = termsOf(acknowledged);
  const late = new Set(acknowledged.filter(lateResponseTest(terms, rows)));
  const timely = acknowledged.filter((request) => !late.has(request));
  const overlaps = overlapsOf(termsOf(timely));
  const violations = overlaps.map(
    ({ earlier, later, ms, provenMs }): Violation => ({
      kind: "overlap",
      because:
        `${nameOf(earlier)} still acknowledged ${ms.toFixed(3)} ms after ${nameOf(later)} had begun, ` +
        (provenMs > 0 ? `requests sent up to ${provenMs.toFixed(3)} ms after` : "all of them sent before"),
    }),
  );

  for (const [epoch, members] of Map.groupBy(terms, (term) => term.epoch))
    if (members.length > 1)
      violations.push({
        kind: "epoch-shared",
        because: `epoch ${epoch} had ${members.map(({ member }) => member).join(" and ")}`,
      });

  let highest: RequestRecord["receipt"] = null;
  for (const { receipt, number, doneAt } of timely) {
    if (receipt === null) continue;
    if (highest !== null && receipt.byEpoch < highest.byEpoch)
      violations.push({
        kind: "epoch-went-down",
        because: `request ${number} at ${doneAt.toFixed(3)}: ${receipt.byMember}@${receipt.byEpoch} after ${highest.byMember}@${highest.byEpoch}`,
      });
    else highest = receipt;
  }

  return {
    writers: {
      overlapMs: Math.max(0, ...overlapsOf(terms).map(({ ms }) => ms)),
      overlapProvenMs: Math.max(0, ...overlaps.map(({ provenMs }) => provenMs)),
      overlapUnexplainedMs: Math.max(0, ...overlaps.map(({ ms }) => ms)),
      lateResponses: late.size,
      terms: terms.map(({ member, epoch, firstAckAt, lastAckAt, acknowledged }) => ({
        member,
        epoch,
        firstAckAt,
        lastAckAt,
        acknowledged,
      })),
    },
    violations,
    late,
  };
}

/**
 * A promoted standby takes nothing more from its former primary. So if the final database holds an order of the earlier term and
 * also rows of the later term, that order committed before the promotion, however late its client read the response. No clock
 * takes part in this proof.
 */
function lateResponseTest(
  terms: readonly OpenTerm[],
  rows: readonly StoredWrite[],
): (request: RequestRecord) => boolean {
  const ids = new Set(rows.map(({ id }) => id));
  const survivingTerms = new Set(rows.map(nameOf));
  return ({ receipt, lastTryAt, doneAt }) => {
    if (receipt === null || !ids.has(receipt.id)) return false;
    const begun = terms.filter(({ epoch, firstAckAt }) => receipt.byEpoch < epoch && firstAckAt <= doneAt);
    return (
      begun.length > 0 &&
      begun.every((later) => lastTryAt < later.firstAckAt && survivingTerms.has(nameOf(later)))
    );
  };
}

function overlapsOf(terms: readonly OpenTerm[]) {
  return terms.flatMap((earlier, i) =>
    terms
      .slice(i + 1)
      .filter((later) => later.firstAckAt <= earlier.lastAckAt)
      .map((later) => ({
        earlier,
        later,
        ms: Math.max(resolutionMs, earlier.lastAckAt - later.firstAckAt),
        provenMs: Math.max(0, earlier.lastSentAt - later.firstAckAt),
      })),
  );
}

function termsOf(acknowledged: readonly RequestRecord[]): readonly OpenTerm[] {
  const terms = new Map<string, OpenTerm>();
  for (const { receipt, doneAt, lastTryAt } of acknowledged) {
    if (receipt === null) continue;
    const { byMember: member, byEpoch: epoch } = receipt;
    const id = `${epoch}@${member}`;
    const term = terms.get(id);
    if (term === undefined) {
      const open = {
        member,
        epoch,
        firstAckAt: doneAt,
        lastAckAt: doneAt,
        acknowledged: 1,
        lastSentAt: lastTryAt,
      };
      terms.set(id, open);
      continue;
    }
    term.lastAckAt = doneAt;
    term.acknowledged += 1;
    term.lastSentAt = Math.max(term.lastSentAt, lastTryAt);
  }
  return [...terms.values()];
}

function nameOf(term: Pick<WriterTerm, "member" | "epoch">): string {
  return `${term.member}@${term.epoch}`;
}
