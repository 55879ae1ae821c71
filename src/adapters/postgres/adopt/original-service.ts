/**
 * Runs the cluster as its distribution does: with Debian's `pg_ctlcluster`, a systemd unit, or `pg_ctl`.
 *
 * FORMER-1. No server starts while a systemd unit is still stopping, because the unit's `ExecStop` stops any server in the data
 *     directory.
 */

import { type ExecFileException, type ExecFileOptions, execFile } from "node:child_process";
import { existsSync, readFileSync, statSync } from "node:fs";
import { readdir, realpath, rm, stat } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { promisify } from "node:util";
import type { Client } from "pg";
import { shellWord } from "../../../core/model/primitives/shell-word.ts";
import { loadFileIfAny } from "../../../host/files/atomic-file.ts";
import { watchProgress } from "../../../host/stall.ts";
import { DatabaseError } from "../database-error.ts";
import { agentOptions, privilegedClient } from "../server/client.ts";
import type { OsUser } from "../server/os-user.ts";
import { findPostmaster, readLogTail } from "../server/process/postmaster.ts";
import { ServerProgress } from "../server/process/progress.ts";
import { destroy } from "../server/session.ts";
import { maintenanceDatabase } from "../server/storage/adopted-settings.ts";
import type { FormerCluster } from "../server/storage/adoption.ts";
import { writeDurable } from "../server/storage/durable-file.ts";
import { until } from "../until.ts";

const run = promisify(execFile);

/** Files that Holdfast overwrites or removes in each data directory that it manages. */
const overwritten = ["postgresql.conf", "pg_hba.conf", "pg_ident.conf", "postgresql.auto.conf"];

const connectWithinMs = 5000;

/**
 * `pg_ctlcluster` refuses to start a cluster with this `start.conf`, both for systemd at boot and for an
 * operator.
 */
const disabled =
  "# Written by Holdfast, which runs this cluster: holdfast release gives it back.\ndisabled\n";

/** Rejects with HOLDFAST_PG_STATE if the cluster is not running, because only a running server can be inspected. */
export async function findFormerCluster(dataDir: string, superuser: string): Promise<FormerCluster> {
  const postmaster = findPostmaster(dataDir);
  const debian = await findDebianCluster(dataDir);
  if (postmaster === null)
    throw new DatabaseError(
      "HOLDFAST_PG_STATE",
      `no PostgreSQL runs in ${dataDir}: start it, because only a running cluster can be inspected${debian ? ` ("pg_ctlcluster ${debian.major} ${debian.name} start")` : ""}`,
    );
  const [, , , port, sockets] = readFileSync(join(dataDir, "postmaster.pid"), "utf8").split("\n");
  const command = readFileSync(`/proc/${postmaster.pid}/cmdline`, "utf8").split("\0").filter(Boolean);
  const paths = overwritten.map((name) => join(dataDir, name));
  if (debian) paths.push(join(debian.configDir, "start.conf"));
  const texts = await Promise.all(paths.map(loadFileIfAny));
  return {
    kind: debian ? "debian" : "plain",
    major: Number(readFileSync(join(dataDir, "PG_VERSION"), "utf8")),
    name: debian?.name ?? "",
    configDir: debian?.configDir ?? dataDir,
    dataDir,
    socketDir: sockets ?? "",
    port: Number(port),
    superuser,
    unit: unitOf(postmaster.pid),
    command,
    files: Object.fromEntries(paths.map((path, index) => [path, texts[index] ?? null])),
  };
}

interface DebianCluster {
  readonly major: number;
  readonly name: string;
  readonly configDir: string;
}

/** `dataDir` must have its symbolic links resolved. */
async function findDebianCluster(dataDir: string): Promise<DebianCluster | null> {
  const { stdout } = await run("pg_lsclusters", ["--no-header"]).catch(() => ({ stdout: "" }));
  for (const line of stdout.split("\n")) {
    const [major, name, , , , folder] = line.trim().split(/\s+/);
    if (!folder || !major || !name) continue;
    // Its configuration may name a link to the directory.
    if ((await realpath(folder).catch(() => folder)) !== dataDir) continue;
    return { major: Number(major), name, configDir: join("/etc/postgresql", major, name) };
  }
  return null;
}

