/**
 * A data store's SQL listener: accepts clients, and informs their sessions when the primary changes.
 *
 * - SAFE-4, SAFE-5. A connection to a primary that the routing table no longer names is closed at once.
 * - The edge learns of a promotion in its own region before the routing table arrives. Waiting clients may already log in there, because
 *   the gate passes nothing but the login (GATE-5). Sessions that cannot move close then, so that their clients log in early too.
 * - Clients of an active-active data store use the nearest part whose primary the table names and this edge has not found down. So they
 *   leave a dead primary even while no agent can publish a table. That is safe, because each part's gate enforces its own lease.
 */

import { createServer, type Server, type Socket } from "node:net";
import type { Epoch, RegionName, StoreName } from "../../../core/model/id.ts";
import type { TimelineFork } from "../../../core/model/record.ts";
import type { RoutingTable, StoreRoute } from "../../../core/model/routing.ts";
import type { SessionMoveSettings } from "../../../core/model/session.ts";
import type { Address } from "../../../core/model/topology.ts";
import { reset } from "../../clients/reset.ts";
import { listen } from "../../listen.ts";
import type { Metrics } from "../../telemetry/metrics.ts";
import { logEvent } from "../../telemetry/process-log.ts";
import { SqlLogins } from "../../telemetry/sql-logins.ts";
import { CatalogCache } from "../catalog/catalog-cache.ts";
import { CrashEvidence } from "../continuity/crash-evidence.ts";
import { DeferredTriggers } from "../continuity/deferred-triggers.ts";
import type { RecoveryOutcome } from "../continuity/recovery.ts";
import type { SequenceUse } from "../continuity/sequence-values.ts";
import { journalsMaxBytes } from "../continuity/transaction.ts";
import { EdgeHeartbeat } from "../edge-heartbeat.ts";
import type { GateDialer } from "../gate-dialer.ts";
import type { PrimaryWatch } from "../primary-watch.ts";
import type { SqlTls } from "../protocol/sql-tls.ts";
import { tooManyConnections } from "../session-end.ts";
import { type CloseCause, closeEventOf, closeReasons } from "./close-reasons.ts";
import { DeadConnections } from "./dead-connections.ts";
import { MoveQueue } from "./move-queue.ts";
import { type Replica, ReplicaRouter } from "./read-routing.ts";
import {
  type CancelSession,
  type ExpectedPrimary,
  isPrimaryOf,
  type SessionListener,
  type SharedDatabase,
} from "./session-listener.ts";
import { SuccessorLogins } from "./successor-logins.ts";
import { TcpSession } from "./tcp-session.ts";

export const tcpSessionsMax = 10_000;
/** How many connections beyond `sessionsMax` may wait for their error message. Further ones are reset. */
const refusedMax = 100;

/** Sessions that reconnect at a time. Each login costs the primary some milliseconds. */
const concurrentMovesMax = 50;
const movesEveryMs = 1000;
/** The number of timeline forks to keep. It exceeds the number of failovers that can happen while a session waits. */
const forksMax = 16;
const sharedEntriesMax = 10_000;

export interface TcpProxyConfig {
  readonly store: string;
  /** The region of this edge. */
  readonly region: RegionName;
  /** The host of this edge. It is absent if the host is named after its region. */
  readonly hostName?: string | undefined;
  readonly listen: Address;
  /** How long a connection waits for a primary, at most. */
  readonly holdMaxMs: number;
  readonly sessionsMax: number;
  /** The TLS settings, or null if clients are served in plain text. */
  readonly tls: SqlTls | null;
  readonly gates: GateDialer;
  /** Searches all listeners and processes of the edge. */
  readonly cancel: CancelSession;
  /** The replicas of a read-only listener, nearest first. If absent, the listener connects to the primary. */
  readonly copies?: readonly Replica[];
  /** Fallback data stores for when this one has no primary, nearest first. */
  readonly or?: readonly StoreName[];
  /** If absent, only the routing table tells whether a data store has a primary. */
  readonly primaries?: Pick<PrimaryWatch, "isDown" | "suspect">;
}

