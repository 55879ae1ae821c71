/** Runs initdb and pg_upgrade for a member's next major version. */
import { existsSync } from "node:fs";
import { readdir, readFile } from "node:fs/promises";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { ScratchServer } from "../backup/scratch-server.ts";
import { DatabaseError } from "../database-error.ts";
import { toolOptions } from "../server/client.ts";
import type { Binaries } from "../server/process/binaries.ts";
import { runTool } from "../server/process/postmaster.ts";
import type { Server } from "../server/server.ts";
import { quoteSetting, type Settings } from "../server/settings/settings.ts";
import { writeUnsynced } from "../server/storage/durable-file.ts";
import { tablespacesOf } from "../server/storage/tablespaces.ts";
import type { Workspace } from "./directories.ts";
import { queryMember } from "./member-queries.ts";
import { upgradeSandbox } from "./sandbox.ts";

/** What the new cluster must have in common with the old one. */
export interface ClusterFacts {
  readonly installUser: string;
  readonly hasChecksums: boolean;
  readonly segmentMegabytes: number;
  readonly preload: string;
  /** Settings that the data, its schema and its slots depend on. */
  readonly limits: Settings;
}

export async function readClusterFacts(server: Server): Promise<ClusterFacts> {
  const [facts] = await queryMember<ClusterFacts>(
    server,
    `select (select rolname from pg_roles where oid = 10) as "installUser",
      current_setting('data_checksums')::bool as "hasChecksums",
      (pg_size_bytes(current_setting('wal_segment_size')) >> 20)::int as "segmentMegabytes",
      current_setting('shared_preload_libraries') as preload,
      (select json_object_agg(name, setting) from pg_settings where name in ('max_connections', 'max_locks_per_transaction',
        'max_prepared_transactions', 'max_replication_slots', 'max_active_replication_origins', 'max_wal_senders', 'wal_level')
        or name = 'output_plugin_libraries' and setting <> boot_val) as limits`,
  );
  return facts as ClusterFacts;
}

export async function findUpgradePrograms(server: Server, major: number): Promise<Binaries> {
  const binaries = await server.context.findPrograms(major);
  const missing = [
    ...["pg_upgrade", "pg_dump", "pg_restore", "vacuumdb"].map((name) => join(binaries.binDir, name)),
    join(server.context.binaries.binDir, "pg_controldata"),
  ].find((path) => !existsSync(path));
  if (missing === undefined) return binaries;
  throw new DatabaseError(
    "HOLDFAST_PG_NOT_FOUND",
    `${missing} is missing: install the server and client packages of PostgreSQL ${server.context.binaries.major} and ${major}`,
  );
}

export interface NewCluster {
  readonly workspace: Workspace;
  readonly binaries: Binaries;
  readonly facts: ClusterFacts;
  /** Not started. */
  readonly scratch: ScratchServer;
}

/** Creates the empty cluster. pg_upgrade copies encoding and locale from the old one. */
export async function createCluster(
  server: Server,
  workspace: Workspace,
  binaries: Binaries,
  signal: AbortSignal,
): Promise<NewCluster> {
  const { account } = server.context;
  const { root, newData } = workspace;
  const facts = await readClusterFacts(server);
  // Checksums are on by default from version 18.
  const withoutChecksums = binaries.major < 18 ? [] : ["--no-data-checksums"];
  const checksums = facts.hasChecksums ? ["--data-checksums"] : withoutChecksums;
  const args = [
    ...["-D", newData, "-U", facts.installUser, "-A", "trust", "-E", "UTF8", "--no-locale", "--no-sync"],
    ...[`--wal-segsize=${facts.segmentMegabytes}`, ...checksums],
  ];
  const access = { writable: [root] };
  await runTool({ binaries, account, program: binaries.initdb, args, access, cwd: root, signal });
  const scratch = await ScratchServer.prepare({ place: root, dataDir: newData, binaries, account });
  await configure(server, newData, facts);
  return { workspace, binaries, facts, scratch };
}

/** Some extensions cannot be dumped or restored without their preloaded library. A member empties this file at its start. */
function configure(server: Server, data: string, { limits, preload }: ClusterFacts): Promise<void> {
  const settings = { ...limits, shared_preload_libraries: preload, fsync: "off", jit: "off" };
  const lines = Object.entries(settings).map(([name, value]) => `${name} = ${quoteSetting(value)}\n`);
  return writeUnsynced(join(data, "postgresql.auto.conf"), lines.join(""), server.context.account);
}

