/**
 * The proxy in front of a member (LEASE-7). It is the only path from clients to PostgreSQL, and enforces the epochs and deadlines in its
 * agent's orders by its own clock.
 *
 * - READERS-1. Clients read from a standby only until the deadline up to which its agent has declared it current enough. So a standby
 *   that is partitioned, or whose agent is down, serves no stale data.
 * - Each order for a primary first closes the read-only sessions. On a promoted member they could write without a lease. During
 *   read-only service an order `closed` only drains them, and the agent closes them before it promotes (READERS-3).
 */

import { createServer, type Server, type Socket } from "node:net";
import type { MemberPosition } from "../../../core/model/database/lsn.ts";
import type { Epoch, HostName, StoreName } from "../../../core/model/id.ts";
import type { NextPrimary, SessionInfo } from "../../../core/model/session.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import type { Address } from "../../../core/model/topology.ts";
import type { GateCommand, GateState } from "../../../core/sql/gate.ts";
import { evictWithinMs } from "../../../core/traffic/standby-lag.ts";
import { monotonicNow } from "../../../host/monotonic.ts";
import { LiveTrust } from "../../../host/trust/live-trust.ts";
import { listen } from "../../listen.ts";
import type { Metrics } from "../../telemetry/metrics.ts";
import { EdgeLiveness } from "../edge-heartbeat.ts";
import type { GatePosition } from "../position-wire.ts";
import { silentPeers } from "../protocol/silent-peers.ts";
import type { SqlTls } from "../protocol/sql-tls.ts";
import type { ReadOnlyOffer } from "../read-only-stores.ts";
import type { Signal } from "./backend-signals.ts";
import { EdgeTls } from "./edge-tls.ts";
import {
  forwarding,
  type GateConfig,
  type GateControl,
  type GateCounts,
  type GateSiblings,
  type GateUpdate,
  type ReaderPlacement,
  type ReadersCommand,
} from "./gate-control.ts";
import { PositionFeed } from "./position-feed.ts";
import { PositionResponder } from "./position-responder.ts";
import { PrePromotionLogins } from "./pre-promotion-logins.ts";
import { ProbeResponder } from "./probe-responder.ts";
import { SessionGroup } from "./session-group.ts";

/** How often the gate looks for idle sessions to report. */
const reportEveryMs = 250;
const roundsPerDistantReport = 8;

/** How long read-only sessions have to move off a member that is being promoted. Writes wait meanwhile. */
const readerDrainTimeoutMs: SpanMs = 400;

export interface GateStates {
  readonly writers: GateState;
  readonly readers: GateState;
}

export class MemberGate implements GateControl {
  readonly config: GateConfig;
  readonly #server: Server;
  readonly #edgeLiveness: EdgeLiveness;
  /** The sessions that use the member as a primary. */
  readonly writers: SessionGroup;
  readonly #readers: SessionGroup;
  readonly #prePromotionLogins: PrePromotionLogins;
  readonly #edgeTls: EdgeTls;
  readonly #probes = new ProbeResponder(() => this.#isPrimary);
  readonly positions = new PositionFeed();
  readonly #positionResponder: PositionResponder;
  #readerPlacement: ReaderPlacement | undefined;
  readonly #metrics: Metrics;
  readonly #removeGauges: () => void;
  #reportTimer: NodeJS.Timeout | null = null;
  #loginEpoch: Epoch | null = null;
  #boundAddress: Address | null = null;
  onLogin: ((epoch: Epoch | null) => void) | null = null;
  onReadOnly: ((store: StoreName, offer: ReadOnlyOffer | null) => void) | null = null;