/** Returns a process's systemd unit from its cgroup, or an empty string. */
function unitOf(pid: number): string {
  if (!existsSync("/run/systemd/system")) return "";
  const text = readFileSync(`/proc/${pid}/cgroup`, "utf8");
  return /\/(postgresql[^/\n]*\.service)\b/.exec(text)?.[1] ?? "";
}

/**
 * Connects as the cluster's superuser. PostgreSQL asks the system for the user at the other end of its socket (`peer`), as it
 * was when the connection was made. So root becomes the cluster's own user for only that call.
 */
export async function connectToFormer(
  { major, socketDir, port, superuser }: Pick<FormerCluster, "major" | "socketDir" | "port" | "superuser">,
  account: OsUser,
  database: string,
): Promise<Client> {
  const client = privilegedClient({
    major,
    host: socketDir === "" ? "127.0.0.1" : socketDir,
    port,
    user: superuser,
    database,
    application_name: "holdfast-adopt",
    connectionTimeoutMillis: connectWithinMs,
    // Nothing here pauses clients, so it may wait for a backup that holds a lock.
    options: `${agentOptions(major)} -c lock_timeout=0`,
  });
  if (account.switches) process.seteuid?.(account.uid);
  let connected: Promise<unknown>;
  try {
    connected = client.connect();
  } finally {
    if (account.switches) process.seteuid?.(0);
  }
  try {
    await connected;
    return client;
  } catch (cause) {
    // If the client gave up because it has no password, the server would wait a minute for one.
    destroy(client);
    throw new DatabaseError(
      "HOLDFAST_PG_STATE",
      `${account.name} cannot log in as ${superuser} to the PostgreSQL of ${socketDir || "127.0.0.1"}, port ${port}: ${(cause as Error).message}${adviceOn(cause as Error, superuser, database)}`,
      { cause },
    );
  }
}

function adviceOn(
  { code = "", message }: Error & { code?: string },
  superuser: string,
  database: string,
): string {
  if (code === "3D000") return `, but Holdfast stores its own tables there: create it (createdb ${database})`;
  if (/^role .* does not exist/.test(message)) return "; name a superuser of this cluster with --superuser";
  // Without a password, the client itself refuses to answer.
  return code.startsWith("28") || message.includes("password")
    ? `; make "local all ${superuser} peer" the first rule in its pg_hba.conf, or set PGPASSWORD`
    : "";
}

/** Makes a checkpoint in advance, to shorten the pause of writes. */
export async function checkpointFormer(former: FormerCluster, account: OsUser): Promise<void> {
  const client = await connectToFormer(former, account, maintenanceDatabase);
  try {
    await client.query("checkpoint");
  } finally {
    await client.end();
  }
}

/** Disables the start of the cluster at boot. On other distributions, root has to mask the unit. */
export async function disableAutostart(former: FormerCluster, account: OsUser): Promise<void> {
  if (former.kind === "debian")
    await writeDurable(join(former.configDir, "start.conf"), disabled, account, 0o644);
}

/**
 * Masks the unit for services that ignore `start.conf`; only root can do that. Resolves with the unit, or
 * null if there is none or this process is not root.
 */
export async function maskUnit({ unit }: FormerCluster, isMasked: boolean): Promise<string | null> {
  if (unit === "" || process.getuid?.() !== 0) return null;
  await run("systemctl", [isMasked ? "mask" : "unmask", unit]);
  // Its server was stopped without it, which systemd counts as a failure, and monitoring would report it for ever.
  if (isMasked) await run("systemctl", ["reset-failed", unit]).catch(() => undefined);
  return unit;
}

/** FORMER-1. */
export async function awaitUnit({ unit }: FormerCluster, signal: AbortSignal): Promise<void> {
  if (unit === "") return;
  const isStopped = async () => {
    const { stdout } = await run("systemctl", ["show", "--property=ActiveState", "--value", unit]);
    return ["inactive", "failed"].includes(stdout.trim()) ? true : undefined;
  };
  await until(isStopped, 20, signal);
}

