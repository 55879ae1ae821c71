/**
 * Finds the parts of a topology that can make PostgreSQL run a command or load a library, and so need the host's permission.
 *
 * Each permission is one line of text, as it appears in a host's allow list.
 */

import { defaultRole, type PostgresConfig } from "../model/database/postgres.ts";
import { hostOf } from "../model/hosts.ts";
import type { HostName } from "../model/id.ts";
import type { Topology } from "../model/topology.ts";

export function permissionsNeeded({ dataStores }: Topology, host: HostName): readonly string[] {
  const local = dataStores.filter(({ members }) => members.some((member) => hostOf(member) === host));
  return [...new Set(local.flatMap(permissionsFor))];
}

export function permissionsFor(config: PostgresConfig): readonly string[] {
  const { settings = {}, preload = [], databases = [], roles = [], hba = [] } = config;
  return [
    ...preload.flatMap(libraries),
    ...Object.entries(settings).flatMap(([name, value]) => forSetting(name.toLowerCase(), value.trim())),
    ...databases.flatMap(({ extensions }) => extensions.map((name) => `extension ${name}`)),
    // Any other role may be a superuser, who can run programs with COPY.
    ...roles.flatMap(({ name, memberOf }) =>
      memberOf.filter((group) => !safeGroups.includes(group)).map((group) => `grant ${group} to ${name}`),
    ),
    ...hba.flatMap((rule) => (safeRule.test(rule.trim()) ? [] : `hba ${rule.trim()}`)),
  ];
}

const libraries = (list: string) => list.split(",").map((name) => `library ${name.trim()}`);

function forSetting(name: string, value: string): readonly string[] {
  if (value === "") return [];
  if (/^\w+_librar(y|ies)$/.test(name)) return libraries(value);
  return isSafeSetting(name, value) ? [] : [`setting ${name} = ${value}`];
}

function isSafeSetting(name: string, value: string): boolean {
  if (safeText.test(name)) return true;
  if (namesCodeOrPath.test(name)) return false;
  // An extension may take even a single word for the name of a function or a program.
  return numberOrBoolean.test(value) || (!name.includes(".") && /^[\w .-]+$/.test(value));
}

/** Covers every such setting of PostgreSQL 15 to 19. Check it against `postgres --describe-config` for a new version. */
const namesCodeOrPath = /(command|library|libraries|provider|path|file|filename|dir|directory|directories)$/;
/** Settings whose text PostgreSQL neither runs nor opens. */
const safeText =
  /^(search_path|datestyle|(log_)?timezone|log_(line_prefix|destination|connections)|temp_tablespaces|ssl_(ciphers|tls13_ciphers|groups)|(pg_stat_statements|auto_explain|pgaudit)\.\w+)$/;
const numberOrBoolean = /^(on|off|true|false|-?[\d.]+ ?([kMGT]?B|us|ms|s|min|h|d)?)$/i;

const safeGroups = [
  defaultRole,
  "pg_monitor",
  "pg_read_all_data",
  "pg_read_all_settings",
  "pg_read_all_stats",
  "pg_write_all_data",
];

/** Other methods load modules, or may admit a superuser without its password. */
const safeRule = /^(local|host\w*\s+[\w+,-]*\w)\s+[\w+,-]*\w\s+[\w+,./:-]*\w\s+(scram-sha-256|md5|reject)$/;
