/** Two members of a data store, simulated by one PostgreSQL behind two gates with separate epochs. */
import assert from "node:assert/strict";
import { connect } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import type { Client } from "pg";
import type { SessionMoveSettings } from "../../../src/core/model/session.ts";
import type { Address } from "../../../src/core/model/topology.ts";
import type { EdgeConfig } from "../../../src/edge/config.ts";
import { monotonicNow } from "../../../src/host/monotonic.ts";
import { type EdgeHere, edgeConfig, type Folder, folder, startHere, until } from "./edges.ts";
import { clientOf, type Postgres, startPostgres } from "./postgres.ts";
import { RepeatingGate } from "./repeating-gate.ts";
import { adminToken, service, signed, table, target } from "./tables.ts";

export interface WorldOptions {
  readonly major?: number;
  readonly processes?: number;
  readonly tcpTls?: EdgeConfig["tcpTls"];
  readonly behind?: (postgresPort: number) => Promise<number>;
}

const anyPort = { host: "127.0.0.1", port: 0 };
const members = ["one", "two"] as const;

/** Two members of a data store behind an edge. The test controls the changes of primary. */
export class SqlWorld {
  readonly #state: Folder = folder();
  #generation = 0;
  #epoch = 0;
  #intactSince = 0;
  hasContinuity = true;
  postgres!: Postgres;
  edge!: EdgeHere;
  gate!: RepeatingGate;
  observer!: Client;

