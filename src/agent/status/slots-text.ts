/** Warnings about logical replication slots that a change of primary would leave behind, or has left behind. */
import type { MemberReport } from "../../core/model/record.ts";

type Reports = ReadonlyMap<string, MemberReport | undefined>;

/** `leader` is the primary's report, and `all` has every report by member. */
export function slotsText(
  report: MemberReport | undefined,
  leader: MemberReport | undefined,
  all: Reports,
): string {
  const { state, slots = [], lostSlots = [] } = report ?? {};
  const standbys = [...all].filter(([, other]) => other?.state === "standby");
  const areCopied = standbys.some(([, other]) => other?.slotCopies);
  if (state === "primary" && areCopied) return withoutCopy(slots, standbys);
  if (slots.length > 0) {
    const [it, its] = slots.length === 1 ? ["it", "its consumer"] : ["them", "their consumers"];
    return state === "primary"
      ? `${named(slots)}: a change of primary leaves ${it} behind, and ${its} must then start from a new snapshot`
      : `${named(slots)}, left from when this member was the primary: let ${its} finish reading here, or drop ${it}, because PostgreSQL keeps WAL for ${it}`;
  }
  const missing = lostSlots.filter((name) => !leader?.slots?.includes(name));
  if (missing.length === 0) return "";
  const [it, its] = missing.length === 1 ? ["it", "its consumer"] : ["them", "their consumers"];
  return `${named(missing)} did not move to the new primary: create ${it} there, and restart ${its} from a new snapshot`;
}

/** Warnings for a primary whose standbys keep copies of its slots. */
function withoutCopy(
  slots: readonly string[],
  standbys: readonly (readonly [member: string, MemberReport | undefined])[],
): string {
  const lacks = (report: MemberReport | undefined, slot: string) => !report?.slotCopies?.includes(slot);
  const missing = slots.filter((slot) => standbys.some(([, report]) => lacks(report, slot)));
  if (missing.length === 0) return "";
  const where = standbys.filter(([, report]) => missing.some((slot) => lacks(report, slot)));
  const members = where.map(([member]) => member).join(" and ");
  const [has, its] = missing.length === 1 ? ["has", "its consumer"] : ["have", "their consumers"];
  return `${named(missing)} ${has} no copy on ${members} yet: a change of primary would leave ${its} behind; PostgreSQL completes the copy while ${its} can read`;
}

function named(slots: readonly string[]): string {
  return `logical replication slot${slots.length === 1 ? "" : "s"} ${slots.join(", ")}`;
}
