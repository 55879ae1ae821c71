/** A primary and a synchronous standby of plain PostgreSQL behind an in-process edge, and as many failovers as a test wants. */
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { appendFileSync, chownSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import type { Client } from "pg";
import { EdgeGate } from "../../../src/adapters/edge/edge-gate.ts";
import { findOsUser } from "../../../src/adapters/postgres/server/os-user.ts";
import { findBinaries } from "../../../src/adapters/postgres/server/process/binaries.ts";
import { killTree } from "../../../src/adapters/postgres/server/process/process-tree.ts";
import { dropSharedMemory } from "../../../src/adapters/postgres/server/process/shared-memory.ts";
import { findFreePorts } from "../../../src/adapters/system/free-port.ts";
import { parseLsn } from "../../../src/core/model/database/lsn.ts";
import type { StoreHistory } from "../../../src/core/model/routing.ts";
import { type EdgeHere, edgeConfig, folder, startHere, until } from "./edges.ts";
import { clientOf, password } from "./postgres.ts";
import { adminToken, service, signed, table, target } from "./tables.ts";

const run = promisify(execFile);
const host = "127.0.0.1";
const account = findOsUser(undefined);
const identity = account.switches ? { uid: account.uid, gid: account.gid } : {};
const patienceMs = 120_000;
const settings = `
listen_addresses = '${host}'
unix_socket_directories = ''
fsync = off
shared_buffers = 32MB
max_connections = 150
dynamic_shared_memory_type = mmap
wal_keep_size = 512MB
wal_retrieve_retry_interval = 50ms
wal_sender_timeout = 0
wal_receiver_timeout = 0
synchronous_standby_names = '*'
`;

export class FailoverWorld implements AsyncDisposable {
  readonly #state = folder();
  readonly #root = mkdtempSync(join(tmpdir(), "holdfast-pg-"));
  readonly #link: Server = createServer((standby) => this.#relay(standby));
  readonly #linked = new Set<Socket>();
  #postgres = "";
  #ports: readonly number[] = [];
  #gate!: EdgeGate;
  #roles = {};
  #epoch = 1;
  #generation = 0;
  #history: StoreHistory = { intactSince: 0 };
  /** What passes between the primary and its standby. */
  replication: "both" | "no-acknowledgements" | "nothing" = "both";
  /** How much later the primary receives its standby's acknowledgements. */
  acknowledgementDelayMs = 0;
  /** For the next routing table. */
  replayAfterLocks = false;
  /** For the next routing table. */
  hasContinuity = true;
  /** For the next routing table: whether the edge takes the primary to be on its own host, or in another region. */
  isBesidePrimary = false;
  /** For the next routing table: the port of a relay in front of each member's gate. */
  readonly gateRelays = new Map<string, number>();
  edge!: EdgeHere;
  /** A superuser at the primary, whose commits do not wait for the standby. */
  observer!: Client;

  /** `major`: the newest that is installed, if not given. `behind`: starts a relay between a gate and PostgreSQL, and returns its port. */
  async start(major?: number, behind = async (postgresPort: number) => postgresPort): Promise<void> {
    const { initdb, postgres } = await findBinaries({ account, major });
    this.#postgres = postgres;
    this.#ports = await findFreePorts(2);
    if (account.switches) chownSync(this.#root, account.uid, account.gid);
    const passwordFile = join(this.#root, "password");
    writeFileSync(passwordFile, password);
    const login = ["-U", "test", "-A", "scram-sha-256", `--pwfile=${passwordFile}`];
    const options = ["--no-sync", "--locale=C", "-E", "UTF8", "--wal-segsize=1"];
    await run(initdb, ["-D", this.#dataOf(1), ...login, ...options], identity);
    appendFileSync(join(this.#dataOf(1), "postgresql.conf"), settings);
    await once(this.#link.listen(0, host), "listening");
    this.observer = await this.#startServer(1);
    await this.observer.query("create role app login password 'secret'; grant all on schema public to app");
    await this.observer.query("create role other login password 'secret' in role app");
    await this.observer.query("alter database template1 is_template false");
    await this.observer.query("drop database template1");
    await this.#startEdge(await Promise.all(this.#ports.map(behind)));
    await this.#open();
    await this.addStandby();
  }

  get port(): number {
    return this.edge.tcp["orders-db"]?.port ?? 0;
  }

  get primaryPort(): number {
    return this.#portOf(this.#epoch);
  }

  async connect(more: object = {}): Promise<Client> {
    const timeouts = { connectionTimeoutMillis: patienceMs, query_timeout: patienceMs };
    const client = clientOf(this.port, { user: "app", ...timeouts, ...more });
    await client.connect();
    return client;
  }

  /** Kills the primary and promotes its standby, whose commits then wait for `addStandby`. `losesData`: as an operator has accepted. */
  async failOver({ losesData = false, onKilled = (): unknown => undefined } = {}): Promise<void> {
    await this.#kill(this.#epoch);
    await onKilled();
    await this.#order("closed");
    for (const socket of this.#linked) socket.destroy();
    this.replication = "nothing";
    this.#epoch++;
    this.observer = await this.#observe(this.#epoch);
    await this.observer.query("select pg_promote()");
    const { rows } = await this.observer.query("select pg_walfile_name(pg_current_wal_insert_lsn()) as file");
    const name = String(rows[0].file).slice(0, 8);
    const history = readFileSync(join(this.#dataOf(this.#epoch), "pg_wal", `${name}.history`), "utf8");
    const [parent = "", at = ""] = history.trim().split("\n").at(-1)?.split("\t") ?? [];
    const fork = { timeline: Number.parseInt(name, 16), parent: Number(parent), at: parseLsn(at) };
    this.#history = { intactSince: losesData ? this.#epoch : this.#history.intactSince, fork };
    // The IDs of lost transactions go to others, which commit.
    await this.observer.query(
      "do $$ begin for n in 1..100 loop perform pg_current_xact_id(); commit; end loop; end $$",
    );
    await this.#open();
  }

  /** A planned change of the primary, in an agent's order. A short `drainMs` interrupts transactions. Commits then wait for `addStandby`. */
  async switchOver(onDraining = () => {}, drainMs = patienceMs): Promise<void> {
    const within = AbortSignal.timeout(patienceMs);
    await this.#gate.prepareMoves(memberOf(this.#epoch), this.#writerOf(this.#epoch + 1), within);
    await this.publish(this.hasContinuity, true);
    const drain = () =>
      this.#gate.drain(memberOf(this.#epoch), AbortSignal.timeout(drainMs)).catch(() => null);
    const first = drain();
    onDraining();
    if ((await first) !== 0 && drainMs === patienceMs)
      await until(async () => (await drain()) === 0, "the gate is drained", patienceMs);
    await this.#order("closed");
    await this.untilReceived();
    await this.failOver();
  }

  async addStandby(): Promise<void> {
    const data = this.#dataOf(this.#epoch + 1);
    rmSync(data, { recursive: true, force: true });
    await this.observer.query("select pg_backup_start('standby', true)");
    // Files come and go while they are copied, as in any base backup.
    const copy = `mkdir -m 700 "$1" && tar -C "$0" --exclude './pg_wal/0*[0-9A-F]' --exclude ./postmaster.pid -c . | tar -C "$1" -x`;
    await run("sh", ["-c", copy, this.#dataOf(this.#epoch), data], identity);
    const { rows } = await this.observer.query("select labelfile from pg_backup_stop(false)");
    const { port } = this.#link.address() as AddressInfo;
    const files = {
      backup_label: rows[0].labelfile,
      "standby.signal": "",
      "postgresql.auto.conf": `primary_conninfo = 'host=${host} port=${port} user=test password=${password}'`,
    };
    for (const [name, text] of Object.entries(files)) {
      writeFileSync(join(data, name), text);
      if (account.switches) chownSync(join(data, name), account.uid, account.gid);
    }
    this.replication = "both";
    await (await this.#startServer(this.#epoch + 1)).end();
    await this.untilTrue("select count(*) = 1 from pg_stat_replication where state = 'streaming'");
  }

  /** No commit completes at this primary any more, even with a standby. */
  async freezeCommits(): Promise<void> {
    await this.observer.query("alter system set synchronous_standby_names = 'absent'");
    await this.observer.query("select pg_reload_conf()");
  }

  /** Publishes a table that switches session continuity on or off. */
  async publish(hasContinuity = this.hasContinuity, changing = false): Promise<void> {
    const route = {
      epoch: this.#epoch,
      writer: this.#writerOf(this.#epoch),
      changing,
      replayAfterLocks: this.replayAfterLocks,
      ...(hasContinuity ? { history: this.#history } : { intactSince: this.#history.intactSince }),
    };
    const services = { orders: service([target("west", 1)]) };
    const next = table(++this.#generation, { epoch: this.#epoch, services, stores: { "orders-db": route } });
    assert.equal((await this.edge.apply(signed(next))).kind, "applied");
  }

  /** Until the standby has received all that the primary has written. */
  async untilReceived(): Promise<void> {
    const { rows } = await this.observer.query("select pg_current_wal_flush_lsn() as at");
    const standby = await this.#observe(this.#epoch + 1);
    const has = async () =>
      (await standby.query("select pg_last_wal_receive_lsn() >= $1 as it", [rows[0].at])).rows[0].it;
    await until(has, "the standby has the WAL", patienceMs);
    await standby.end();
  }

  async untilTrue(sql: string): Promise<void> {
    const isTrue = async () =>
      (await this.observer.query({ text: sql, rowMode: "array" })).rows[0]?.[0] === true;
    await until(isTrue, sql, patienceMs);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#gate?.close();
    await this.edge?.[Symbol.asyncDispose]();
    await Promise.all([this.#kill(0), this.#kill(1)]);
    for (const socket of this.#linked) socket.destroy();
    this.#link.close();
    rmSync(this.#root, { recursive: true, force: true });
    this.#state[Symbol.dispose]();
  }

  async #startEdge(targetPorts: readonly number[]): Promise<void> {
    const anyPort = { host, port: 0 };
    const gates = targetPorts.map((port, at) => ({
      member: memberOf(at),
      dataStore: "orders-db",
      listen: anyPort,
      target: { host, port },
    }));
    this.edge = await startHere(
      edgeConfig(this.#state.path, { tcp: { "orders-db": anyPort }, gates, tcpHoldMaxMs: patienceMs }),
    );
    const url = new URL(this.edge.admin);
    this.#gate = new EdgeGate({ admin: { host: url.hostname, port: Number(url.port) }, token: adminToken });
    const { rows } = await this.observer.query(
      "select rolname, split_part(rolpassword, '$', 3) as keys from pg_authid where rolname in ('app', 'other')",
    );
    const [storedKeys, serverKeys] = [0, 1].map((at) =>
      Object.fromEntries(rows.map(({ rolname, keys }) => [rolname, keys.split(":")[at]])),
    );
    this.#roles = { dataStore: "orders-db", storedKeys, serverKeys, isSynchronous: true };
    await this.expectFailover(false);
  }

  /** Names the standby as the likely successor, or withdraws that. */
  async expectFailover(isExpected = true): Promise<void> {
    const successor = isExpected ? { ...this.#writerOf(this.#epoch + 1), replaces: this.#epoch } : undefined;
    assert.equal((await this.edge.post("/v1/roles", { ...this.#roles, successor })).status, 200);
  }

  /** The process IDs of the clients' sessions at the standby. */
  async sessionsAtStandby(): Promise<readonly number[]> {
    const standby = await this.#observe(this.#epoch + 1);
    const { rows } = await standby.query("select pid from pg_stat_activity where usename = 'app'");
    await standby.end();
    return rows.map(({ pid }) => pid);
  }

  async #open(): Promise<void> {
    await this.#order("open");
    await this.publish();
  }

  async #order(mode: "open" | "closed"): Promise<void> {
    const forEver = { holdAt: Number.POSITIVE_INFINITY, cutAt: Number.POSITIVE_INFINITY };
    const order = { member: memberOf(this.#epoch), epoch: this.#epoch, mode, ...forEver };
    // On a busy machine this process itself may take longer than an agent waits for a response.
    const isObeyed = () =>
      this.#gate.order(order).then(
        () => true,
        () => false,
      );
    await until(isObeyed, "the gate obeys", patienceMs);
  }

  #relay(standby: Socket): void {
    if (this.replication !== "both") return void standby.destroy();
    const primary = connect({ host, port: this.#portOf(this.#epoch), noDelay: true });
    const acknowledge = (bytes: Buffer) => this.replication === "both" && primary.write(bytes);
    standby.setNoDelay(true).on("data", (bytes: Buffer) => {
      if (this.acknowledgementDelayMs === 0) acknowledge(bytes);
      else setTimeout(acknowledge, this.acknowledgementDelayMs, bytes);
    });
    primary.on("data", (bytes) => this.replication !== "nothing" && standby.write(bytes));
    for (const socket of [primary, standby]) {
      this.#linked.add(socket);
      socket
        .on("error", () => undefined)
        .on("close", () => {
          this.#linked.delete(socket);
          (socket === primary ? standby : primary).end();
        });
    }
  }

  #startServer(epoch: number): Promise<Client> {
    const options = ["-D", this.#dataOf(epoch), "-p", String(this.#portOf(epoch))];
    spawn(this.#postgres, options, { ...identity, stdio: "ignore" });
    return this.#observe(epoch);
  }

  async #observe(epoch: number): Promise<Client> {
    const options = { options: "-c synchronous_commit=local", query_timeout: patienceMs };
    let client = clientOf(this.#portOf(epoch), options);
    const connects = () => {
      client = clientOf(this.#portOf(epoch), options);
      return client.connect().then(
        () => true,
        () => false,
      );
    };
    await until(connects, "PostgreSQL accepts connections", patienceMs);
    return client;
  }

  async #kill(epoch: number): Promise<void> {
    const dataDir = this.#dataOf(epoch);
    await killTree({ dataDir, pidFile: join(dataDir, "postmaster.pid") }, AbortSignal.timeout(patienceMs));
    await dropSharedMemory(dataDir);
  }

  #writerOf(epoch: number) {
    const member = memberOf(epoch);
    return {
      member,
      region: this.isBesidePrimary ? "west" : "east",
      gate: { host, port: this.gateRelays.get(member) ?? this.edge.gates[member]?.port ?? 0 },
    };
  }

  #dataOf(epoch: number): string {
    return join(this.#root, memberOf(epoch));
  }

  #portOf(epoch: number): number {
    return this.#ports[epoch % 2] ?? 0;
  }
}

function memberOf(epoch: number): string {
  return epoch % 2 === 0 ? "even" : "odd";
}
