/**
 * Checks a running server's settings, access rules, collation versions and password expiry: periodically, and soon after a
 * change.
 */
import {
  type AsyncCommits,
  type HotStandbySettings,
  managedSettingReason,
  type PendingSetting,
} from "../../../../core/model/database/postgres.ts";
import type { SpanMs } from "../../../../core/model/time.ts";
import { BackgroundTask } from "../../background-task.ts";
import { quoteIdentifier } from "../quote.ts";
import type { Server } from "../server.ts";
import type { PreparedQuery } from "../session.ts";
import { pathsOf } from "../settings/configuration.ts";
import { cronWarning } from "../settings/cron-settings.ts";
import { enforcedSettings, type Settings, userSettingsOf } from "../settings/settings.ts";
import { autoConfFile } from "../storage/manual-edits.ts";
import { AsyncCommitWatch } from "./async-commits.ts";
import { editWarnings } from "./edit-warnings.ts";
import { archivingWarning } from "./failed-archiving.ts";
import { LogAdvice } from "./log-advice.ts";
import { missingExtensions } from "./missing-extensions.ts";
import { readEffectiveSettings } from "./pending-settings.ts";
import { psqlInstruction } from "./psql-command.ts";
import { findSandboxConflicts } from "./sandbox-conflicts.ts";
import { wraparoundWarning } from "./wraparound.ts";

const everyMs: SpanMs = 6000;
/** After this time, each server process has reloaded its configuration files. */
const reloadedAfterMs: SpanMs = 300;

export class SettingsWatch {
  readonly #server: Server;
  readonly #logAdvice = new LogAdvice();
  readonly #fileCheck = new BackgroundTask();
  #logWarning = "";
  #editWarnings: readonly string[] = [];
  #serverWarnings: readonly string[] = [];
  #fileSettings: Settings = {};
  #nextAt = 0;
  #nextFileCheckAt = 0;
  #hasAllExtensions = false;
  #loadedAt = "";
  #userAltered: readonly string[] = [];
  /** Holdfast-managed settings that were changed externally; null if there are none. */
  changed: ChangedSettings | null = null;
  /** Settings that wait for a restart. */
  pending: readonly PendingSetting[] = [];
  /** Settings that must be at least as high on a standby as on its primary, such as `max_connections`. */
  hotStandbyLimits: HotStandbySettings | undefined;
  asyncCommits: readonly AsyncCommits[] = [];
  readonly #asyncCommitWatch: AsyncCommitWatch;

  constructor(server: Server) {
    this.#server = server;
    this.#asyncCommitWatch = new AsyncCommitWatch(server);
  }

