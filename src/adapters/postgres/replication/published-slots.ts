/**
 * Publishes and reads the primary's replication slot names, with the epoch of publication. They replicate to standbys in the
 * catalog, as a comment on Holdfast's table. A separate table would also reach logical consumers, and break those that
 * subscribe to all tables.
 */
import type { Epoch, MemberName } from "../../../core/model/id.ts";
import { type RunQuery, readEpochRow, tryInAppDatabase } from "../server/epoch-row.ts";
import { quoteText } from "../server/quote.ts";
import { hasHoldfastSchema } from "../server/schema-owner.ts";
import type { Server } from "../server/server.ts";

const table = "holdfast.epoch";

export interface PublishedSlots {
  readonly epoch: Epoch;
  /** Logical slots. */
  readonly slots: readonly string[];
  /** User-created physical slots (`user-physical-slots.ts`). */
  readonly physical: readonly string[];
  /** The database in which the list was found. Standbys may log in to it on the primary. */
  readonly database: string;
}

/** Reads the newest list. If its epoch is below `minEpoch`, the application's database is checked too. */
export async function readPublishedSlots(
  server: Server,
  minEpoch = Number.POSITIVE_INFINITY,
): Promise<PublishedSlots | null> {
  const inAgentDatabase = await readPublishedInAgentDatabase(server);
  if (inAgentDatabase !== null && minEpoch <= inAgentDatabase.epoch) return inAgentDatabase;
  // A primary before 0.3 publishes the list only in that database (CANARY-2).
  const inAppDatabase = await tryInAppDatabase(server, read);
  return inAppDatabase !== null && (inAgentDatabase === null || inAgentDatabase.epoch < inAppDatabase.epoch)
    ? inAppDatabase
    : inAgentDatabase;
}

/** Reads only the location that primaries of 0.3 and later publish to. */
export function readPublishedInAgentDatabase(server: Server): Promise<PublishedSlots | null> {
  return read((text) => server.query(text));
}

async function read(query: RunQuery): Promise<PublishedSlots | null> {
  const [row] = await query<{ database: string; text: string | null }>(
    `select current_database() as database,
       case when ${hasHoldfastSchema} then obj_description(to_regclass('${table}'), 'pg_class') end as text`,
  );
  try {
    const { epoch, slots, physical = [] } = JSON.parse(row?.text ?? "") as Partial<PublishedSlots>;
    const database = row?.database ?? "";
    return typeof epoch === "number" && Array.isArray(slots) ? { epoch, slots, physical, database } : null;
  } catch {
    return null;
  }
}

export async function publishSlots(server: Server, slots: Omit<PublishedSlots, "database">): Promise<void> {
  const text = `comment on table ${table} is ${quoteText(JSON.stringify(slots))}`;
  await Promise.all([server.query(text), tryInAppDatabase(server, (query) => query(text))]);
}

/** The primary of `epoch` according to the local row of `holdfast.epoch`; null if the row has another epoch. */
export async function primaryOfEpoch(server: Server, epoch: Epoch): Promise<MemberName | null> {
  const epochRow = await readEpochRow(server, epoch);
  return epochRow?.epoch === epoch ? epochRow.member : null;
}
