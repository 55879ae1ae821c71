/** Debian's Patroni with one etcd, and a leader and a replica on loopback. */
import { type ChildProcess, execFile, spawn } from "node:child_process";
import {
  chmodSync,
  chownSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { stringify } from "yaml";
import { findOsUser } from "../../../../src/adapters/postgres/server/os-user.ts";
import { findBinaries } from "../../../../src/adapters/postgres/server/process/binaries.ts";
import { killTree } from "../../../../src/adapters/postgres/server/process/process-tree.ts";
import { findFreePorts } from "../../../../src/adapters/system/free-port.ts";
import { eventually } from "../../../eventually.ts";

export const hasPatroni = existsSync("/usr/bin/patroni") && process.getuid?.() === 0;

const readyWithinMs = 60_000;

export class Patroni implements AsyncDisposable {
  readonly root: string;
  /** PostgreSQL's ports: the leader's, then the replica's. */
  readonly ports: readonly number[];
  readonly password = "of Patroni's";
  readonly #rest: readonly number[];
  readonly #running: ChildProcess[] = [];
  readonly #account = findOsUser("postgres");

  private constructor(root: string, ports: readonly number[]) {
    this.root = root;
    this.ports = ports.slice(0, 2);
    this.#rest = ports.slice(2, 4);
  }

  static async start(): Promise<Patroni> {
    const root = mkdtempSync(join(tmpdir(), "holdfast-patroni-"));
    chmodSync(root, 0o755);
    const ports = await findFreePorts(6);
    const patroni = new Patroni(root, ports);
    const [client, peer] = ports.slice(4).map((port) => `http://127.0.0.1:${port}`) as [string, string];
    const { binDir } = await findBinaries({ account: patroni.#account });
    const named = ["--name=a", `--data-dir=${join(root, "etcd")}`, `--initial-cluster=a=${peer}`];
    patroni.#run("etcd", "etcd", [
      ...named,
      `--listen-client-urls=${client}`,
      `--advertise-client-urls=${client}`,
      `--listen-peer-urls=${peer}`,
      `--initial-advertise-peer-urls=${peer}`,
    ]);
    for (const index of [0, 1]) {
      writeFileSync(patroni.#file(index), stringify(patroni.#config(index, binDir, client)));
      patroni.#run(`node-${index}`, "patroni", [patroni.#file(index)]);
      await patroni.#until(index, index === 0 ? "primary" : "replica");
    }
    return patroni;
  }

  #file(index: number): string {
    return join(this.root, `node-${index}.yml`);
  }

  #config(index: number, binDir: string, etcd: string) {
    const dir = join(this.root, `pg-${index}`);
    mkdirSync(dir, { mode: 0o700 });
    chownSync(dir, this.#account.uid, this.#account.gid);
    const listen = `127.0.0.1:${this.#rest[index]}`;
    const postgres = `127.0.0.1:${this.ports[index]}`;
    const { password } = this;
    return {
      scope: "shop",
      name: `node-${index}`,
      restapi: { listen, connect_address: listen },
      etcd3: { hosts: [etcd.replace("http://", "")] },
      bootstrap: {
        dcs: { ttl: 20, loop_wait: 1, retry_timeout: 3, postgresql: { use_slots: true } },
        initdb: [{ encoding: "UTF8" }, { locale: "C.UTF-8" }, "data-checksums"],
      },
      postgresql: {
        listen: postgres,
        connect_address: postgres,
        data_dir: join(dir, "data"),
        bin_dir: binDir,
        pgpass: join(dir, "pgpass"),
        authentication: {
          superuser: { username: "postgres", password },
          replication: { username: "replicator", password },
        },
        pg_hba: [
          "local all all peer",
          "host all all 127.0.0.1/32 scram-sha-256",
          "host replication replicator 127.0.0.1/32 scram-sha-256",
          "host replication postgres 127.0.0.1/32 scram-sha-256",
        ],
        parameters: {
          unix_socket_directories: dir,
          dynamic_shared_memory_type: "mmap",
          shared_buffers: "32MB",
        },
      },
    };
  }

  #run(name: string, program: string, args: readonly string[]): void {
    const log = openSync(join(this.root, `${name}.log`), "a");
    const { uid, gid } = this.#account;
    const isEtcd = program === "etcd";
    const child = spawn(program, args, {
      stdio: ["ignore", log, log],
      env: { ...process.env, HOME: this.root },
      ...(!isEtcd && { uid, gid }),
    });
    this.#running.push(child);
  }

  async #until(index: number, role: "primary" | "replica"): Promise<void> {
    const url = `http://127.0.0.1:${this.#rest[index]}/${role}`;
    const hasRole = async () => (await fetch(url).catch(() => null))?.ok === true;
    await eventually(() => `Patroni has no ${role}: ${this.log(index)}`, readyWithinMs, hasRole, 200);
  }

  log(index: number): string {
    return readFileSync(join(this.root, `node-${index}.log`), "utf8").slice(-3000);
  }

  async ctl(...args: readonly string[]): Promise<string> {
    const { stdout } = await promisify(execFile)("patronictl", ["-c", this.#file(0), ...args]);
    return stdout;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const child of this.#running) child.kill("SIGKILL");
    for (const index of [0, 1]) {
      const dataDir = join(this.root, `pg-${index}`, "data");
      await killTree({ dataDir, pidFile: join(dataDir, "postmaster.pid") }, AbortSignal.timeout(5000));
    }
    rmSync(this.root, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 });
  }
}
