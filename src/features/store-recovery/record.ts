/** The formats of a recovery: its record, a host's membership, and the snapshots that agents keep. */
import { z } from "zod";
import { recordKeys } from "../../core/model/record.ts";
import { jsonIfAny } from "../../host/files/json.ts";
import type { StoredRecord } from "../../ports/store.ts";
import type { Membership, Recovery } from "./decisions.ts";

/** The text of each record, by key. */
export type Records = Readonly<Record<string, string>>;

const recovery = z.looseObject({
  schema: z.literal(1),
  id: z.string().min(1),
  number: z.number().int().min(1),
  host: z.string(),
  survivors: z.array(z.string()),
  by: z.string(),
  why: z.string(),
  at: z.number(),
});
const membership = z.object({ recovery, state: z.enum(["excluded", "surviving", "returning", "member"]) });
const snapshot = z.object({
  schema: z.literal(1),
  topology: z.string(),
  at: z.number(),
  records: z.record(z.string(), z.string()),
});

export type Snapshot = z.infer<typeof snapshot>;

export function decodeRecovery(text: string | null | undefined): Recovery | null {
  return text ? (recovery.safeParse(jsonIfAny(text)).data ?? null) : null;
}

export function decodeMembership(text: string): Membership | null {
  return membership.safeParse(jsonIfAny(text)).data ?? null;
}

export function decodeSnapshot(text: string): Snapshot | null {
  return snapshot.safeParse(jsonIfAny(text)).data ?? null;
}

export function recordsOf({ records }: { readonly records: readonly StoredRecord[] }): Records {
  return Object.fromEntries(records.map(({ key, value }) => [key, value]));
}

/** Tells an installation's records from those that running agents write into an empty store. */
export function isPopulated(records: Records, dataStores: readonly { readonly name: string }[]): boolean {
  const keys =
    dataStores.length > 0 ? dataStores.map(({ name }) => recordKeys.lease(name)) : [recordKeys.routing];
  return keys.some((key) => key in records);
}