  /**
   * `tls` serves clients that request TLS; if it is null, only plain text is served. `siblings` is absent if only this
   * process runs the gate.
   */
  constructor(
    config: GateConfig,
    metrics: Metrics,
    tls: SqlTls | null = null,
    trust = new LiveTrust(null),
    siblings?: GateSiblings,
  ) {
    this.#edgeLiveness = new EdgeLiveness((region) => siblings?.share({ kind: "edge-heard", region }));
    this.#edgeLiveness.onDeadConnection = (address) => {
      this.learn({ kind: "dead-connection", address });
      siblings?.share({ kind: "dead-connection", address });
    };
    this.config = config;
    this.#positionResponder = new PositionResponder(async () =>
      this.#describe(await (siblings?.readPosition() ?? this.positions.read())),
    );
    this.#metrics = metrics;
    const edgeTls = new EdgeTls(
      trust,
      (client, tcpSocket) => this.admit(client, tcpSocket),
      (clients) => {
        for (const group of [this.writers, this.#readers]) void group.reconnect(clients);
      },
    );
    const edges = {
      recordHeartbeat: (host: HostName) => this.#edgeLiveness.recordHeartbeat(host),
      tryAccept: (socket: Socket, firstBytes: Buffer, tcpSocket: Socket) =>
        edgeTls.tryAccept(socket, firstBytes) ||
        this.#probes.tryAccept(socket, firstBytes) ||
        this.#positionResponder.tryAccept(socket, firstBytes) ||
        this.#edgeLiveness.tryAccept(socket, firstBytes) ||
        (!this.#isPrimary && this.#prePromotionLogins.tryAccept(socket, firstBytes, tcpSocket)),
    };
    this.#edgeTls = edgeTls;
    const common = { member: config.member, target: config.target, tls, edges, metrics, siblings };
    this.#prePromotionLogins = new PrePromotionLogins(
      { ...common, isForReaders: false, isBeforePromotion: true },
      (socket, firstBytes) =>
        edgeTls.tryAccept(socket, firstBytes) ||
        this.#probes.tryAccept(socket, firstBytes) ||
        this.#positionResponder.tryAccept(socket, firstBytes),
    );
    this.writers = new SessionGroup({
      ...common,
      isForReaders: false,
      onState: () => this.#updateLoginEpoch(),
    });
    this.#readers = new SessionGroup({ ...common, isForReaders: true, onState: () => this.#offerReadOnly() });
    this.#server = createServer({ allowHalfOpen: true, noDelay: true }, (client) => this.admit(client));
    const gauges = {
      holdfast_edge_gate_sessions: () => this.writers.sessions.size,
      holdfast_edge_gate_readers: () => this.#readers.sessions.size,
      holdfast_edge_gate_epoch: () => this.writers.state.epoch,
    };
    const labels = { member: config.member };
    for (const [name, read] of Object.entries(gauges)) metrics.gauge(name, labels, read);
    this.#removeGauges = () => {
      for (const name of Object.keys(gauges)) metrics.remove(name, labels);
    };
  }

  get state(): GateControl["state"] {
    return { ...this.writers.state, verdict: this.writers.forwardingMode() };
  }

  counts(): GateCounts {
    return {
      sessions: this.writers.sessions.size,
      busy: this.writers.busy,
      readers: this.#readers.sessions.size,
    };
  }

  get orders(): GateStates {
    return { writers: this.writers.state, readers: this.#readers.state };
  }

  /** Adopts the `orders` of another process. Call it before `listen`. */
  restore({ writers, readers }: GateStates): void {
    this.writers.restore(writers);
    this.#readers.restore(readers);
  }

  async listen(): Promise<Address> {
    let rounds = 0;
    this.#reportTimer = setInterval(() => {
      for (const group of [this.writers, this.#readers]) void group.idleReports.reportDue();
      if (++rounds % roundsPerDistantReport === 0) this.#reportDistantReaders();
    }, reportEveryMs).unref();
    this.#boundAddress = await listen(this.#server, this.config.listen, `the gate of ${this.config.member}`);
    return this.#boundAddress;
  }

  get boundAddress(): Address | null {
    return this.#boundAddress;
  }

  sessions(): readonly SessionInfo[] {
    return [...this.writers.summaries, ...this.#readers.summaries];
  }

  /** Applies the epoch of a new routing table. `isChanging`: a change of primary is in progress. */
  follow(epoch: Epoch, isChanging: boolean, readers?: ReaderPlacement): void {
    this.writers.observeEpoch(epoch);
    this.#readerPlacement = readers;
    // OWNWRITES-4
    if (readers?.hasPrimary && !this.#readers.fallback) this.#readers.evict(evictWithinMs);
    // This shortens the pause of the coming switchover.
    if (isChanging) this.writers.warmUpAll();
  }

  drain(waitMs: SpanMs): Promise<number> {
    return this.writers.drain(waitMs);
  }

  prepareMoves(next: NextPrimary): Promise<number> {
    return this.writers.prepareMoves(next);
  }

  /** See `SessionGroup.cancel`. */
  cancel(request: Buffer): Buffer | null {
    return this.writers.cancel(request) ?? this.#readers.cancel(request);
  }

  /** See `SessionGroup.noteSignal`. */
  noteSignal(signal: Signal): boolean {
    return this.writers.noteSignal(signal) || this.#readers.noteSignal(signal);
  }

  /** Applies an update from the same gate in another worker. */
  learn(update: GateUpdate): void {
    if (update.kind === "edge-heard") this.#edgeLiveness.recordLocally(update.region);
    else if (update.kind === "dead-connection") void silentPeers.checkQuickly(update.address);
    else if (update.kind === "signal-ended") this.writers.signals.end(update.sender);
    else for (const group of [this.writers, this.#readers]) group.catalogOf(update.database).invalidate();
  }

  order(command: GateCommand, lostHosts: readonly HostName[] = []): string {
    if (this.writers.state.epoch <= command.epoch) {
      if (command.mode === "closed" && this.#readers.fallback) void this.#readers.drain(0);
      else this.#closeReaders();
    }
    const outcome = this.writers.applyCommand(command);
    if (outcome.kind === "refused") return outcome.because;
    if (this.#isPrimary) this.#prePromotionLogins.transferTo(this.writers);
    this.#closeSessionsOfLostHosts(lostHosts);
    return "";
  }

  async orderReaders({ epoch, until, leave: shouldDrain, fallback }: ReadersCommand): Promise<string> {
    if (until <= monotonicNow()) {
      if (this.#readers.fallback) void this.#readers.drain(0);
      if (shouldDrain && this.#readers.sessions.size > 0)
        await this.#readers.untilEmpty(readerDrainTimeoutMs);
      this.#closeReaders();
      return "";
    }
    const { state } = this.writers;
    if (epoch < state.epoch)
      return `epoch ${epoch} is below ${state.epoch}, which this gate has already seen`;
    if (this.writers.forwardingMode() !== forwarding.closed)
      return "clients write through this gate, because its member is the primary";
    this.#readers.fallback = fallback;
    this.#readers.applyCommand({
      epoch: 0,
      mode: shouldDrain ? "hold" : "open",
      holdAt: until,
      cutAt: until,
    });
    if (shouldDrain) void this.#readers.drain(0);
    return "";
  }

  /** OWNWRITES-4. An edge can move a session back to its own region only at a state report, which a busy session would never get. */
  #reportDistantReaders(): void {
    const region = this.#readerPlacement?.region;
    if (region === undefined) return;
    for (const group of [this.writers, this.#readers]) {
      if (group.forwardingMode() !== forwarding.everything) continue;
      for (const { identity, reporter } of group.sessions)
        if (identity.onlyReads && identity.origin.region !== region) reporter?.reportWhenIdle();
    }
  }

  /** A primary whose lease has expired may lack the writes of its successor. */
  #describe(position: MemberPosition | null): GatePosition {
    const isStalePrimary = position?.isPrimary && this.writers.forwardingMode() !== forwarding.everything;
    const servesReaders = this.#readers.forwardingMode() !== forwarding.closed;
    return { position: isStalePrimary ? null : position, servesReaders };
  }

  #offerReadOnly(): void {
    const { member, dataStore } = this.config;
    const [readers, gate] = [this.#readers, this.#boundAddress];
    if (dataStore === null || gate === null) return;
    const fallback = readers.forwardingMode() === forwarding.everything ? readers.fallback : undefined;
    const evictSessions = () => readers.evict(evictWithinMs);
    this.onReadOnly?.(
      dataStore,
      fallback ? { member, gate, freshAt: fallback.freshAt, evictSessions } : null,
    );
  }

  #closeReaders(): void {
    this.#readers.fallback = undefined;
    if (this.#readers.forwardingMode() === forwarding.closed) return;
    this.#readers.applyCommand({ epoch: 0, mode: "closed", holdAt: 0, cutAt: 0 });
  }

  /**
   * Closes the sessions from lost regions, which would otherwise hold their locks for minutes. A region whose edges still send heartbeats
   * keeps its sessions, even if its agent is down.
   */
  #closeSessionsOfLostHosts(hosts: readonly HostName[]): void {
    const lost = hosts.filter((host) => this.#edgeLiveness.isSilent(host));
    if (lost.length === 0) return;
    for (const session of this.writers.sessions)
      if (session.identity.hostName !== null && lost.includes(session.identity.hostName)) {
        session.destroy();
        this.#metrics.count("holdfast_edge_gate_sessions_lost_total", { member: this.config.member });
      }
  }

  close(): Promise<void> {
    if (this.#reportTimer) clearInterval(this.#reportTimer);
    this.#removeGauges();
    this.#boundAddress = null;
    return new Promise((resolve) => {
      if (this.#server.listening) this.#server.close(() => resolve());
      else resolve();
      this.writers.close();
      this.#readers.close();
      this.#prePromotionLogins.close();
      this.#edgeTls.close();
      this.#probes.close();
      this.#positionResponder.close();
      this.positions.close();
      this.#edgeLiveness.close();
    });
  }

  /** A standby that is draining accepts no new readers. `tcpSocket` is the TCP connection below a TLS client. */
  admit(client: Socket, tcpSocket = client): void {
    const group = this.#isPrimary ? this.writers : this.#readers;
    if (!this.#isPrimary && group.forwardingMode() !== forwarding.everything)
      return this.#prePromotionLogins.awaitGreeting(client, tcpSocket);
    group.admit(client, tcpSocket);
  }

  get #isPrimary(): boolean {
    return this.writers.forwardingMode() !== forwarding.closed;
  }

  #updateLoginEpoch(): void {
    const epoch = this.writers.mayLogIn() ? this.writers.state.epoch : null;
    if (epoch === this.#loginEpoch) return;
    this.#loginEpoch = epoch;
    if (epoch !== null) this.writers.openLoginQueue();
    this.onLogin?.(epoch);
  }
}
