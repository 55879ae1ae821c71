/** Changed settings of a running server that take effect only after a restart. */
import {
  type HotStandbySettings,
  hotStandbySettingNames,
  type PendingSetting,
} from "../../../../core/model/database/postgres.ts";
import { readPrimaryLimits } from "../hot-standby-limits.ts";
import type { Server } from "../server.ts";
import type { PreparedQuery } from "../session.ts";
import { pathsOf } from "../settings/configuration.ts";
import { configuredLimitsOf } from "../settings/settings.ts";
import { autoConfFile, findEdits } from "../storage/manual-edits.ts";

interface Row extends PendingSetting {
  readonly pending: boolean;
}

/**
 * `is` is the current value, and `will` the value after a restart. The configuration is read only if a setting is pending. If
 * several lines set it, the last one counts, except that of ALTER SYSTEM.
 */
const pendingQuery: PreparedQuery = {
  name: "pending-settings",
  text: `
  select s.name, current_setting(s.name) as is, s.pending_restart as pending,
    case when s.pending_restart then
      (select f.setting from pg_file_settings f where lower(f.name) = lower(s.name) and f.sourcefile not like '%/${autoConfFile}'
        order by f.seqno desc limit 1) end as will
  from pg_settings s
  where s.pending_restart or s.name in (${hotStandbySettingNames.map((name) => `'${name}'`).join(", ")})
  order by s.name limit 20`,
};

export interface EffectiveSettings {
  /** Settings that wait for a restart. */
  readonly pending: readonly PendingSetting[];
  readonly hotStandbyLimits: HotStandbySettings;
}

export async function readEffectiveSettings(
  server: Server,
  role: "standby" | "primary",
  timeoutMs: number,
): Promise<EffectiveSettings> {
  const rows = await server.monitoringQuery<Row>(pendingQuery, timeoutMs);
  const pending = rows.filter((row) => row.pending).map(({ name, is, will }) => ({ name, is, will }));
  return {
    pending: [...(await withoutEdits(server, pending)), ...(await loweredByRestart(server, role, rows))],
    hotStandbyLimits: limitsReportOf(server, rows),
  };
}

/** Leaves out what is pending only through ALTER SYSTEM or a manual edit, which a start drops. */
async function withoutEdits(server: Server, pending: readonly PendingSetting[]) {
  if (pending.length === 0) return pending;
  const edits = await findEdits(pathsOf(server.context));
  return pending.filter(({ name, is, will }) => {
    const isEditedIn = (file: string) =>
      edits.get(file)?.some((line) => line.toLowerCase().split(/[\s=]/)[0] === name.toLowerCase());
    return !isEditedIn("postgresql.conf") && !(isEditedIn(autoConfFile) && (will ?? is) === is);
  });
}

/**
 * Reports the limits that must be at least as high on a hot standby as on its primary: their current values, and the
 * configured values that differ.
 */
function limitsReportOf(server: Server, rows: readonly Row[]): HotStandbySettings {
  const configured = configuredLimitsOf(server.context);
  const values = hotStandbySettingNames.map((name) => {
    const current = Number(rows.find((row) => row.name === name)?.is ?? configured[name]);
    return { name, current };
  });
  const differing = values.filter(({ name, current }) => current !== configured[name]);
  return {
    has: Object.fromEntries(values.map(({ name, current }) => [name, current])),
    ...(0 < differing.length && {
      wants: Object.fromEntries(differing.map(({ name }) => [name, configured[name]])),
    }),
  };
}

/**
 * Hot standby limits that a restart would lower. This server has raised them only for its primary, and its file keeps the raised
 * number until the next start.
 */
async function loweredByRestart(
  server: Server,
  role: "standby" | "primary",
  rows: readonly Row[],
): Promise<readonly PendingSetting[]> {
  const configured = configuredLimitsOf(server.context);
  const needed = role === "primary" ? configured : await readPrimaryLimits(server.dataDir);
  return hotStandbySettingNames.flatMap((name) => {
    const row = rows.find((setting) => setting.name === name && !setting.pending);
    const afterRestart = Math.max(configured[name], needed?.[name] ?? Number.POSITIVE_INFINITY);
    return row !== undefined && afterRestart < Number(row.is)
      ? [{ name, is: row.is, will: String(afterRestart) }]
      : [];
  });
}