/** Restores all files that Holdfast has overwritten. */
export async function restoreFiles(former: FormerCluster, account: OsUser): Promise<void> {
  for (const [path, text] of Object.entries(former.files)) {
    if (text === null) await rm(path, { force: true });
    else await writeDurable(path, text, account, await modeOf(path));
    await removeHalfWritten(path);
  }
}

/** Removes files such as `.start.conf.1234.7`, left by a process of Holdfast that was killed while it wrote. */
async function removeHalfWritten(path: string): Promise<void> {
  const begin = `.${basename(path)}.`;
  for (const name of await readdir(dirname(path)))
    if (name.startsWith(begin) && /^\d+\.\d+$/.test(name.slice(begin.length)))
      await rm(join(dirname(path), name), { force: true });
}

async function modeOf(path: string): Promise<number> {
  const found = await stat(path).catch(() => null);
  return found === null ? 0o640 : found.mode & 0o777;
}

const startWithinMs = 60_000;
/** Exit code of `pg_ctlcluster start` (its manual page). */
const alreadyRuns = 2;

/** Starts the cluster as before. Resolves when it accepts connections. No other server may run in the directory. */
export async function startFormer(former: FormerCluster, account: OsUser): Promise<void> {
  const { kind, major, name, unit, command, dataDir } = former;
  const [program = "", ...args] = command;
  const asAccount = account.switches ? { uid: account.uid, gid: account.gid } : {};
  await removeStaleLocks(former);
  const log =
    kind === "debian"
      ? `/var/log/postgresql/postgresql-${major}-${name}.log`
      : join(dataDir, "..", "postgresql.log");
  if (unit !== "" && process.getuid?.() === 0) await runStart(log, "systemctl", ["start", unit]);
  else if (kind === "debian") await runStart(log, "pg_ctlcluster", [String(major), name, "start"]);
  else {
    const options = withoutDataDir(args, dataDir).map(shellWord).join(" ");
    const how = ["start", "-w", "-D", dataDir, "-l", log, ...(options === "" ? [] : ["-o", options])];
    // The server would inherit our output, and keep it open for as long as it lives.
    await runStart(log, join(program, "..", "pg_ctl"), how, { ...asAccount, cwd: dataDir });
  }
  using stall = watchProgress(startWithinMs, new ServerProgress(dataDir).read);
  const { signal } = stall;
  await until(
    async () => {
      const client = await connectToFormer(former, account, "postgres").catch(() => undefined);
      await client?.end();
      return client && true;
    },
    50,
    signal,
  );
}

/** Rejects with PostgreSQL's new log lines, or else with the program's output. */
async function runStart(
  log: string,
  program: string,
  args: readonly string[],
  options: ExecFileOptions = {},
): Promise<void> {
  const logFrom = existsSync(log) ? statSync(log).size : 0;
  try {
    await run(program, args, options);
  } catch (cause) {
    const { code, message, stderr } = cause as ExecFileException;
    if (program === "pg_ctlcluster" && code === alreadyRuns) return;
    const output = readLogTail(log, logFrom) || String(stderr ?? "").trim() || message;
    throw new DatabaseError(
      "HOLDFAST_PG_START",
      `the cluster did not start as before ("${[program, ...args].join(" ")}"): ${output.replace(/\s*\n\s*/g, "; ")}`,
      { cause },
    );
  }
}

/**
 * Removes the lock files of a killed server. PostgreSQL does not start while any process has the PID in them,
 * be it a zombie or an unrelated process.
 */
async function removeStaleLocks({ dataDir, socketDir, port }: FormerCluster): Promise<void> {
  if (findPostmaster(dataDir) !== null) return;
  await rm(join(dataDir, "postmaster.pid"), { force: true });
  const lock = join(socketDir, `.s.PGSQL.${port}.lock`);
  // The second line is the data directory, or a link to it: another cluster may use the port by now.
  const directory = (await loadFileIfAny(lock))?.split("\n")[1];
  if (directory && (await realpath(directory).catch(() => directory)) === dataDir)
    await rm(lock, { force: true });
}

function withoutDataDir(args: readonly string[], dataDir: string): readonly string[] {
  const at = args.indexOf("-D");
  return at < 0
    ? args.filter((one) => one !== `-D${dataDir}`)
    : [...args.slice(0, at), ...args.slice(at + 2)];
}