/**
 * `check`: only reads the running member. `link`: upgrades the stopped scratch copy, without syncing it. `sandboxed`: the same, without
 * access to the rest of the host. Resolves with the warnings of pg_upgrade.
 */
export async function runPgUpgrade(
  server: Server,
  cluster: NewCluster,
  mode: "check" | "link" | "sandboxed",
  signal: AbortSignal,
): Promise<readonly string[]> {
  const { workspace, binaries, facts, scratch } = cluster;
  const { account, binaries: old, conf, stateDir } = server.context;
  const { port } = conf.member.address;
  if (mode !== "check") await configure(server, workspace.oldData, facts);
  const args = [
    ...[
      "-b",
      old.binDir,
      "-B",
      binaries.binDir,
      "-D",
      workspace.newData,
      "-U",
      facts.installUser,
      "-s",
      scratch.socketDir,
    ],
    ...(mode === "check"
      ? ["--check", "--retain", "-d", server.dataDir, "-p", String(port), "-P", String(port ^ 1)]
      : ["--link", "--no-sync", "-d", workspace.oldData, "-j", String(Math.min(8, availableParallelism()))]),
  ];
  const output: string[] = [];
  const program = join(binaries.binDir, "pg_upgrade");
  const environment = { PGOPTIONS: toolOptions(old.major) };
  const writable = [workspace.root, scratch.socketDir, tablespacesOf(stateDir, workspace.incarnation)];
  // The check reads the member's files, and connects to its socket.
  if (mode === "check") writable.push(...server.access.writable);
  const confinement =
    mode === "sandboxed"
      ? { sandbox: upgradeSandbox([old.binDir, binaries.binDir], writable) }
      : { access: { writable, links: [join(workspace.newData, "pg_tblspc")] } };
  const command = { account, program, args, ...confinement };
  try {
    const onLine = (line: string) => output.push(line);
    const printed = await runTool({ ...command, binaries, environment, cwd: workspace.root, signal, onLine });
    const objects = (await readReports(workspace.newData, /\.txt$/)).join(" ");
    return warningsIn(printed).map((warning) => oneLine(`${warning} ${objects}`));
  } catch (cause) {
    signal.throwIfAborted();
    const reports = await readReports(workspace.newData, /\.(txt|log)$/);
    const last = output
      .slice(output.findLastIndex((line) => /(^| )ok\s*$/.test(line)) + 1)
      .filter((line) => !/pg_upgrade_output\.d|^Failure, exiting/.test(line));
    // After a failed restore, parallel workers repeat one another's output, and only the log has the cause.
    const restoreErrors = reports.filter((line) => line.startsWith("pg_restore: "));
    const reasons = restoreErrors.length > 0 ? [...new Set(restoreErrors)] : [...last, ...reports];
    const advice =
      restoreErrors.length > 0
        ? `; change that object or, if ${binaries.version} was released before ${old.version}, install the newest minor release of PostgreSQL ${binaries.major}`
        : "";
    const text = oneLine(reasons.join(" ")) || (cause as Error).message;
    throw new DatabaseError("HOLDFAST_PG_TOOL", `pg_upgrade: ${text}${advice}`, { cause });
  }
}

const oneLine = (text: string) => text.replace(/\s+/g, " ").trim().slice(0, 1800);

/** The explanation under each check that ended with "warning", up to where it refers to a report file. */
function warningsIn(output: string): readonly string[] {
  const blocks = output.matchAll(/^Checking .* warning\n([\s\S]*?)(?=^Checking |^\*Clusters|A list of)/gm);
  return [...blocks].map(([, text = ""]) => oneLine(text));
}

/** pg_upgrade names the offending objects only in files, which are removed with the scratch copy. */
async function readReports(data: string, wanted: RegExp): Promise<readonly string[]> {
  const directory = join(data, "pg_upgrade_output.d");
  const found: string[] = [];
  for (const name of await readdir(directory, { recursive: true }).catch(() => [])) {
    if (!wanted.test(name)) continue;
    const lines = (await readFile(join(directory, name), "utf8")).split("\n");
    // This worker only failed because pg_upgrade stopped the server after another one's error.
    if (lines.some((line) => /^pg_restore: .*due to administrator command/.test(line))) continue;
    // pg_upgrade finds out that the member is running by trying to start it.
    const errors = lines.filter(
      (line) =>
        /error:|ERROR:|FATAL:|^pg_restore: from TOC/.test(line) && !line.includes('"postmaster.pid" already'),
    );
    found.push(...(name.endsWith(".txt") ? lines : errors).slice(0, 20));
  }
  return found;
}