  /** `behind`: starts a proxy between the gates and PostgreSQL, given PostgreSQL's port. */
  async start({ major, processes = 1, tcpTls, behind }: WorldOptions = {}): Promise<void> {
    this.postgres = await startPostgres({ asksPassword: true, ...(major !== undefined && { major }) });
    const to = { host: "127.0.0.1", port: (await behind?.(this.postgres.port)) ?? this.postgres.port };
    const gates = members.map((member) => ({ member, dataStore: "orders-db", listen: anyPort, target: to }));
    this.edge = await startHere(
      edgeConfig(this.#state.path, {
        tcp: { "orders-db": anyPort },
        tcpReads: { "orders-db": { listen: anyPort, copies: [] } },
        gates,
        processes,
        tcpHoldMaxMs: 10_000,
        ...(tcpTls && { tcpTls }),
      }),
    );
    const url = new URL(this.edge.admin);
    this.gate = new RepeatingGate({
      admin: { host: url.hostname, port: Number(url.port) },
      token: adminToken,
    });
    this.observer = clientOf(this.postgres.port, { query_timeout: 30_000 });
    await this.observer.connect();
    await this.observer.query("create role app login password 'secret'");
    await this.observer.query("grant create on schema public to app");
    await this.observer.query("grant create, temporary on database postgres to app");
    await this.observer.query("create role auditor; grant auditor to app");
    await this.sendRoleKeys();
    await this.open();
  }

  async terms(): Promise<SessionMoveSettings> {
    const { rows } = await this.observer.query(
      "select rolname, split_part(split_part(rolpassword, '$', 3), ':', 1) as key from pg_authid where rolcanlogin",
    );
    return {
      storedKeys: Object.fromEntries(rows.map(({ rolname, key }) => [rolname, key])),
      serverKeys: {},
      isSynchronous: true,
    };
  }

  async sendRoleKeys(): Promise<void> {
    const terms = await this.terms();
    assert.equal((await this.edge.post("/v1/roles", { dataStore: "orders-db", ...terms })).status, 200);
  }

  /** Makes the next epoch's member primary. Locks wait until `locksAfter` (GATE-8). */
  async open(locksAfter = 0): Promise<void> {
    this.#epoch++;
    await this.#order("open", locksAfter);
    await this.#tell(false);
  }

  /** How many times the gates have queried a session's state. */
  async countAsked(): Promise<number> {
    const counts = (await this.edge.metrics()).matchAll(/sessions_asked_total\{[^}]*\} (\d+)/g);
    return [...counts].reduce((sum, [, count]) => sum + Number(count), 0);
  }

  /** The first step of a switchover: sessions log in at the next member, while this one serves. `at` replaces that member's gate. */
  async prepare(at?: Address): Promise<void> {
    const member = members[(this.#epoch + 1) % 2] as string;
    const next = { member, region: "west", gate: at ?? this.edge.gates[member] ?? anyPort };
    await this.gate.prepareMoves(this.#member, next, AbortSignal.timeout(10_000));
  }

  /** Drains the primary, as an agent does in a switchover. There is no primary afterwards. */
  async drain(andCloses = true): Promise<void> {
    await this.#tell(true);
    const within = AbortSignal.timeout(10_000);
    // On a busy machine, this process may take longer than an agent waits for a response.
    const drained = () => this.gate.drain(this.#member, within).catch(() => Number.NaN);
    let open = await drained();
    while (Number.isNaN(open) && !within.aborted) open = await drained();
    assert.equal(open, 0);
    if (andCloses) await this.#order("closed");
  }

  /** Waits until the gate has reported the idle sessions, which it begins within three seconds. */
  async untilReported(): Promise<void> {
    for (let before = -1; before !== (await this.countAsked()); await sleep(3000))
      before = await this.countAsked();
  }

  /** The primary's gate closes without a drain. */
  crash(): Promise<void> {
    return this.#order("closed");
  }

  /** The primary stops responding, and the edge learns its likely successor. */
  async hang(): Promise<void> {
    await this.#order("hold");
    const member = members[(this.#epoch + 1) % 2] as string;
    const successor = { member, region: "west", gate: this.edge.gates[member], replaces: this.#epoch };
    const order = { dataStore: "orders-db", ...(await this.terms()), successor };
    assert.equal((await this.edge.post("/v1/roles", order)).status, 200);
  }

  /** The drained member stays primary. */
  async cancel(): Promise<void> {
    await this.#order("open");
    await this.#tell(false);
  }

  async change(): Promise<void> {
    await this.prepare();
    await this.drain();
    await this.open();
  }

  /** A planned change that loses writes. */
  async restore(): Promise<void> {
    await this.drain();
    this.#intactSince = this.#epoch + 1;
    await this.open();
  }

  get #member(): string {
    return members[this.#epoch % 2] as string;
  }

  /** Holds writes for the RPO from now on (GATE-6). `cancel` ends the hold. */
  async holdWrites({ isFrozen }: { readonly isFrozen: boolean }): Promise<void> {
    const now = monotonicNow();
    const hold = { holdAt: now, readsUntil: now + 600_000, ...(isFrozen && { frozenAt: now }) };
    await this.gate.order({
      member: this.#member,
      epoch: this.#epoch,
      mode: "open",
      cutAt: hold.readsUntil,
      ...hold,
    });
  }

  /** The short deadline passes in a moment (GATE-7). `cancel` ends the hold. */
  async holdSoon({ byPreviousRelease = false } = {}): Promise<void> {
    const holdAt = monotonicNow() + 50;
    const order = { member: this.#member, epoch: this.#epoch, holdAt, cutAt: holdAt + 600_000 };
    await this.gate.order({
      ...order,
      mode: "open",
      fencesAtHold: true,
      ...(!byPreviousRelease && { keepsLocks: true }),
    });
    await sleep(Math.max(0, holdAt + 20 - monotonicNow()));
  }

  async #order(mode: "open" | "hold" | "closed", locksAfter = 0): Promise<void> {
    const forEver = { holdAt: Number.POSITIVE_INFINITY, cutAt: Number.POSITIVE_INFINITY };
    await this.gate.order({ member: this.#member, epoch: this.#epoch, mode, locksAfter, ...forEver });
  }

  async #tell(changing: boolean): Promise<void> {
    const gate = this.edge.gates[this.#member] ?? anyPort;
    const writer = { member: this.#member, region: "west", gate };
    const history = { intactSince: this.#intactSince };
    const stores = {
      "orders-db": { epoch: this.#epoch, writer, changing, ...(this.hasContinuity ? { history } : history) },
    };
    const services = { orders: service([target("west", 1)]) };
    const next = table(++this.#generation, { epoch: this.#epoch, services, stores });
    assert.equal((await this.edge.apply(signed(next))).kind, "applied");
  }

  async connect(more: object = {}): Promise<Client> {
    const port = this.edge.tcp["orders-db"]?.port ?? 0;
    const client = clientOf(port, {
      user: "app",
      connectionTimeoutMillis: 30_000,
      query_timeout: 30_000,
      ...more,
    });
    await client.connect();
    return client;
  }

  /** `nobody`: no standby ever confirms a commit. */
  async waitFor(standbys: "nobody" | ""): Promise<void> {
    await this.observer.query(`alter system set synchronous_standby_names = '${standbys}'`);
    await this.observer.query("select pg_reload_conf()");
    const current = "select from pg_settings where name = 'synchronous_standby_names' and setting = $1";
    await until(
      async () => (await this.observer.query(current, [standbys])).rowCount === 1,
      `commits wait for: ${standbys}`,
    );
    if (standbys === "nobody") await until(() => this.#doCommitsWait(), "commits wait");
  }

  /** PostgreSQL's checkpointer applies the setting some milliseconds after a session reports it. */
  async #doCommitsWait(): Promise<boolean> {
    const probe = clientOf(this.postgres.port);
    await probe.connect();
    let [isOver, hasWaited] = [false, false];
    const written = probe
      .query("select pg_logical_emit_message(true, 'probe', '')")
      .finally(() => (isOver = true));
    const cancel = "select pg_cancel_backend(pid) from pg_stat_activity where wait_event = 'SyncRep'";
    while (!isOver) if ((await this.observer.query(cancel)).rowCount) hasWaited = true;
    await written;
    await probe.end();
    return hasWaited;
  }

  async end(): Promise<void> {
    await this.observer?.end();
    await this.gate?.close();
    await this.edge?.[Symbol.asyncDispose]();
    await this.postgres?.[Symbol.asyncDispose]();
    this.#state[Symbol.dispose]();
  }
}

/** Cancels like a driver after a timeout, or psql at Ctrl-C. Like libpq, it waits until the server closes the connection. */
export async function sendCancel({ edge }: SqlWorld, client: Client): Promise<void> {
  const socket = connect(edge.tcp["orders-db"]?.port ?? 0, "127.0.0.1").on("error", () => undefined);
  socket.write(cancelRequestOf(client));
  await new Promise((resolve) => socket.resume().on("close", resolve));
}

export function cancelRequestOf(client: Client): Buffer {
  const { processID, secretKey } = client as unknown as { processID: number; secretKey: number };
  const request = Buffer.alloc(16);
  for (const [at, value] of [16, 80877102, processID, secretKey].entries())
    request.writeInt32BE(value, 4 * at);
  return request;
}