  /** The warnings of the last check, joined by semicolons; empty if there are none. */
  get warnings(): string {
    return [...this.#serverWarnings, this.#logWarning, ...this.#editWarnings].filter(Boolean).join("; ");
  }

  /** `loadedAt`: when the server last read its files. */
  async refresh(role: "standby" | "primary", loadedAt: string, timeoutMs: number): Promise<void> {
    if (loadedAt !== this.#loadedAt && this.#nextFileCheckAt < performance.now()) {
      // Limit retries, because a server that always times out on this query would count as hung.
      this.#nextFileCheckAt = performance.now() + everyMs;
      const found = await changedSettings(this.#server, timeoutMs);
      this.changed = found.names.length > 0 ? found : null;
      if (found.userAltered.join() !== this.#userAltered.join()) this.refreshSoon();
      this.#userAltered = found.userAltered;
      this.#fileSettings = found.all;
      this.#loadedAt = loadedAt;
      this.#nextFileCheckAt = 0;
    }
    if (performance.now() < this.#nextAt) return;
    this.#nextAt = performance.now() + everyMs;
    const { pending, hotStandbyLimits } = await readEffectiveSettings(this.#server, role, timeoutMs);
    this.pending = pending;
    this.hotStandbyLimits = hotStandbyLimits;
    this.asyncCommits = role === "primary" ? await this.#asyncCommitWatch.check(timeoutMs) : [];
    const { store } = this.#server.context.conf;
    const warnings = [
      this.#alterSystemWarning(),
      ...this.#sandboxWarnings(),
      role === "primary" ? cronWarning(this.#fileSettings, store.name) : "",
      await hbaWarning(this.#server, timeoutMs),
      await collationWarning(this.#server, timeoutMs),
      role === "primary" ? await expiredPasswords(this.#server, timeoutMs) : "",
      role === "primary" ? await wraparoundWarning(this.#server, timeoutMs) : "",
      role === "primary" ? await archivingWarning(this.#server, timeoutMs) : "",
      // A primary instead reports the extensions that it could not create.
      role === "standby" && !this.#hasAllExtensions ? await missingExtensions(this.#server, timeoutMs) : "",
    ];
    // Stop checking once all are installed: packages stay, and the query reads a control file for each extension.
    this.#hasAllExtensions ||= role === "standby" && warnings.at(-1) === "";
    this.#serverWarnings = warnings;
    // This runs in the background, so that a slow disk delays no inspection.
    this.#fileCheck.run(0, async () => {
      this.#logWarning = await this.#logAdvice.check(this.#server.logFile, performance.now());
      this.#editWarnings = await editWarnings(
        pathsOf(this.#server.context),
        store.name,
        this.#userAltered.length > 0,
      );
    });
  }

  /** Warns about ALTER SYSTEM settings: the next start rewrites postgresql.auto.conf, and other members do not have them. */
  #alterSystemWarning(): string {
    if (this.#userAltered.length === 0) return "";
    const { member, store } = this.#server.context.conf;
    return `ALTER SYSTEM has set ${this.#userAltered.join(", ")} on ${member.name} alone, until its next start: to keep that on all members, put it into DataStore/${store.name} spec.settings`;
  }

  /** Covers the settings that no rollout checks: those of ALTER SYSTEM, of an adopted cluster and of the agent's options. */
  #sandboxWarnings(): readonly string[] {
    const { conf } = this.#server.context;
    const altered = Object.fromEntries(this.#userAltered.map((line) => line.split(/ = (.*)/s)));
    return findSandboxConflicts(conf.member.dataDir, { ...userSettingsOf(conf), ...altered });
  }

  /** Called after a change of the server's files, or after its start. */
  refreshSoon(): void {
    this.#nextAt = performance.now() + reloadedAfterMs;
  }
}

/**
 * Finds lines of `pg_hba.conf` that the installed PostgreSQL cannot read. A running server keeps the previous rules, but would
 * not start with this file.
 */
const hbaErrorsQuery: PreparedQuery = {
  name: "refused-rules",
  text: "select line_number as line, error from pg_hba_file_rules where error is not null order by 1 limit 3",
};

/** Returns a one-sentence warning, or an empty string if all `pg_hba.conf` lines can be read or the topology adds none. */
export async function hbaWarning(server: Server, timeoutMs: number): Promise<string> {
  const { member, store } = server.context.conf;
  if (!store.hba?.length) return "";
  const rows = await server.monitoringQuery<{ line: number; error: string }>(hbaErrorsQuery, timeoutMs);
  if (rows.length === 0) return "";
  const errors = rows.map(({ line, error }) => `line ${line}: ${error}`).join("; ");
  return `${member.name} keeps its old pg_hba.conf, because it cannot read the rules in DataStore/${store.name} spec.hba (${errors})`;
}

/**
 * Finds databases whose indexes were built with another version of the collation library (`recorded`) than this host has (`actual`).
 * Built-in collations have no version, or one that is the same in all builds.
 */
const collationVersionsQuery: PreparedQuery = {
  name: "collations",
  text: `
  select datname as name, datcollversion as recorded, pg_database_collation_actual_version(oid) as actual
  from pg_database where datallowconn and datcollversion <> pg_database_collation_actual_version(oid)
  order by datname limit 5`,
};

/** Returns a one-sentence warning, or an empty string if PostgreSQL knows of no collation version mismatch. */
export async function collationWarning(server: Server, timeoutMs: number): Promise<string> {
  const rows = await server.monitoringQuery<{ name: string; recorded: string; actual: string }>(
    collationVersionsQuery,
    timeoutMs,
  );
  const [first] = rows;
  if (first === undefined) return "";
  const { member } = server.context.conf;
  return `${member.name} has version ${first.actual} of the collation library, and the indexes of ${rows.map(({ name }) => name).join(", ")} were made with ${first.recorded}: as primary it could miss rows; install the same version on all hosts, or REINDEX after a failover`;
}

/**
 * Finds roles whose password has expired, which PostgreSQL reports to clients as a wrong password. Only recent expiries are
 * reported, because operators also let passwords expire on purpose.
 */
const expiredPasswordsQuery: PreparedQuery = {
  name: "expired-passwords",
  text: `select rolname as role, to_char(rolvaliduntil at time zone 'UTC', 'YYYY-MM-DD HH24:MI') as at from pg_authid
    where rolcanlogin and rolpassword is not null and rolvaliduntil between now() - interval '3 days' and now()
    order by rolvaliduntil desc limit 3`,
};

/** Returns a one-sentence warning about expired passwords, or an empty string if no warning is due. */
export async function expiredPasswords(server: Server, timeoutMs: number): Promise<string> {
  const rows = await server.monitoringQuery<{ role: string; at: string }>(expiredPasswordsQuery, timeoutMs);
  const [first] = rows;
  if (first === undefined) return "";
  const roles = rows.map(({ role, at }) => `${role} (${at} UTC)`).join(", ");
  const fix = psqlInstruction(server, `alter role ${quoteIdentifier(first.role)} valid until 'infinity'`);
  return `PostgreSQL refuses new sessions of roles whose password has expired: ${roles}; to make the password valid again, ${fix}`;
}

const fileSettingsQuery: PreparedQuery = {
  name: "settings-in-files",
  text: `
  select distinct on (lower(name)) lower(name) as name, setting as value, sourcefile like '%/${autoConfFile}' as altered
  from pg_file_settings where name is not null order by lower(name), seqno desc`,
};

interface FileRow {
  readonly name: string;
  readonly value: string | null;
  readonly altered: boolean;
}

export interface ChangedSettings {
  /** Every setting in the files. */
  readonly all: Settings;
  /** The Holdfast-managed settings that were changed. */
  readonly names: readonly string[];
  /** Whether any of them was changed in postgresql.conf, rather than only by ALTER SYSTEM. */
  readonly isInPostgresqlConf: boolean;
  /** Permitted settings that ALTER SYSTEM has set on this member until its next start, such as `work_mem = 64MB`. */
  readonly userAltered: readonly string[];
}

/**
 * Finds Holdfast-managed settings that were changed externally on a running server. ALTER SYSTEM writes a file that PostgreSQL
 * reads last, so it would override every value that Holdfast writes.
 */
export async function changedSettings(server: Server, timeoutMs: number): Promise<ChangedSettings> {
  const rows = await server.monitoringQuery<FileRow>(fileSettingsQuery, timeoutMs);
  const changed = rows.filter(({ name, value, altered }) =>
    altered ? managedSettingReason(name, value ?? "") !== "" : (enforcedSettings[name] ?? value) !== value,
  );
  return {
    all: Object.fromEntries(rows.map(({ name, value }) => [name, value ?? ""])),
    names: changed.map(({ name }) => name),
    isInPostgresqlConf: changed.some(({ altered }) => !altered),
    userAltered: rows
      .filter((row) => row.altered && !changed.includes(row))
      .map(({ name, value }) => `${name} = ${value}`),
  };
}
