/** Gives each failed request a cause, from what the edges logged during its fault. */
import type { Sent } from "./user.ts";

export interface Fault {
  readonly kind: string;
  readonly region: string;
  /** When it began, and when the region's application responded again. */
  readonly at: number;
  readonly until: number;
  /** Logged by the edges of the other regions. */
  readonly events: readonly SessionEvent[];
}

export interface SessionEvent {
  readonly event: string;
  readonly region: string;
  readonly because: string;
  readonly code?: string;
}

export type Cause =
  "failed-read" | "lost-region" | "replay-differed" | "replay-refused" | "interrupted" | "other-write";

export interface Failure {
  readonly cause: Cause;
  readonly request: Sent;
  /** Index of the fault during which it failed; -1: there was none. */
  readonly fault: number;
  readonly evidence: readonly string[];
}

export function overlaps({ sentAt, doneAt }: Sent, from: number, until: number): boolean {
  return sentAt <= until && from <= doneAt;
}

/**
 * One logged difference or lock accounts for one failed write, in the same region and fault. Without session continuity, a
 * fault may interrupt any write.
 */
export function judge(
  sent: readonly Sent[],
  faults: readonly Fault[],
  hasContinuity = true,
): readonly Failure[] {
  const unused = new Set(
    faults.flatMap(({ events }) => events.filter(({ code }) => code === "differs" || code === "lock")),
  );
  return sent.flatMap((request): Failure[] => {
    if (request.failure === null) return [];
    const fault = faults.findIndex(({ at, until }) => overlaps(request, at, until));
    const events = faults[fault]?.events.filter(({ region }) => region === request.region) ?? [];
    const found = { request, fault, evidence: events.map(({ event, because }) => `${event}: ${because}`) };
    if (request.method === "GET") return [{ ...found, cause: "failed-read" }];
    if (request.region === faults[fault]?.region) return [{ ...found, cause: "lost-region" }];
    if (!hasContinuity && 0 <= fault) return [{ ...found, cause: "interrupted" }];
    const rollback = events.find((event) => unused.has(event));
    if (rollback === undefined) return [{ ...found, cause: "other-write" }];
    unused.delete(rollback);
    const cause = rollback.code === "lock" ? "replay-refused" : "replay-differed";
    return [{ ...found, cause, evidence: [rollback.because] }];
  });
}

/** `stored`: the words in the database, once for each row. */
export function checkWrites(sent: readonly Sent[], stored: readonly string[]) {
  const writes = sent
    .filter(({ word }) => word !== null)
    .map(({ word, failure }) => ({
      isAcknowledged: failure === null,
      rows: stored.filter((one) => one === word).length,
    }));
  const count = (is: (write: (typeof writes)[number]) => boolean) => writes.filter(is).length;
  return {
    acknowledged: count(({ isAcknowledged }) => isAcknowledged),
    lost: count(({ isAcknowledged, rows }) => isAcknowledged && rows === 0),
    duplicated: count(({ rows }) => 1 < rows),
    failedButStored: count(({ isAcknowledged, rows }) => !isAcknowledged && rows === 1),
  };
}
