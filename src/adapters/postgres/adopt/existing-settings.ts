/** Reads a cluster's existing settings and access rules, and decides which settings to keep. */
import type { Client } from "pg";
import { managedSettingReason } from "../../../core/model/database/postgres.ts";
import { rowsOf } from "./facts.ts";
import { type HbaRule, quoteHbaToken } from "./hba.ts";

export interface ClassifiedSetting {
  readonly name: string;
  readonly value: string;
  /** Why Holdfast changes the setting. Empty if it is kept. */
  readonly because: string;
}

/** Settings that only describe how the old service found its files and its clients. */
const serviceSettings: Readonly<Record<string, string>> = {
  external_pid_file: "the setting belongs to the former service",
  unix_socket_group: "only its agent may use the socket",
  ident_file: "Holdfast generates this file",
  stats_temp_directory: "the setting belongs to the former service",
  wal_log_hints: "pg_rewind needs it",
  update_process_title: "its agent reads the titles of its processes",
  // The following have no effect on this primary, but would affect its standbys.
  restore_command: "a standby gets its WAL from the primary, and a promotion would wait for this command",
  archive_cleanup_command: "each standby would remove WAL from the archive",
  recovery_end_command: "it would run at each change of primary",
  recovery_min_apply_delay: "each standby would lag by that delay",
  promote_trigger_file: "only the agent may promote a standby",
};

/** With lower values, no standby could be made or follow. */
const minimums: Readonly<Record<string, number>> = { max_wal_senders: 16, max_replication_slots: 10 };

/** The settings in the files, where the last line counts, including those that wait for a restart. */
export async function findSettings(client: Client): Promise<readonly ClassifiedSetting[]> {
  const rows = await rowsOf<{ name: string; value: string }>(
    client,
    `select distinct on (lower(name)) lower(name) as name, setting as value from (
       select name, setting, seqno from pg_file_settings where applied or error = 'setting could not be applied'
       union all
       select name, current_setting(name), 1000000 from pg_settings
         where source = 'command line' and name not in ('config_file', 'data_directory')
       union all
       select 'max_wal_senders', current_setting('max_wal_senders'), 0) as said
     order by lower(name), seqno desc`,
  );
  const isArchived = rows.some(
    ({ name, value }) => name === "archive_mode" && !/^(off|false|no|0)$/i.test(value),
  );
  return rows.map(({ name, value }) => ({ name, value, because: whyReplaced(name, value, isArchived) }));
}

function whyReplaced(name: string, value: string, isArchived: boolean): string {
  const owned = managedSettingReason(name, value).replace("Holdfast sets it: ", "");
  if (owned !== "") return owned;
  if (Object.hasOwn(serviceSettings, name)) return serviceSettings[name] as string;
  if (name === "huge_pages" && /^(on|true|yes|1)$/i.test(value))
    return "a host with too few huge pages could not start its standby; the default, try, uses them when they are available";
  if (name === "lc_messages" && !/^(|c|posix|en)([._].*)?$/i.test(value))
    return `the agent parses the log, which must be in English; for clients: alter database ... set lc_messages = '${value}'`;
  // The recovery of an earlier backup stops where the WAL raises this setting. PostgreSQL's default is enough for a few standbys.
  if (name === "max_wal_senders" && isArchived)
    return 10 <= Number(value)
      ? ""
      : "standbys need 16; to recover an earlier backup past the adoption, set 16 there too";
  const needed = minimums[name];
  return needed !== undefined && Number(value) < needed ? `standbys need ${needed}` : "";
}

/**
 * Returns the rules in matching order. Since PostgreSQL 16 they may span several files, so line numbers are
 * not unique.
 */
export async function findRules(client: Client): Promise<readonly HbaRule[]> {
  return rowsOf<HbaRule>(
    client,
    `select line_number as line, type, database as databases, user_name as users, address, netmask, auth_method as method, options
     from pg_hba_file_rules as r where error is null order by (to_jsonb(r) ->> 'rule_number')::int, line_number`,
  );
}

/** Returns the user name maps. Those in included files are available only through a view. */
export async function findIdent(client: Client, major: number): Promise<readonly string[]> {
  const [row] = await rowsOf<{ text: string | null }>(
    client,
    "select pg_read_file(current_setting('ident_file'), 0, 1000000, true) as text",
  );
  const lines = (row?.text ?? "").split("\n").filter((line) => /^\s*[^#\s]/.test(line));
  // Before PostgreSQL 16, `include` is an ordinary map name.
  if (major < 16 || !lines.some((line) => /^\s*include(_dir|_if_exists)?\s/.test(line))) return lines;
  const mappings = await rowsOf<{ map: string; system: string; role: string }>(
    client,
    `select map_name as map, sys_name as system, pg_username as role from pg_ident_file_mappings as m
     where error is null order by (to_jsonb(m) ->> 'map_number')::int`,
  );
  return mappings.map((one) => [one.map, one.system, one.role].map(quoteHbaToken).join(" "));
}
