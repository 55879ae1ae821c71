/** Port to the control store: get, list, compare-and-swap on a revision, and watch from a revision; nothing else. */
import type { Revision } from "../core/model/id.ts";

export interface StoredRecord {
  readonly key: string;
  /** JSON text. */
  readonly value: string;
  /** Revision of the last write. */
  readonly revision: Revision;
}

export type CasOutcome =
  /** `term` changes with the leader. Not set if the store is not a cluster. */
  | { readonly kind: "succeeded"; readonly revision: Revision; readonly term?: number }
  /** The value was certainly not written; `current` is the record in the store, if any. */
  | { readonly kind: "conflict"; readonly current: StoredRecord | null }
  /** No definite response in time: the value may be written now, later or never. */
  | {
      readonly kind: "unknown";
      readonly because: string;
      /** Retries will fail in the same way until an operator intervenes. */
      readonly lasting?: boolean;
    };

export type StoreChange =
  | { readonly kind: "put"; readonly record: StoredRecord }
  | { readonly kind: "deleted"; readonly key: string; readonly revision: Revision };

export type WatchEvent =
  /** Changes in the order of revisions, each exactly once. */
  | { readonly kind: "changes"; readonly changes: readonly StoreChange[]; readonly revision: Revision }
  /** There is nothing new up to `revision`. Sent at least once per second while the store responds. */
  | { readonly kind: "progress"; readonly revision: Revision }
  /** All records, because the store no longer has the changes before `revision`. Records that are missing here do not exist. */
  | { readonly kind: "snapshot"; readonly records: readonly StoredRecord[]; readonly revision: Revision }
  /** The store is not responding. The watch resumes automatically. */
  | { readonly kind: "lost"; readonly because: string };

export interface Store {
  /**
   * Reads a record, or null if it does not exist. Linearizable. Rejects with `StoreError` if the signal
   * aborts first.
   */
  get(key: string, signal: AbortSignal): Promise<StoredRecord | null>;
  /** Reads all records whose key starts with `prefix` (empty: all), ordered by the keys' UTF-8 bytes, and the revision of that state. */
  list(
    prefix: string,
    signal: AbortSignal,
  ): Promise<{ readonly records: readonly StoredRecord[]; readonly revision: Revision }>;
  /**
   * Writes `value` (null: deletes the record) if the record's revision is `expect` (0: it does not exist). Each write increases
   * the revision of the whole store. Deleting a missing record succeeds without a write and returns the store's revision.
   * Never rejects: an unclear outcome is `unknown`.
   *
   * `orValue`: also writes if the current value is exactly this text, at any revision. For a writer that does not wait for the
   * outcome of its previous write.
   */
  compareAndSwap(
    key: string,
    expect: Revision,
    value: string | null,
    signal: AbortSignal,
    orValue?: string,
  ): Promise<CasOutcome>;
  /** Reports all changes after revision `from` (0: starts with a snapshot). Ends when the signal aborts; never rejects. */
  watch(prefix: string, from: Revision, signal: AbortSignal): AsyncIterable<WatchEvent>;
  /**
   * Addresses of cluster members that have not responded for 30 s. For display only, never for decisions. Not
   * set if the store is not a cluster.
   */
  silentMembers?(): readonly string[];
  /**
   * Moves the leadership of a cluster away from a member with slow links. Resolves with the new leader's address, or with null if
   * the leader is not slow. Rejects if the transfer fails. Not set if the store is not a cluster.
   */
  replaceSlowLeader?(signal: AbortSignal): Promise<string | null>;
  /** Makes the nearest member of a cluster hand over its leadership. Resolves with false if that member does not lead. */
  resignNearestLeader?(signal: AbortSignal): Promise<boolean>;
  /**
   * Makes the cluster's member in this region its leader: the one on `here.host`, or else one that responds within `here.withinMs`.
   * Resolves with its address, or with null if there is none or it already leads. Rejects if the transfer fails.
   */
  attractLeader?(here: Vicinity, signal: AbortSignal): Promise<string | null>;
  close(): Promise<void>;
}

export interface Vicinity {
  /** A host name or an IP address. */
  readonly host: string;
  readonly withinMs: number;
}

/** Limits that every adapter enforces, so that a topology works with any control store. */
export const storeLimits = {
  /** UTF-8 bytes of a key, at least 1. */
  keyBytesMax: 1024,
  /** UTF-8 bytes of a value. etcd takes 1.5 MiB a request by default. */
  valueBytesMax: 1024 * 1024,
} as const;

/**
 * Returns why adapters refuse this key or value, or null if it is valid. Malformed Unicode would not survive
 * a round trip.
 */
export function whyNotStorable(key: string, value: string | null): string | null {
  const { keyBytesMax, valueBytesMax } = storeLimits;
  if (key === "") return "the key is empty";
  if (!key.isWellFormed()) return "the key is not well-formed Unicode";
  if (keyBytesMax < Buffer.byteLength(key)) return `the key is longer than ${keyBytesMax} bytes`;
  if (value === null) return null;
  if (!value.isWellFormed()) return "the value is not well-formed Unicode";
  if (valueBytesMax < Buffer.byteLength(value)) return `the value is longer than ${valueBytesMax} bytes`;
  return null;
}

export type StoreErrorCode =
  /** No response before the caller's deadline. */
  | "HOLDFAST_STORE_TIMEOUT"
  /** Too many calls are waiting: nothing was tried. */
  | "HOLDFAST_STORE_OVERLOADED"
  /** Called after `close`. */
  | "HOLDFAST_STORE_CLOSED"
  /** A key or a value outside `storeLimits`, or text that UTF-8 cannot hold. */
  | "HOLDFAST_STORE_REFUSED"
  /** The store holds the records of another topology. */
  | "HOLDFAST_STORE_OTHER_TOPOLOGY"
  /** The file or key prefix was written by another version, or is not a control store. */
  | "HOLDFAST_STORE_OTHER_SCHEMA"
  | "HOLDFAST_STORE_CORRUPT"
  | "HOLDFAST_STORE_READ_ONLY"
  | "HOLDFAST_STORE_FULL"
  /** The file is missing, or the endpoints are unreachable. */
  | "HOLDFAST_STORE_UNREACHABLE"
  /** The certificate, user name or password is wrong, or a permission is missing. */
  | "HOLDFAST_STORE_DENIED"
  /** Anything else; `cause` has what is known. */
  | "HOLDFAST_STORE_FAILED";

/** The message says what was tried, on what, what is known, and what to do next. */
export class StoreError extends Error {
  override readonly name = "StoreError";
  readonly code: StoreErrorCode;
  /** Whether a retry may succeed without operator action. */
  readonly retryable: boolean;

  constructor(code: StoreErrorCode, retryable: boolean, message: string, cause?: unknown) {
    super(message, cause === undefined ? undefined : { cause });
    this.code = code;
    this.retryable = retryable;
  }
}
