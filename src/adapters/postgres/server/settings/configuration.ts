/** Builds and writes a server's postgresql.conf, pg_hba.conf and pg_ident.conf. */

import dns from "node:dns";
import { readFile } from "node:fs/promises";
import { isIP } from "node:net";
import { userInfo } from "node:os";
import { join } from "node:path";
import { refuseIncrementals } from "../../../../core/archive/incremental.ts";
import { managedSettingReason } from "../../../../core/model/database/postgres.ts";
import { jsonIfAny } from "../../../../host/files/json.ts";
import { textNoFollow } from "../../../../host/files/no-follow.ts";
import { findLowSettings, maxLimits, readPrimaryLimits } from "../hot-standby-limits.ts";
import type { OsUser } from "../os-user.ts";
import { writeDurable } from "../storage/durable-file.ts";
import {
  autoConfFile,
  type Files,
  type MemberPaths,
  saveEdits,
  withChecksums,
} from "../storage/manual-edits.ts";
import {
  configuredLimitsOf,
  defaultsFile,
  hbaConf,
  hostsOfMembers,
  identConf,
  postgresqlConf,
  type ServerConfig,
  type Settings,
} from "./settings.ts";
import { measureWal, withWalBudget } from "./wal-budget.ts";

interface ConfigurationContext {
  readonly conf: ServerConfig;
  readonly account: OsUser;
  readonly stateDir: string;
  /** Logs a line for operators. */
  readonly log?: ((text: string) => void) | undefined;
  readonly binaries: { readonly major: number; readonly version: string };
  /** Minimums for a standby's limits, such as `max_connections`, that its WAL does not require yet (COUPLED-1). */
  readonly minimumLimits?: Readonly<Record<string, number>> | undefined;
}

/** Whether a standby starts with higher limits than its configuration and its data require (COUPLED-1). */
export async function startsWithRaisedSettings(context: ConfigurationContext): Promise<boolean> {
  const { conf, minimumLimits } = context;
  const required = maxLimits(await readPrimaryLimits(conf.member.dataDir), configuredLimitsOf(context));
  return 0 < findLowSettings(required, maxLimits(null, minimumLimits)).length;
}

export async function configurationFor(
  context: ConfigurationContext,
  role: "standby" | "primary",
): Promise<Files> {
  const { conf, log } = context;
  const needed =
    role === "standby"
      ? maxLimits(await readPrimaryLimits(conf.member.dataDir), context.minimumLimits)
      : null;
  const low = findLowSettings(configuredLimitsOf(context), needed);
  for (const { name, current, needed: value } of low)
    log?.(
      `${conf.member.name} starts with ${name} = ${value}, to match its primary, instead of ${current}: a lower value would stop WAL replay`,
    );
  const resolved = await resolveHosts(hostsOfMembers(conf.store));
  const hostDefaults = { ...(await defaultsFor(conf)), ...summarySettings(context) };
  return {
    ...accessFiles(context, resolved),
    "postgresql.conf": withChecksums(
      conf.member.name,
      postgresqlConf({ ...conf, hostDefaults }, resolved, low),
    ),
  };
}

/** The defaults of this cluster, and those that fit this host's memory and disk. */
async function defaultsFor({ member: { dataDir }, hostDefaults }: ServerConfig): Promise<Settings> {
  const stored = await readFile(join(dataDir, defaultsFile), "utf8").catch(() => "{}");
  const space = await measureWal(dataDir).catch(() => null);
  return {
    ...(jsonIfAny(stored) as Settings | null),
    ...(space ? withWalBudget(hostDefaults, space.budgetMb) : hostDefaults),
  };
}

/** Any member may be copied, and needs WAL summaries since the last full backup. In older versions the summarizer can also get stuck, and keep all WAL. */
function summarySettings({ conf, binaries }: ConfigurationContext): Settings {
  const everyMs = conf.store.archive?.fullBackupEveryMs;
  if (everyMs === undefined || refuseIncrementals(binaries.version) !== null) return {};
  return { summarize_wal: "on", wal_summary_keep_time: `${Math.ceil(everyMs / 86_400_000) + 2}d` };
}

/** The client authentication files: pg_hba.conf and pg_ident.conf. */
export async function accessFilesFor(context: ConfigurationContext): Promise<Files> {
  return accessFiles(context, await resolveHosts(hostsOfMembers(context.conf.store)));
}

function accessFiles(
  { account, conf }: ConfigurationContext,
  resolved: ReadonlyMap<string, readonly string[]>,
): Files {
  const users = [...new Set([account.name, agentUserName()])].filter((name) => name !== "");
  return {
    "pg_ident.conf": withChecksums(conf.member.name, identConf(users, conf.adopted)),
    "pg_hba.conf": withChecksums(conf.member.name, hbaConf(conf, resolved, users)),
  };
}

export function pathsOf({ conf: { member }, stateDir, account }: ConfigurationContext): MemberPaths {
  return { member: member.name, dataDir: member.dataDir, stateDir, account };
}

export async function writeFiles(
  context: ConfigurationContext,
  files: Files,
  write = writeDurable,
): Promise<void> {
  const paths = pathsOf(context);
  await saveEdits(paths, files);
  for (const [name, text] of Object.entries(files))
    await write(join(paths.dataDir, name), text, paths.account);
}

/** Files whose content differs from that on disk. */
export async function changedFiles({ conf }: ConfigurationContext, files: Files): Promise<Files> {
  const changed: Record<string, string> = {};
  for (const [name, text] of Object.entries(files)) {
    const onDisk = await readFile(join(conf.member.dataDir, name), "utf8").catch(() => null);
    if (onDisk !== text) changed[name] = text;
  }
  return changed;
}

/** The text of postgresql.auto.conf without Holdfast-managed settings; null if it contains none. */
export async function autoConfWithoutManaged(dataDir: string): Promise<string | null> {
  const text = await readFile(join(dataDir, autoConfFile), textNoFollow).catch(() => "");
  const lines = text.split("\n");
  const remaining = lines.filter((line) => {
    const [, name = "", value = ""] = /^\s*([\w.]+)\s*=?\s*'?([^']*)/.exec(line) ?? [];
    return managedSettingReason(name, value) === "";
  });
  return remaining.length === lines.length ? null : remaining.join("\n");
}

/** The name of the agent's own user, as PostgreSQL sees it at its socket. Returns an empty string if the user has no name. */
function agentUserName(): string {
  try {
    return userInfo().username;
  } catch {
    return "";
  }
}

/** Cached names resolve at once. If DNS times out, PostgreSQL still starts and follows its upstream. */
const lookupTimeoutMs = 300;

/**
 * Resolves `host` for PostgreSQL, which would otherwise block on DNS in libpq and in pg_hba.conf, and trust the responses. The
 * list is empty if `host` is already an address, or no address was found in time.
 */
export function resolveHost(host: string): Promise<readonly string[]> {
  if (isIP(host) !== 0) return Promise.resolve([]);
  return new Promise((resolve) => {
    const timer = setTimeout(resolve, lookupTimeoutMs, []);
    // The function is looked up at each call, because it may have been replaced by the cache.
    dns.lookup(host, { all: true }, (error, resolved) => {
      clearTimeout(timer);
      resolve(error ? [] : resolved.map(({ address }) => address));
    });
  });
}

/** Host name -> its addresses, for the names that were resolved. */
export async function resolveHosts(
  hosts: readonly string[],
): Promise<ReadonlyMap<string, readonly string[]>> {
  const resolved = await Promise.all(hosts.map(async (host) => [host, await resolveHost(host)] as const));
  return new Map(resolved.filter(([, addresses]) => addresses.length > 0));
}
