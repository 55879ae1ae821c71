/** The messages between the caller's thread and the thread that holds the database. */

import type { Revision } from "../../core/model/id.ts";
import type { CasOutcome, StoreChange, StoredRecord, StoreErrorCode } from "../../ports/store.ts";

/** A reason that fits after "cannot ... in control store PATH: ". */
export interface Failure {
  readonly code: StoreErrorCode;
  readonly retryable: boolean;
  readonly problem: string;
  /** What to do next. */
  readonly advice: string;
}

export type Request =
  | { readonly kind: "get"; readonly key: string }
  | { readonly kind: "list"; readonly prefix: string }
  | {
      readonly kind: "compare-and-swap";
      readonly key: string;
      readonly expect: Revision;
      readonly value: string | null;
      readonly orValue: string | undefined;
    };

export type ThreadResponse =
  | { readonly kind: "record"; readonly record: StoredRecord | null }
  | { readonly kind: "records"; readonly records: readonly StoredRecord[]; readonly revision: Revision }
  | { readonly kind: "swap"; readonly outcome: CasOutcome }
  /** `certain`: nothing was written, and nothing will be. */
  | { readonly kind: "failed"; readonly failure: Failure; readonly certain: boolean };

export type ToThread =
  | {
      readonly kind: "request";
      readonly id: number;
      readonly request: Request;
      readonly ticket: Ticket;
    }
  | { readonly kind: "subscribe"; readonly id: number; readonly prefix: string; readonly from: Revision }
  | { readonly kind: "unsubscribe"; readonly id: number }
  | { readonly kind: "close" };

export type FromThread =
  | { readonly kind: "opened" }
  /** The file cannot be opened; the thread ends. */
  | { readonly kind: "refused"; readonly failure: Failure }
  | { readonly kind: "answers"; readonly answers: readonly (readonly [id: number, answer: ThreadResponse])[] }
  | {
      readonly kind: "changes";
      readonly id: number;
      readonly changes: readonly StoreChange[];
      readonly revision: Revision;
    }
  | {
      readonly kind: "snapshot";
      readonly id: number;
      readonly records: readonly StoredRecord[];
      readonly revision: Revision;
    }
  /** These subscriptions have all events up to these revisions. */
  | { readonly kind: "progress"; readonly upTo: readonly (readonly [id: number, revision: Revision])[] }
  | { readonly kind: "trouble"; readonly ids: readonly number[]; readonly failure: Failure }
  | { readonly kind: "closed" };

/**
 * A word of shared memory that decides which came first: the thread began the request, or the caller gave it up. A request that
 * was given up before it began is certainly never executed.
 */
export type Ticket = Int32Array;

const WAITING = 0;
const BEGUN = 1;
const ABANDONED = 2;

export function newTicket(): Ticket {
  return new Int32Array(new SharedArrayBuffer(4));
}

/** Returns false if the caller has abandoned the request. */
export function claimTicket(ticket: Ticket): boolean {
  return Atomics.compareExchange(ticket, 0, WAITING, BEGUN) === WAITING;
}

/** The attempt certainly had no effect, and the request waits again. */
export function releaseTicket(ticket: Ticket): void {
  Atomics.compareExchange(ticket, 0, BEGUN, WAITING);
}

/** Returns true if the request has not started, and now never will. */
export function abandonTicket(ticket: Ticket): boolean {
  return Atomics.compareExchange(ticket, 0, WAITING, ABANDONED) === WAITING;
}

export function isAbandoned(ticket: Ticket): boolean {
  return Atomics.load(ticket, 0) === ABANDONED;
}

/** Node's own SQLite, or the npm package. */

export interface ThreadOptions {
  readonly path: string;
  readonly topology: string;
  readonly openTimeoutMs: number;
  readonly keepRevisions: number;
  readonly bell: WakeSignal;
  /** False after a restart: a missing file is then not created again. */
  readonly mayCreate: boolean;
}

/**
 * Shared memory that wakes the thread, which has no event loop. The first word counts wake-ups. The second is
 * 1 while inotify also wakes it for other processes' writes.
 */
export type WakeSignal = Int32Array;

export function newWakeSignal(): WakeSignal {
  return new Int32Array(new SharedArrayBuffer(8));
}

export function wakeThread(wakeSignal: WakeSignal): void {
  Atomics.add(wakeSignal, 0, 1);
  Atomics.notify(wakeSignal, 0);
}

export function setSignalled(wakeSignal: WakeSignal, byKernel: boolean): void {
  Atomics.store(wakeSignal, 1, byKernel ? 1 : 0);
}

export function isSignalled(wakeSignal: WakeSignal): boolean {
  return Atomics.load(wakeSignal, 1) === 1;
}
