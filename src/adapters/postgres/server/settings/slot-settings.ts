/** Renders the settings in `holdfast.role.conf` that synchronize logical replication slots to standbys. */
import type { MemberName } from "../../../../core/model/id.ts";
import { blockAllCommitsNames, conninfoText, type RoleSettings, standbyName } from "./settings.ts";

/** Name of the physical slot of a standby. PostgreSQL allows lowercase letters, digits and underscores. */
export function slotOf(member: MemberName): string {
  return slotOfStandbyName(standbyName(member, 0));
}

/** Whether a slot belongs to Holdfast. Temporary slots have other names. */
export const isHoldfastSlot = (name: string): boolean => name.startsWith("holdfast_");

/**
 * Keeps WAL for archives on every member (`archive/slot.ts`). No standby and no consumer uses it: a member named `archive` has the slot
 * `holdfast_archive`.
 */
export const archiveSlot = "holdfast__archive";

function slotOfStandbyName(name: string): string {
  return `holdfast_${name.replace(/_e\d+$/, "").replace(/[^a-z0-9_]/g, "_")}`;
}

/**
 * `standbySlots`: physical slots that this server has for its standbys. A primary sends a change to a consumer only after every standby that
 * commits wait for has it (SLOT-2); a frozen primary waits for all standbys. `major`: PostgreSQL copies slots from 17 on; before,
 * Holdfast does (`logical-slot-sync.ts`).
 */
export function slotSettings(
  { conninfo, syncNames, slot }: RoleSettings,
  standbySlots: ReadonlySet<string>,
  major: number,
): string {
  if (conninfo !== "") {
    if (slot === undefined || slot === "") return "";
    const syncLine = major < 17 ? "" : "sync_replication_slots = on\n";
    return `primary_slot_name = '${slot}'\nhot_standby_feedback = on\n${syncLine}`;
  }
  if (standbySlots.size === 0) return "";
  const syncSlots = [...syncNames.matchAll(/"([^"]+)"/g)].map(([, name]) =>
    slotOfStandbyName(name as string),
  );
  const awaited =
    syncNames === blockAllCommitsNames
      ? [...standbySlots]
      : syncSlots.filter((name) => standbySlots.has(name));
  return `synchronized_standby_slots = '${awaited.sort().join(", ")}'\n`;
}

/** The same role with this slot. PostgreSQL copies logical slots over an ordinary connection, which needs a database. */
export function withSlot(role: RoleSettings, slot: string, database: string): RoleSettings {
  if (slot === "") return { ...role, slot };
  const conninfo = `${role.conninfo.replace(dbnamePattern, "")} ${conninfoText({ dbname: database })}`;
  return { ...role, conninfo, slot };
}

const dbnamePattern = / ?\bdbname='((?:[^'\\]|\\.)*)'/;

/** The `dbname` of a connection string; empty if it has none. */
export function databaseIn(conninfo: string): string {
  return dbnamePattern.exec(conninfo)?.[1]?.replace(/\\(.)/g, "$1") ?? "";
}

/** Reads the text of a role file. */
export function parseRoleFile(text: string): RoleSettings {
  const setting = (name: string) =>
    new RegExp(`^${name} = '(.*)'$`, "m").exec(text)?.[1]?.replace(/''/g, "'").replace(/\\\\/g, "\\") ?? "";
  return {
    conninfo: setting("primary_conninfo"),
    syncNames: setting("synchronous_standby_names"),
    slot: setting("primary_slot_name"),
  };
}
