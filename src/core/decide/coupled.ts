/**
 * Settings of which a standby needs as much as its primary has: what a standby has to start with, and when the primary may have more.
 *
 * COUPLED-1. In a rolling restart, a standby starts with at least as much as any other member wants, even if its own agent does not have
 *     the new topology yet.
 * COUPLED-2. Nobody leads with more than a running standby has.
 *
 * Members whose agents say nothing of these settings, as older versions do, count as if they had enough. `reports` leaves out members
 * that are gone (`machine/restart-reports.ts`), whose last reports would keep these settings high for ever.
 */

import type { CoupledReport } from "../model/database/postgres.ts";
import type { MemberName } from "../model/id.ts";
import type { MemberReport } from "../model/record.ts";

type Reports = ReadonlyMap<MemberName, Pick<MemberReport, "state" | "coupled">>;
type Values = Readonly<Record<string, number>>;

/** COUPLED-1. null: no other member says what it wants. */
export function neededBy(member: MemberName, reports: Reports): Values | null {
  const needed: Record<string, number> = {};
  for (const [name, { coupled }] of reports)
    if (name !== member && coupled)
      for (const [setting, value] of Object.entries(wantedBy(coupled)))
        needed[setting] = Math.max(value, needed[setting] ?? 0);
  return Object.keys(needed).length === 0 ? null : needed;
}

export interface TooLittle {
  readonly member: MemberName;
  readonly because: string;
}

/** COUPLED-2: a standby whose replay would stop if any member led with what it wants; null: there is none. */
export function whoHasTooLittle(holder: MemberName, reports: Reports): TooLittle | null {
  for (const [member, { state, coupled }] of reports) {
    if (member === holder || state !== "standby" || !coupled) continue;
    const needed = neededBy(member, reports) ?? {};
    const low = Object.entries(coupled.has).find(([setting, value]) => value < (needed[setting] ?? 0));
    if (!low) continue;
    const because = `${member} has ${low[0]} = ${low[1]}, and needs ${needed[low[0]]} before another member may become primary with that`;
    return { member, because };
  }
  return null;
}

function wantedBy({ has, wants }: CoupledReport): Values {
  return { ...has, ...wants };
}
