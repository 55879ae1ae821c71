/** Reads records of past events from the control store and, once they have left it, from the audit log (PAST-2). */
import type { KeptRecords } from "../../ports/audit.ts";
import { type StoredRecord, whyNotStorable } from "../../ports/store.ts";
import { type StorePorts, storeTimeoutMs } from "../../runtime/writes.ts";

export interface PastPorts extends StorePorts {
  /** If omitted, all records stay in the control store. */
  readonly kept?: KeptRecords;
}

/** Lists the records with this prefix. With `outline`, old ones lack their timeline, which is most of their size. */
export async function listPast(
  { store, clock, kept }: PastPorts,
  prefix: string,
  detail: "whole" | "outline",
): Promise<readonly StoredRecord[]> {
  // The store comes first, so that a record that moves meanwhile is not missed.
  const { records } = await store.list(prefix, clock.timeout(storeTimeoutMs));
  // A failed disk must not hide the recent records.
  const old = (await kept?.list(prefix, detail).catch(() => undefined)) ?? [];
  return [...new Map([...old, ...records].map((record) => [record.key, record])).values()];
}

/** Returns null if there is no such record. */
export async function readPast({ store, clock, kept }: PastPorts, key: string): Promise<StoredRecord | null> {
  if (whyNotStorable(key, null) !== null) return null;
  return (await store.get(key, clock.timeout(storeTimeoutMs))) ?? (await kept?.get(key)) ?? null;
}
