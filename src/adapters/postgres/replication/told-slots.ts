/**
 * Publishes and reads the primary's replication slot names, with the epoch of publication. They replicate to standbys in the
 * catalog, as a comment on Holdfast's table. A separate table would also reach logical consumers, and break those that
 * subscribe to all tables.
 */
import type { Epoch, MemberName } from "../../../core/model/id.ts";
import { type Ask, alsoInCopy, readCanary } from "../server/canary.ts";
import { hasOwnSchema } from "../server/own-schema.ts";
import { quoteText } from "../server/quote.ts";
import type { Server } from "../server/server.ts";

const table = "holdfast.epoch";

export interface ToldSlots {
  readonly epoch: Epoch;
  /** Logical slots. */
  readonly slots: readonly string[];
  /** User-created physical slots (`moving-slots.ts`). */
  readonly physical: readonly string[];
  /** The database in which the list was found. Standbys may log in to it on the primary. */
  readonly database: string;
}

/** Reads the newest list. If its epoch is below `atLeast`, the database with the canary's copy is checked too. */
export async function readTold(
  server: Server,
  atLeast = Number.POSITIVE_INFINITY,
): Promise<ToldSlots | null> {
  const own = await readToldHere(server);
  if (own !== null && atLeast <= own.epoch) return own;
  // A primary before 0.3 publishes the list only in that database (CANARY-2).
  const copy = await alsoInCopy(server, read);
  return copy !== null && (own === null || own.epoch < copy.epoch) ? copy : own;
}

/** Reads only the location that primaries of 0.3 and later publish to. */
export function readToldHere(server: Server): Promise<ToldSlots | null> {
  return read((text) => server.query(text));
}

async function read(ask: Ask): Promise<ToldSlots | null> {
  const [row] = await ask<{ database: string; text: string | null }>(
    `select current_database() as database,
       case when ${hasOwnSchema} then obj_description(to_regclass('${table}'), 'pg_class') end as text`,
  );
  try {
    const { epoch, slots, physical = [] } = JSON.parse(row?.text ?? "") as Partial<ToldSlots>;
    const database = row?.database ?? "";
    return typeof epoch === "number" && Array.isArray(slots) ? { epoch, slots, physical, database } : null;
  } catch {
    return null;
  }
}

export async function tell(server: Server, told: Omit<ToldSlots, "database">): Promise<void> {
  const text = `comment on table ${table} is ${quoteText(JSON.stringify(told))}`;
  await Promise.all([server.query(text), alsoInCopy(server, (ask) => ask(text))]);
}

/** The primary of `epoch` according to the local canary row; null if the row has another epoch. */
export async function leaderOf(server: Server, epoch: Epoch): Promise<MemberName | null> {
  const canary = await readCanary(server, epoch);
  return canary?.epoch === epoch ? canary.member : null;
}
