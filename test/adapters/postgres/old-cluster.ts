/**
 * A PostgreSQL cluster that Holdfast did not create: a Debian cluster when run as root on Debian, otherwise
 * one from initdb and pg_ctl.
 */
import { execFileSync } from "node:child_process";
import {
  chmodSync,
  chownSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Client } from "pg";
import { connectToFormer } from "../../../src/adapters/postgres/adopt/original-service.ts";
import { findOsUser, type OsUser } from "../../../src/adapters/postgres/server/os-user.ts";
import { type Binaries, findBinaries } from "../../../src/adapters/postgres/server/process/binaries.ts";
import { killTree } from "../../../src/adapters/postgres/server/process/process-tree.ts";
import { freePort } from "../../../src/adapters/system/free-port.ts";

export class OldCluster implements AsyncDisposable {
  readonly root: string;
  readonly dataDir: string;
  readonly port: number;
  readonly account: OsUser;
  readonly binaries: Binaries;
  /** The cluster's name in Debian's tools, or null for a plain cluster. */
  readonly name: string | null;

  private constructor(root: string, port: number, account: OsUser, binaries: Binaries, name: string | null) {
    this.root = root;
    this.dataDir = join(root, "old", "main");
    this.port = port;
    this.account = account;
    this.binaries = binaries;
    this.name = name;
  }

  /** `binDir`: programs to use instead of the distribution's. */
  static async make(given = "", binDir?: string): Promise<OldCluster> {
    // The server is killed at the end, and would leave its segments in /dev/shm.
    const conf = `dynamic_shared_memory_type = mmap\n${given}`;
    const account = findOsUser(undefined);
    const binaries = await findBinaries({ account, ...(binDir !== undefined && { binDir }) });
    const root = realpathSync(mkdtempSync(join(tmpdir(), "holdfast-old-")));
    chmodSync(root, 0o755);
    const port = await freePort();
    const isDebian =
      binDir === undefined && process.getuid?.() === 0 && existsSync("/usr/bin/pg_createcluster");
    const name = isDebian ? `hf${process.pid}x${port}` : null;
    const cluster = new OldCluster(root, port, account, binaries, name);
    const { dataDir } = cluster;
    mkdirSync(join(dataDir, ".."), { recursive: true });
    if (account.switches) chownSync(join(dataDir, ".."), account.uid, account.gid);
    const major = String(binaries.major);
    if (name !== null) {
      const initdb = ["--", "--data-checksums", "-A", "scram-sha-256", "--auth-local=peer"];
      execFileSync("pg_createcluster", [
        "-d",
        dataDir,
        "-p",
        String(port),
        "-e",
        "UTF8",
        "--locale=C.UTF-8",
        major,
        name,
        ...initdb,
      ]);
      writeFileSync(join("/etc/postgresql", major, name, "conf.d", "own.conf"), conf);
    } else {
      const initdb = [
        "-D",
        dataDir,
        "-E",
        "UTF8",
        "--locale=C.UTF-8",
        "--data-checksums",
        "-A",
        "scram-sha-256",
        "--auth-local=peer",
        "-U",
        account.name,
      ];
      if (account.switches) chownSync(root, account.uid, account.gid);
      execFileSync(binaries.initdb, initdb, cluster.#asAccount);
      writeFileSync(
        join(dataDir, "postgresql.auto.conf"),
        `port = ${port}\nunix_socket_directories = '${root}'\n${conf}`,
      );
    }
    cluster.start();
    return cluster;
  }

  start(): void {
    if (this.name !== null) execFileSync("pg_ctlcluster", [String(this.binaries.major), this.name, "start"]);
    else
      execFileSync(
        join(this.binaries.binDir, "pg_ctl"),
        ["start", "-w", "-D", this.dataDir, "-l", join(this.root, "log")],
        this.#asAccount,
      );
  }

  /** PostgreSQL refuses to run as root. */
  get #asAccount() {
    const { switches, uid, gid } = this.account;
    return { stdio: "ignore", cwd: this.root, ...(switches && { uid, gid }) } as const;
  }

  /** Kills it, and starts it again as its service would. */
  async crash(): Promise<void> {
    const socketDir = this.name === null ? this.root : "/var/run/postgresql";
    await this.#kill();
    // These files name a process that may not have been reaped yet.
    for (const path of [join(this.dataDir, "postmaster.pid"), join(socketDir, `.s.PGSQL.${this.port}.lock`)])
      rmSync(path, { force: true });
    this.start();
  }

  async #kill(): Promise<void> {
    await killTree(
      { dataDir: this.dataDir, pidFile: join(this.dataDir, "postmaster.pid") },
      AbortSignal.timeout(5000),
    );
  }

  /** As its superuser. */
  async admin(database = "postgres"): Promise<Client> {
    const socketDir = this.name === null ? this.root : "/var/run/postgresql";
    const client = await connectToFormer(
      { major: this.binaries.major, socketDir, port: this.port, superuser: this.account.name },
      this.account,
      database,
    );
    await client.query("set search_path = public");
    return client;
  }

  /** Runs statements as its superuser, in one session. */
  async run(...statements: readonly string[]): Promise<void> {
    const admin = await this.admin();
    for (const statement of statements) await admin.query(statement);
    await admin.end();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#kill();
    if (this.name !== null) {
      const major = String(this.binaries.major);
      execFileSync("pg_dropcluster", [major, this.name], { stdio: "ignore" });
      // The tool leaves files that it did not write, and the pid file of a killed server.
      rmSync(join("/etc/postgresql", major, this.name), { recursive: true, force: true });
      rmSync(`/var/run/postgresql/${major}-${this.name}.pid`, { force: true });
    }
    rmSync(this.root, { recursive: true, force: true });
  }
}