export class TcpProxy implements SessionListener<TcpSession> {
  readonly config: TcpProxyConfig;
  readonly #onSessionLost: () => void;
  readonly #server: Server;
  readonly #sessions = new Set<TcpSession>();
  readonly successorLogins = new SuccessorLogins(this.#sessions);
  readonly moves = new MoveQueue(
    () => Boolean(this.#route?.writer) && !this.#route?.changing && !this.isPrimaryInDoubt,
  );
  readonly #heartbeat: EdgeHeartbeat;
  readonly #deadConnections: DeadConnections;
  readonly #metrics: Metrics;
  readonly logins: SqlLogins;
  readonly #unsubscribe: () => void;
  replicaRouter: ReplicaRouter | null;
  readOnlyStandby: Replica | null = null;
  /** Fallback data stores for when this one has no primary, nearest first. */
  fallbackStores: readonly StoreName[];
  /** SCRAM keys by role. They are never written to disk (LOGIN-1). */
  #storedKeys: ReadonlyMap<string, Buffer> = new Map();
  #serverKeys: ReadonlyMap<string, Buffer> = new Map();
  isSynchronous = false;
  readonly journalBudget = { freeBytes: journalsMaxBytes };
  readonly crashes = new CrashEvidence();
  readonly #sequenceUses = new Map<string, SequenceUse>();
  readonly #databases = new Map<string, SharedDatabase>();
  /** The timeline forks of the latest promotions. */
  readonly #forks = new Map<Epoch, TimelineFork>();
  #reconnectTimer: NodeJS.Timeout | null = null;
  /** A session has moved successfully since the dialer's last change. */
  #hasMoved = false;
  #route: StoreRoute | null = null;
  /** The data store of `#route`. */
  #routedStore: StoreName | null = null;
  #expected: ExpectedPrimary | null = null;

  /** `onSessionLost`: called when the primary closes a session unexpectedly. */
  constructor(config: TcpProxyConfig, metrics: Metrics, onSessionLost: () => void) {
    this.config = config;
    this.#onSessionLost = onSessionLost;
    this.#metrics = metrics;
    this.logins = new SqlLogins(metrics, config.store);
    this.#server = createServer({ allowHalfOpen: true, noDelay: true }, (client) => this.#admit(client));
    this.#heartbeat = new EdgeHeartbeat(config.hostName ?? config.region, config.gates, () => {
      const primary = this.#route?.writer;
      if (!primary || this.#sessions.size === 0) return null;
      // A gate on this host needs no heartbeat. In a lab, several hosts of a region share the loopback interface.
      const isRemote =
        config.hostName === undefined
          ? config.gates.isRemote(primary.gate, primary.region)
          : !config.gates.isInProcess(primary.gate);
      return isRemote ? primary.gate : null;
    });
    const hostName = config.hostName ?? config.region;
    this.#deadConnections = new DeadConnections(this.#sessions, hostName, config.gates, ({ isIdle }) => {
      if (!isIdle) metrics.count("holdfast_edge_sql_stalls_total", { store: config.store });
    });
    this.#unsubscribe = config.gates.onChange(() => {
      this.#hasMoved = false;
      this.#reconnectOutdated();
    });
    this.fallbackStores = config.or ?? [];
    this.replicaRouter = config.copies ? new ReplicaRouter(config.region, config.copies) : null;
  }

  get sessions(): number {
    return this.#sessions.size;
  }

  get route(): StoreRoute | null {
    return this.#route;
  }

  get isPrimaryInDoubt(): boolean {
    const region = this.#route?.writer?.region;
    return this.successorLogins.isExpected || (region !== undefined && this.config.gates.isSilent(region));
  }

  get hasContinuity(): boolean {
    return this.replicaRouter === null && this.#route?.history !== undefined;
  }

  listen(): Promise<Address> {
    return listen(this.#server, this.config.listen, `data store ${this.config.store}`);
  }

  follow(table: RoutingTable): void {
    const before = this.#route;
    const store = this.#chooseStore(table);
    if (store !== (this.#routedStore ?? this.config.store))
      logEvent({ event: "sql-rerouted", store: this.config.store, to: store });
    const next = table.stores[store] ?? null;
    this.#routedStore = store;
    this.#route = next;
    if (next?.history?.fork) this.#forks.set(next.epoch, next.history.fork);
    for (const epoch of this.#forks.keys()) if (this.#forks.size > forksMax) this.#forks.delete(epoch);
    this.replicaRouter?.applyRoutingTable(table, next);
    const isNearby = next?.writer?.region === this.config.region;
    if (before && next && isSamePrimary(before, next)) {
      if (!before.changing || next.changing) return;
      this.moves.primaryChanged(isNearby);
      for (const session of this.#sessions) session.switchoverCancelled();
      return;
    }
    this.#expected = null;
    this.moves.primaryChanged(isNearby);
    this.successorLogins.stop();
    // After a planned change on the same member, the gate has closed the old epoch's sessions and reopened, so current sessions may
    // stay.
    const isInPlace =
      before?.changing === true && next !== null && isSamePrimary({ ...before, epoch: next.epoch }, next);
    for (const session of this.#sessions) session.primaryChanged(next, isInPlace);
    this.#heartbeat.start();
  }

  #chooseStore({ stores }: RoutingTable): StoreName {
    const { store: own, primaries } = this.config;
    const withPrimary = [own, ...this.fallbackStores].filter((store) => stores[store]?.writer);
    return withPrimary.find((store) => !primaries?.isDown(store)) ?? withPrimary[0] ?? own;
  }

  expectPrimary(expected: ExpectedPrimary | null): void {
    if (expected === this.#expected || (expected && this.#route && isPrimaryOf(expected, this.#route)))
      return;
    this.#expected = expected;
    this.moves.primaryChanged(expected !== null || this.#route?.writer?.region === this.config.region);
    const hasFailed = expected !== null && this.#isFailoverTo(expected);
    for (const session of this.#sessions) session.primaryExpected(hasFailed);
  }

  /** A member is expected only after its claim and its promotion, so a primary of a lower epoch is fenced. */
  #isFailoverTo({ member, epoch }: ExpectedPrimary): boolean {
    const route = this.#routedStore === this.config.store ? this.#route : null;
    return route !== null && !route.changing && route.epoch < epoch && route.writer?.member !== member;
  }

  serveReadOnly(standby: Replica | null): void {
    this.readOnlyStandby = standby;
    for (const session of this.#sessions) session.readOnlyChanged();
  }

  get holdMaxMs(): number {
    return this.config.holdMaxMs + (this.#route?.holdMs ?? 0);
  }

  get expected(): ExpectedPrimary | null {
    return this.#expected;
  }

  /** The members that may serve clients that only read, the nearest first. */
  replaceReplicas(replicas: readonly Replica[], table: RoutingTable | null): void {
    this.replicaRouter = new ReplicaRouter(this.config.region, replicas);
    if (table) this.replicaRouter.applyRoutingTable(table, this.#route);
  }

  /** Stops accepting clients. Open sessions continue. */
  stopAccepting(): void {
    this.#server.close();
  }

  /** Replaces the SCRAM keys of the data store's roles, its replication mode and its likely successor. */
  setRoleKeys({ storedKeys, serverKeys, isSynchronous, successor }: SessionMoveSettings): void {
    this.isSynchronous = isSynchronous;
    // Role names in startup packets are decoded as latin1.
    const bytesOf = (role: string) => Buffer.from(role).toString("latin1");
    this.#storedKeys = new Map(
      Object.entries(storedKeys).map(([role, key]) => [bytesOf(role), Buffer.from(key, "base64")]),
    );
    this.#serverKeys = new Map(
      Object.entries(serverKeys).map(([role, key]) => [bytesOf(role), Buffer.from(key, "base64")]),
    );
    this.successorLogins.expect(successor, this.#route?.epoch);
  }

  sessionToCancel(request: Buffer): TcpSession | null {
    const key = request.subarray(8);
    for (const session of this.#sessions) if (session.cancelKey?.equals(key)) return session;
    return null;
  }

  storedKeyOf(role: string): Buffer | null {
    return this.#storedKeys.get(role) ?? null;
  }

  serverKeyOf(role: string): Buffer | null {
    return this.#serverKeys.get(role) ?? null;
  }

  sequenceUseOf(role: string, database: string): SequenceUse {
    const key = `${role}\0${database}`;
    const use = this.#sequenceUses.get(key) ?? { calledFunction: null };
    if (this.#sequenceUses.size < sharedEntriesMax) this.#sequenceUses.set(key, use);
    return use;
  }

  databaseOf(name: string): SharedDatabase {
    const database = this.#databases.get(name) ?? {
      catalog: new CatalogCache(),
      deferredTriggers: new DeferredTriggers(),
    };
    if (this.#databases.size < sharedEntriesMax) this.#databases.set(name, database);
    return database;
  }

  get isBesidePrimary(): boolean {
    const { writer: primary, changing } = this.#route ?? {};
    return primary?.region === this.config.region && !changing && this.config.gates.isInProcess(primary.gate);
  }

  /** One session moves first: if the new kind of connection fails, the others keep their working ones. */
  #reconnectOutdated(): void {
    if (this.#reconnectTimer) clearTimeout(this.#reconnectTimer);
    let [moving, busy] = [0, 0];
    for (const session of this.#sessions) if (session.isMoving && !session.isParked) moving++;
    for (const session of this.#sessions) {
      const outcome =
        moving < (this.#hasMoved ? concurrentMovesMax : 1) ? session.reconnectIfOutdated() : "busy";
      if (outcome === "moved") moving++;
      if (outcome === "busy") busy++;
    }
    if (0 < busy) this.#reconnectTimer = setTimeout(() => this.#reconnectOutdated(), movesEveryMs).unref();
  }

  recordMove(outcome: "moved" | "failed", tookMs: number): void {
    if (outcome === "moved") this.#hasMoved = true;
    const labels = { store: this.config.store, outcome };
    this.#metrics.count("holdfast_edge_tcp_sessions_moved_total", labels);
    this.#metrics
      .histogram("holdfast_edge_tcp_session_move_seconds", { store: this.config.store })
      .observe(tookMs / 1000);
  }

  forksSince(epoch: Epoch): readonly TimelineFork[] | null {
    const forks: TimelineFork[] = [];
    for (let next = epoch + 1; next <= (this.#route?.epoch ?? 0); next++) {
      const fork = this.#forks.get(next);
      if (fork === undefined) return null;
      forks.push(fork);
    }
    return forks;
  }

  recordRecovery(outcome: RecoveryOutcome["kind"]): void {
    this.#metrics.count("holdfast_edge_tcp_sessions_recovered_total", { store: this.config.store, outcome });
  }

  primaryClosedSession(): void {
    if (this.#route?.writer && !this.#route.changing) this.#onSessionLost();
  }

  /** The fallbacks are probed at the same time, so that clients do not wait for one dead primary after the other. */
  primaryRefusedSession(): void {
    if (0 < this.fallbackStores.length)
      this.config.primaries?.suspect([this.config.store, ...this.fallbackStores]);
  }

  removeSession(session: TcpSession, cause: CloseCause | null): void {
    this.#sessions.delete(session);
    this.logins.finished(session, "abandoned");
    if (cause === null) return;
    const { reason, because = closeReasons[reason] } = cause;
    const { store } = this.config;
    this.#metrics.count("holdfast_edge_tcp_sessions_closed_total", { store, reason });
    logEvent({ event: closeEventOf(reason), client: session.origin.address, store, reason, because });
  }

  close(): Promise<void> {
    this.#unsubscribe();
    this.successorLogins.stop();
    return new Promise((resolve) => {
      if (this.#server.listening) this.#server.close(() => resolve());
      else resolve();
      for (const session of this.#sessions) session.shutDown();
      this.#heartbeat.stop();
    });
  }

  #admit(client: Socket): void {
    const excess = this.#sessions.size - this.config.sessionsMax;
    if (refusedMax <= excess) {
      reset(client);
      return;
    }
    this.#sessions.add(new TcpSession(client, this, 0 <= excess ? tooManyConnections : null));
    this.#heartbeat.start();
    this.#deadConnections.start();
  }
}

function isSamePrimary(a: StoreRoute, b: StoreRoute): boolean {
  return (
    a.epoch === b.epoch &&
    a.writer?.member === b.writer?.member &&
    a.writer?.gate.host === b.writer?.gate.host &&
    a.writer?.gate.port === b.writer?.gate.port
  );
}
