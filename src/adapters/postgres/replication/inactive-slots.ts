/** Reports a user's inactive replication slot that retains much WAL, because its consumer is down or was forgotten. */
import type { MemberDiagnostic } from "../../../core/model/member-diagnostic.ts";
import { psqlInstruction } from "../server/checks/psql-command.ts";
import type { Server } from "../server/server.ts";
import { isHoldfastSlot } from "../server/settings/slot-settings.ts";
import type { Slot } from "./slot-plan.ts";

/** The `wal_status` values of a slot that needs more WAL than `max_wal_size`, and still has it. */
const excessWalStatuses = ["extended", "unreserved"];

/** The diagnostic for the first such slot; null if there is none. */
export function inactiveSlotDiagnostic(server: Server, slots: readonly Slot[]): MemberDiagnostic | null {
  const slot = slots.find(
    ({ name, isActive, status }) =>
      !isActive && !isHoldfastSlot(name) && excessWalStatuses.includes(status ?? ""),
  );
  if (slot === undefined) return null;
  const drop = psqlInstruction(server, `select pg_catalog.pg_drop_replication_slot('${slot.name}')`);
  const text = `no consumer reads the replication slot ${slot.name}, for which PostgreSQL keeps more WAL than max_wal_size; start its consumer, or if it has none, ${drop}`;
  return { key: "unread-slot", urgency: "look", text };
}
