/** An agent's cache of one kind of record, kept current by the watch of the control store and by the outcomes of its own writes. */

import type { ObservedRecord } from "../core/model/decision.ts";
import type { Revision } from "../core/model/id.ts";
import type { CasOutcome, StoredRecord } from "../ports/store.ts";
import type { Runtime } from "./runtime.ts";
import { storeTimeoutMs, type Update, untilNoConflict, writeUntilKnown } from "./writes.ts";

export interface Records<R> {
  /** By key. */
  readonly seen: Map<string, ObservedRecord<R>>;
  receive(record: StoredRecord): void;
  write(key: string, expect: Revision, record: R, signal?: AbortSignal): Promise<CasOutcome>;
  /** Read-modify-write on the cached record. If `change` returns a string, nothing is written. */
  update(
    key: string,
    change: (record: R | undefined) => R | string,
    signal?: AbortSignal,
  ): Promise<Update<R>>;
  /** Reads the store now, and forgets the records that have left it. Rejects without a response. */
  refresh(signal: AbortSignal): Promise<void>;
}

/** `keys`: one key, or a prefix that ends with a slash. `decode` returns undefined to ignore a revision. */
export function watchRecords<R extends object | null>(
  runtime: Runtime,
  keys: string,
  decode: (text: string, before: R | undefined) => R | undefined,
  encode: (record: R) => string = JSON.stringify,
): Records<R> {
  const { clock } = runtime;
  const seen = new Map<string, ObservedRecord<R>>();
  const receive = ({ key, value, revision }: StoredRecord) => {
    const before = seen.get(key);
    if (!(keys.endsWith("/") ? key.startsWith(keys) : key === keys)) return;
    const record = (before?.revision ?? 0) < revision ? decode(value, before?.record) : undefined;
    if (record !== undefined) seen.set(key, { record, revision, seenAt: clock.now() });
  };
  runtime.listeners.add(receive);
  const records: Records<R> = {
    seen,
    receive,
    update: (key, change, signal) =>
      untilNoConflict(
        () => change(seen.get(key)?.record),
        (record) => records.write(key, seen.get(key)?.revision ?? 0, record, signal),
      ),
    async write(key, expect, record, signal = clock.timeout(storeTimeoutMs, runtime.signal)) {
      const value = encode(record);
      const outcome = await writeUntilKnown(runtime, key, expect, value, signal);
      if (outcome.kind === "succeeded") receive({ key, value, revision: outcome.revision });
      if (outcome.kind !== "conflict") return outcome;
      // The record was deleted, or the store was restored from a backup.
      if ((outcome.current?.revision ?? 0) < expect && seen.get(key)?.revision === expect) seen.delete(key);
      if (outcome.current) receive(outcome.current);
      return outcome;
    },
    async refresh(signal) {
      const { records: all, revision } = await runtime.store.list(keys, signal);
      for (const record of all) receive(record);
      const present = new Set(all.map(({ key }) => key));
      for (const [key, one] of seen) if (one.revision <= revision && !present.has(key)) seen.delete(key);
    },
  };
  return records;
}
