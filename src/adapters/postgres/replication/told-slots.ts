/**
 * What the primary says of its logical replication slots: their names, and the epoch in which it said so. Standbys receive it with
 * the catalog, as a comment on Holdfast's table. A table of its own would also reach consumers, and stop those that subscribe to
 * all tables.
 */
import type { Epoch, MemberName } from "../../../core/model/id.ts";
import { type Ask, alsoInCopy, readCanary } from "../server/canary.ts";
import { hasOwnSchema } from "../server/own-schema.ts";
import { quoteText } from "../server/quote.ts";
import type { Server } from "../server/server.ts";

const table = "holdfast.epoch";

export interface ToldSlots {
  readonly epoch: Epoch;
  /** Logical ones. */
  readonly slots: readonly string[];
  /** Physical ones that people made (`moving-slots.ts`). */
  readonly physical: readonly string[];
  /** Where it says so: there, its standbys may log in. */
  readonly database: string;
}

/** `atLeast`: older ones may not be the newest. */
export async function readTold(
  server: Server,
  atLeast = Number.POSITIVE_INFINITY,
): Promise<ToldSlots | null> {
  const own = await readToldHere(server);
  if (own !== null && atLeast <= own.epoch) return own;
  // A primary before 0.3 says it only there (CANARY-2).
  const copy = await alsoInCopy(server, read);
  return copy !== null && (own === null || own.epoch < copy.epoch) ? copy : own;
}

/** Only what a primary from 0.3 on says. */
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

/** The member that leads `epoch`, as far as its data have arrived here. */
export async function leaderOf(server: Server, epoch: Epoch): Promise<MemberName | null> {
  const canary = await readCanary(server, epoch);
  return canary?.epoch === epoch ? canary.member : null;
}
