/**
 * Decides from pg_replication_slots which physical slots a member creates and drops, so that standbys can synchronize logical
 * slots. The decisions need no connection.
 *
 * - SLOT-1. Each standby uses a physical slot on its upstream, which retains the catalog rows that synchronized slots need.
 *   Every member creates these slots before a standby uses them, standbys included, because any of them may be the next
 *   primary.
 * - SLOT-4. The slot of an absent standby is recreated after a while, and then retains neither WAL nor old rows.
 */
import type { InstantMs } from "../../../core/model/time.ts";
import type { Server } from "../server/server.ts";
import { isHoldfastSlot } from "../server/settings/slot-settings.ts";

export interface PhysicalSlot {
  readonly name: string;
  readonly isLogical: boolean;
  readonly isActive: boolean;
  /** The slot's `restart_lsn`; null if it retains no WAL. */
  readonly restartLsn: string | null;
}

export interface Slot extends PhysicalSlot {
  /** The WAL sender that serves the slot's consumer. */
  readonly pid: number | null;
  /** PostgreSQL's `wal_status`. A slot with `lost` is no longer usable. */
  readonly status: string | null;
  /** Whether the slot is synchronized to standbys. */
  readonly failover: boolean | null;
  /** Whether the slot was synchronized from a primary. */
  readonly synced: boolean | null;
}

/** A change to a slot. Only physical slots are created, and a new one retains nothing until a client uses it. */
export interface SlotChange {
  readonly kind: "create" | "drop" | "recreate";
  readonly name: string;
}

/** A member's role in slot management at one inspection. */
export type SlotRole =
  | "primary"
  /** A standby that streams from the primary of its epoch. */
  | "streaming"
  /** A sealed standby may be the next primary, so its slots are left unchanged. */
  | "detached";

export function slotRoleOf(epoch: number, isStandby: boolean, streams: boolean): SlotRole {
  if (epoch === 0 || (isStandby && !streams)) return "detached";
  return isStandby ? "streaming" : "primary";
}

/** Consumers stop waiting for a standby that has not used its slot for this long. */
const consumersWaitForMs = 20_000;
/** How long WAL and rows are kept for an absent standby; `wal_keep_size` then bounds what it can miss. */
const retainedForMs = 60_000;

/** Physical slot -> when it was first seen inactive. */
export type IdleSlots = ReadonlyMap<string, InstantMs>;

/**
 * Plans the slots of a primary that has logical slots. `peerSlots` are the slots of all other members, and `awaited` those that
 * consumers wait for.
 */
export function planPrimarySlots(
  slots: readonly Slot[],
  peerSlots: readonly string[],
  before: IdleSlots,
  now: InstantMs,
): {
  readonly changes: readonly SlotChange[];
  readonly idle: IdleSlots;
  readonly awaited: ReadonlySet<string>;
} {
  const idle = new Map<string, InstantMs>();
  const awaited = new Set<string>();
  const changes: SlotChange[] = [];
  for (const name of peerSlots) {
    const slot = findPhysical(slots, name);
    if (!slot?.isActive) idle.set(name, before.get(name) ?? now);
    const idleMs = now - (idle.get(name) ?? now);
    if (idleMs < consumersWaitForMs) awaited.add(name);
    if (slot === undefined) changes.push({ kind: "create", name });
    // SLOT-4
    else if (retainsWalWhileInactive(slot) && (slot.status === "lost" || retainedForMs < idleMs))
      changes.push({ kind: "recreate", name });
  }
  return { changes, idle, awaited };
}

/** SLOT-1, SLOT-4. Plans the slots of a standby, which may be a former primary that still retains WAL for its old standbys. */
export function planStandbySlots(
  slots: readonly Slot[],
  peerSlots: readonly string[],
): readonly SlotChange[] {
  return peerSlots.flatMap((name): readonly SlotChange[] => {
    const slot = findPhysical(slots, name);
    if (slot === undefined) return [{ kind: "create", name }];
    return retainsWalWhileInactive(slot) ? [{ kind: "recreate", name }] : [];
  });
}

/** Drops the standbys' physical slots, which are unnecessary when there is no logical slot. */
export function planSlotCleanup(slots: readonly Slot[]): readonly SlotChange[] {
  return slots
    .filter(({ name, isLogical, isActive }) => !isLogical && !isActive && isHoldfastSlot(name))
    .map(({ name }) => ({ kind: "drop", name }));
}

const findPhysical = (slots: readonly Slot[], name: string): Slot | undefined =>
  slots.find((slot) => !slot.isLogical && slot.name === name);

const retainsWalWhileInactive = ({ isActive, restartLsn }: Slot): boolean => !isActive && restartLsn !== null;

export async function changeSlots(
  server: Pick<Server, "query">,
  changes: readonly SlotChange[],
): Promise<void> {
  for (const { kind, name } of changes) {
    if (kind !== "create") await server.query("select pg_drop_replication_slot($1)", [name]);
    if (kind !== "drop") await server.query("select pg_create_physical_replication_slot($1)", [name]);
  }
}
