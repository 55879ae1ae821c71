/** Writes to the control store: compare-and-swap with a certain outcome, and read-modify-write. */
import type { Revision } from "../core/model/id.ts";
import type { CasOutcome, StoredRecord } from "../ports/store.ts";
import type { Ports } from "./runtime.ts";
import { retry } from "./waiting.ts";

export type StorePorts = Pick<Ports, "clock" | "store">;

/** The default deadline of a call to the control store. */
export const storeTimeoutMs = 2000;
/** Concurrent writers cause a conflict or two. More mean that the store does not work. */
const conflictsMax = 5;

/**
 * Repeats the same write until its outcome is known, or the signal aborts. It takes effect once, whichever
 * attempt arrives. A null value deletes the record.
 */
export async function writeUntilKnown(
  { clock, store }: StorePorts,
  key: string,
  expect: Revision,
  value: string | null,
  signal = clock.timeout(storeTimeoutMs),
): Promise<CasOutcome> {
  let because = "";
  const known = await retry(clock, 100, signal, async (): Promise<CasOutcome | undefined> => {
    const outcome = await store.compareAndSwap(key, expect, value, signal);
    // An earlier attempt has arrived.
    if (outcome.kind === "conflict" && outcome.current?.value === value)
      return { kind: "succeeded", revision: outcome.current.revision };
    if (outcome.kind !== "unknown") return outcome;
    // The suffix is true of the last attempt alone.
    because = outcome.because.replace(/ \((certainly not|perhaps) written\)$/, "");
    return undefined;
  });
  return known ?? { kind: "unknown", because };
}

export type Update<R> =
  | { readonly kind: "succeeded"; readonly record: R; readonly revision: Revision }
  /** `skipped`: the change declined. `failed`: nothing was written. `unknown`: it may be written, now or later. */
  | { readonly kind: "skipped" | "failed" | "unknown"; readonly because: string };

/** Writes what `change` makes of the current record, again after each conflict. If `change` returns a string, nothing is written. */
export async function untilNoConflict<R extends object | null>(
  change: () => R | string,
  write: (record: R) => Promise<CasOutcome>,
  attemptsMax = conflictsMax,
): Promise<Update<R>> {
  for (let attempts = 0; attempts < attemptsMax; attempts++) {
    const record = change();
    if (typeof record === "string") return { kind: "skipped", because: record };
    const outcome = await write(record);
    if (outcome.kind !== "conflict") return outcome.kind === "unknown" ? outcome : { ...outcome, record };
  }
  return { kind: "failed", because: `the record was changed concurrently ${attemptsMax} times` };
}

/** Read-modify-write of a record that the agent does not cache. */
export async function updateRecord<R extends object>(
  ports: StorePorts,
  key: string,
  change: (found: StoredRecord | null) => R | string,
  signal = ports.clock.timeout(2 * storeTimeoutMs),
  attemptsMax = conflictsMax,
): Promise<Update<R>> {
  const first = await ports.store.get(key, signal).catch((error: Error) => error);
  if (first instanceof Error)
    return { kind: "failed", because: `the control store does not answer: ${first.message}` };
  let found = first;
  const write = async (record: R) => {
    const outcome = await writeUntilKnown(ports, key, found?.revision ?? 0, JSON.stringify(record), signal);
    if (outcome.kind === "conflict") found = outcome.current;
    return outcome;
  };
  return await untilNoConflict(() => change(found), write, attemptsMax);
}

/** Describes why a write or update failed. Returns an empty string on success or if the record existed. */
export function failureOf(outcome: Update<unknown> | CasOutcome): string {
  if (outcome.kind === "unknown") return `the control store has not confirmed the write: ${outcome.because}`;
  return "because" in outcome ? outcome.because : "";
}
