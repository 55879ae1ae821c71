/**
 * Orders changes to hot standby settings, such as `max_connections`, which PostgreSQL requires to be at least as high on a
 * standby as on its primary.
 *
 * COUPLED-1. In a rolling restart, a standby starts with the highest value that any other member wants, even if its own agent
 *   does not have the new topology yet.
 * COUPLED-2. No member becomes primary with a higher value than a running standby has.
 *
 * Members whose agents are too old to report these settings are assumed to have enough. `reports` excludes unreachable
 * members (`machine/reports.ts`), whose last reports would keep the values high forever.
 */

import type { HotStandbySettings } from "../model/database/postgres.ts";
import type { MemberName } from "../model/id.ts";
import type { MemberReport } from "../model/record.ts";

type Reports = ReadonlyMap<MemberName, Pick<MemberReport, "state" | "coupled">>;
type Values = Readonly<Record<string, number>>;

/** The minimum values for a standby's next start (COUPLED-1), or null if no other member reports any. */
export function minimumSettingsFor(member: MemberName, reports: Reports): Values | null {
  const needed: Record<string, number> = {};
  for (const [name, { coupled: settings }] of reports)
    if (name !== member && settings)
      for (const [setting, value] of Object.entries(wantedBy(settings)))
        needed[setting] = Math.max(value, needed[setting] ?? 0);
  return Object.keys(needed).length === 0 ? null : needed;
}

export interface SettingShortfall {
  readonly member: MemberName;
  readonly because: string;
}

/** Finds a standby whose replay would pause if another member became primary with its wanted values (COUPLED-2). */
export function findSettingShortfall(holder: MemberName, reports: Reports): SettingShortfall | null {
  for (const [member, { state, coupled: settings }] of reports) {
    if (member === holder || state !== "standby" || !settings) continue;
    const needed = minimumSettingsFor(member, reports) ?? {};
    const tooLow = Object.entries(settings.has).find(([setting, value]) => value < (needed[setting] ?? 0));
    if (!tooLow) continue;
    const because = `${member} has ${tooLow[0]} = ${tooLow[1]}, and needs ${needed[tooLow[0]]} before another member may become primary with that value`;
    return { member, because };
  }
  return null;
}

function wantedBy({ has: running, wants: configured }: HotStandbySettings): Values {
  return { ...running, ...configured };
}
