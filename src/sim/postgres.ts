/**
 * A simulated PostgreSQL member, as its agent, replicas and clients see it: WAL positions, timelines, receivers, synchronous
 * standbys, crash recovery, and a disk that keeps what was flushed.
 */

import type { MemberOp } from "../core/machine/command.ts";
import { hostOf } from "../core/model/hosts.ts";
import type { MemberInspection } from "../core/model/inspection.ts";
import type { Random } from "../core/model/primitives/random.ts";
import type { Member } from "../core/model/topology.ts";
import { type Kernel, type Micros, millis } from "./kernel.ts";
import { type Disk, emptyDisk } from "./member/disk.ts";
import type { Replay } from "./member/replay.ts";
import type { Network } from "./network.ts";
import { Process } from "./process.ts";
import { Volume } from "./storage.ts";
import { canFollow, lineAt, type Timeline } from "./timeline.ts";

interface Sender {
  readonly standby: Postgres;
  readonly connection: number;
  flushed: number;
  sending: boolean;
  sent: number;
}

interface WaitingCommit {
  readonly position: number;
  readonly acknowledge: (timeline: Timeline, position: number) => void;
}

export interface Cluster {
  readonly kernel: Kernel;
  readonly network: Network;
  readonly members: ReadonlyMap<string, Postgres>;
  readonly timelines: Timeline[];
  /** Operations that begin before this time take a tenth as long, which shortens the first start. */
  readonly quickUntil: number;
  /** Ablation: a seal succeeds, but the member continues to receive WAL. */
  readonly withoutSeal: boolean;
  /** Ablation: commits wait for no standby, whatever the settings say. */
  readonly withoutSynchronousSet: boolean;
  readonly onPromoted: (member: Postgres, epoch: number) => void;
  readonly onFollowed: (member: Postgres, upstream: string, epoch: number) => void;
  /** Called when a member follows without a comparison although its history has diverged. */
  readonly onDiverged: (member: Postgres, upstream: string) => void;
  readonly onStarted: (member: Postgres) => void;
}

export const walBytesOfWrite = 200;
const walBytesOfCanary = 136;
const walBytesOfShutdown = 120;
/** `wal_retrieve_retry_interval` as Holdfast sets it. */
const reconnectEvery: Micros = millis(300);
/** `wal_receiver_timeout` and `wal_sender_timeout`. */
const receiverTimeout: Micros = millis(3000);

type PromoteOp = Extract<MemberOp, { kind: "promote" }>;

export class Postgres {
  readonly member: Pick<Member, "name" | "region">;
  /** Whether this is a WAL copy, which has no data and never becomes primary. */
  readonly isWalCopy: boolean;
  readonly region: string;
  readonly process = new Process();
  readonly disk: Disk = emptyDisk();
  /** True while the data directory is being rebuilt. */
  rejoining = false;
  /** Reads of the disk hang too, so PostgreSQL responds to no query. */
  isUnreadable = false;
  /** What keeps a running member from responding to its agent. `waitMs`: how long a query waits. */
  load: { readonly kind: "saturated" | "spinning" | "connections-used-up"; readonly waitMs: number } | null =
    null;
  readonly volume: Volume;
  diskSlowness = 1;
  /** Null while the database is so small that replay and checkpoints take no time. */
  replay: Replay | null = null;
  /** Statements fail, a standby receives nothing more, and operations that write a file fail. PostgreSQL keeps running. */
  diskFull = false;
  readonly #cluster: Cluster;
  readonly #random: Random;
  readonly #senders = new Map<string, Sender>();
  #receiver: { readonly from: Postgres; readonly connection: number; readonly life: number } | null = null;
  #connection = 0;
  #retrying = false;
  #lastMessageAt: Micros = 0;
  #waitingCommits: WaitingCommit[] = [];
  #written = 0;
  #flushing = false;
  #hasPendingLowerSetting = false;
  #stopping = false;
  #killListeners: (() => void)[] = [];
  #diskWaiters: (() => void)[] = [];
  #incarnations = 0;
  /** Incremented at each kill, which cancels the operations that were started before it. */
  effect = 0;

  constructor(cluster: Cluster, member: Postgres["member"], isWalCopy = false) {
    this.#cluster = cluster;
    this.member = member;
    this.isWalCopy = isWalCopy;
    this.region = hostOf(member);
    this.volume = new Volume(cluster.kernel);
    this.#random = cluster.kernel.chance(`postgres ${member.name}`);
  }

  get name(): string {
    return this.member.name;
  }

  get isPrimary(): boolean {
    return this.process.alive && this.disk.role === "primary";
  }

  get isStandby(): boolean {
    return this.process.alive && this.disk.role === "standby";
  }

  /** The disk does not respond: flushes wait, and the processes cannot be killed (state D). */
  get diskHung(): boolean {
    return this.isUnreadable || this.volume.stall !== null;
  }

  get streaming(): boolean {
    return this.#receiver !== null;
  }

  // ---------------------------------------------------------------- the process

  start(role: "standby" | "primary"): void {
    this.replay?.restart();
    this.disk.role = role;
    if (role === "primary") this.#hasPendingLowerSetting = false;
    this.process.start();
    this.#written = this.disk.position;
    this.#stopping = false;
    this.#senders.clear();
    this.#waitingCommits = [];
    this.#flushing = false;
    this.#receiver = null;
    this.#cluster.onStarted(this);
    if (role === "standby") this.#connectSoon();
  }

  /** An operator lowers a coupled setting, which takes effect only when a primary starts as one. */
  lowerSettings(): void {
    this.#hasPendingLowerSetting = true;
  }

  /** SIGKILL to the whole process tree: flushed data stays, and waiting clients get no reply. */
  kill(): void {
    this.replay?.update();
    this.effect++;
    if (this.process.alive) {
      this.process.kill();
      this.#waitingCommits = [];
      this.#written = this.disk.position;
      this.disconnect();
      for (const sender of this.#senders.values()) this.#hangUp(sender);
      this.#senders.clear();
    }
    const listeners = this.#killListeners;
    this.#killListeners = [];
    for (const action of listeners) action();
  }

  /** `action` is called once, at the next kill. */
  onKilled(action: () => void): void {
    this.#killListeners.push(action);
  }

  pause(): void {
    this.replay?.update();
    this.process.stop();
  }

  resume(): void {
    this.replay?.update();
    this.process.resume();
  }

  /** `action` is called when the disk responds again. */
  onUnhung(action: () => void): void {
    this.#diskWaiters.push(action);
  }

  /** Continues the work that waited for the disk, unless another fault still blocks it. */
  unhang(): void {
    if (this.diskHung) return;
    const waiting = this.#diskWaiters;
    this.#diskWaiters = [];
    for (const action of waiting) action();
  }

  /** The disk is lost. Only the member's name remains. */
  wipe(): void {
    this.kill();
    this.eraseData();
    this.disk.floor = 0;
    this.disk.publication = 0;
  }

  /** The disk returns to an older state. Later flushes are gone, and nothing on the disk shows it. */
  rollBack(position: number): void {
    this.kill();
    const { disk } = this;
    if (disk.timeline === null) return;
    disk.position = Math.max(disk.timeline.forkedAt, Math.min(disk.position, position));
  }

  /** Resumes a primary from a snapshot that includes its memory. Its later writes form a divergent history. */
  resumeFrom(snapshot: Disk): void {
    const { timeline, position } = snapshot;
    this.kill();
    Object.assign(this.disk, snapshot);
    if (timeline)
      this.disk.timeline = {
        ...timeline,
        parent: timeline,
        forkedAt: position,
        acknowledged: -1,
        recent: [],
      };
    this.start("primary");
  }

  /** An operator restores an old backup: older data, for which there is no proof. */
  restore(position: number): void {
    if (this.disk.incarnation === null) return;
    this.rollBack(position);
    this.disk.incarnation = this.newIncarnation();
    this.disk.damage = null;
    this.disk.sealedBasis = 0;
    this.disk.sealedPosition = 0;
  }

  /** Erases the data directory. The floor and its publication are stored beside it and remain. */
  eraseData(): void {
    const { floor, publication } = this.disk;
    Object.assign(this.disk, emptyDisk(), { floor, publication });
  }

  // ---------------------------------------------------------------- commits

  /** A client's write. `acknowledge` is called when the commit returns, which may be never. */
  commit(acknowledge: (timeline: Timeline, position: number) => void): void {
    if (!this.isPrimary || this.#stopping || this.diskFull || this.load?.kind === "spinning") return;
    this.#written += walBytesOfWrite;
    this.#waitingCommits.push({ position: this.#written, acknowledge });
    this.#flushSoon();
  }

  /** A batch job writes this much WAL, for which no client waits. */
  writeBatch(bytes: number): void {
    if (!this.isPrimary || this.#stopping || this.diskFull) return;
    this.#written += bytes;
    this.#flushSoon();
  }

  #flushSoon(): void {
    if (this.#flushing) return;
    this.#flushing = true;
    const { life } = this.process;
    const flush = () =>
      this.process.deliverTo(life, () => {
        if (this.diskHung) {
          this.#diskWaiters.push(flush);
          return;
        }
        this.#flushing = false;
        this.disk.position = this.#written;
        for (const sender of this.#senders.values()) this.#send(sender);
        this.release();
      });
    const baseLatency = Math.round(millis(0.3 + this.#random.fraction()) * this.diskSlowness);
    this.#cluster.kernel.after(baseLatency + millis(this.volume.slow?.ms ?? 0), flush);
  }

  waitFor({ acknowledgements, standbys }: Pick<PromoteOp, "acknowledgements" | "standbys">): void {
    this.disk.acknowledgements = acknowledgements;
    this.disk.standbys = standbys;
    this.release();
  }

  /** Releases waiting commits in the order of their positions, as far as the synchronous standbys have flushed, like PostgreSQL. */
  release(): void {
    if (this.#waitingCommits.length === 0) return;
    if (!this.process.running || this.disk.role !== "primary" || this.disk.frozen) return;
    let upTo = this.disk.position;
    const { acknowledgements, standbys } = this.disk;
    if (acknowledgements > 0 && !this.#cluster.withoutSynchronousSet) {
      const flushed: number[] = [];
      for (const name of standbys) {
        const sender = this.#senders.get(name);
        if (sender) flushed.push(sender.flushed);
      }
      if (flushed.length < acknowledgements) return;
      flushed.sort((a, b) => b - a);
      upTo = Math.min(upTo, flushed[acknowledgements - 1] as number);
    }
    const waiting = this.#waitingCommits;
    let count = 0;
    while (count < waiting.length && (waiting[count] as WaitingCommit).position <= upTo) count++;
    if (count === 0) return;
    const released = waiting.splice(0, count);
    const timeline = this.disk.timeline as Timeline;
    for (const { position, acknowledge } of released) acknowledge(timeline, position);
  }

  // ---------------------------------------------------------------- replication

  #connectSoon(): void {
    if (this.#retrying || this.disk.upstream === null || this.disk.role !== "standby") return;
    this.#retrying = true;
    const { life } = this.process;
    this.#cluster.kernel.after(reconnectEvery, () => {
      this.#retrying = false;
      this.process.deliverTo(life, () => this.connect());
      if (life !== this.process.life && this.isStandby) this.#connectSoon();
    });
  }

  connect(): void {
    const { disk } = this;
    if (this.#receiver || !disk.timeline || disk.upstream === null || disk.role !== "standby") return;
    // PostgreSQL starts a WAL receiver only when it runs out of WAL.
    if (this.replay?.timeLeft()) return this.#connectSoon();
    const upstream = this.#cluster.members.get(disk.upstream);
    const { network } = this.#cluster;
    const reachable =
      upstream?.isPrimary &&
      upstream.process.running &&
      !upstream.#stopping &&
      network.connects(this.region, upstream.region, "replication");
    if (!upstream || !reachable || !upstream.disk.timeline) return this.#connectSoon();
    if (!canFollow(disk.timeline, disk.position, upstream.disk.timeline, upstream.disk.position))
      return this.#connectSoon();
    disk.timeline = lineAt(upstream.disk.timeline, disk.position);
    disk.ownEnd = null;
    const connection = ++this.#connection;
    this.#receiver = { from: upstream, connection, life: upstream.process.life };
    this.#lastMessageAt = this.#cluster.kernel.now;
    const sender: Sender = {
      standby: this,
      connection,
      flushed: disk.position,
      sending: false,
      sent: disk.position,
    };
    upstream.#senders.set(this.name, sender);
    upstream.#send(sender);
    this.#watchReceiver(connection);
  }

  /** `wal_receiver_timeout` and `wal_sender_timeout`: closes a silent connection. Keepalives reveal lost messages. */
  #watchReceiver(connection: number): void {
    const { life } = this.process;
    this.#cluster.kernel.after(receiverTimeout / 3, () => {
      const upstream = this.#receiver?.connection === connection ? this.#receiver.from : null;
      // A standby that is paused, or whose disk hangs, does not respond.
      if (upstream && (this.process.stopped || this.diskHung)) {
        if (this.#cluster.kernel.now - this.#lastMessageAt > receiverTimeout)
          upstream.#removeSender(this.name, connection);
        if (life === this.process.life) this.#watchReceiver(connection);
        return;
      }
      this.process.deliverTo(life, () => {
        const receiver = this.#receiver;
        if (receiver?.connection !== connection) return;
        const { from } = receiver;
        const sender = from.#senders.get(this.name);
        const alive = from.process.life === receiver.life && sender?.connection === connection;
        if (
          alive &&
          from.process.running &&
          this.#cluster.network.connects(this.region, from.region, "replication")
        ) {
          this.#lastMessageAt = this.#cluster.kernel.now;
          from.#send(sender);
        } else if (!alive && this.#cluster.network.connects(this.region, from.region, "replication"))
          return this.disconnect(true);
        else if (this.#cluster.kernel.now - this.#lastMessageAt > receiverTimeout)
          return this.disconnect(true);
        this.#watchReceiver(connection);
      });
    });
  }

  disconnect(reconnects = false): void {
    const receiver = this.#receiver;
    if (!receiver) return;
    this.#receiver = null;
    const { from, connection } = receiver;
    // The primary notices at once if the network can carry the close, and otherwise by its own timeout.
    const noticed = this.#cluster.network.connects(this.region, from.region, "replication");
    const forget = () => from.#removeSender(this.name, connection);
    if (noticed) forget();
    else this.#cluster.kernel.after(receiverTimeout, forget);
    if (reconnects) this.#connectSoon();
  }

  #removeSender(standby: string, connection: number): void {
    if (this.#senders.get(standby)?.connection === connection) this.#senders.delete(standby);
  }

  /** The primary's process is gone. The kernel of its host closes the sockets, and the standby notices if the network allows. */
  #hangUp(sender: Sender): void {
    const { standby, connection } = sender;
    this.#cluster.network.send(this.region, standby.region, () =>
      standby.process.deliver(() => {
        if (standby.#receiver?.connection === connection) standby.disconnect(true);
      }),
    );
  }

  #send(sender: Sender): void {
    if (sender.sending || sender.flushed >= this.disk.position) return;
    if (this.#cluster.network.isBlocked(sender.standby.region, this.region, "replication")) return;
    const { life } = this.process;
    const { position } = this.disk;
    const timeline = this.disk.timeline as Timeline;
    const { standby, connection } = sender;
    const arrived = () =>
      standby.process.deliver(() => {
        if (standby.#receiver?.connection !== connection) return;
        if (standby.diskHung) return;
        if (standby.diskFull) return standby.disconnect(true);
        // Without replies, `wal_sender_timeout` closes the connection.
        if (this.#cluster.network.reaches(standby.region, this.region))
          standby.#lastMessageAt = this.#cluster.kernel.now;
        if (position > standby.disk.position) {
          standby.replay?.update();
          standby.disk.position = position;
          standby.disk.timeline = lineAt(timeline, position);
        }
        const flushed = standby.disk.position;
        const delivered = this.#cluster.network.send(standby.region, this.region, () =>
          this.process.deliverTo(life, () => {
            sender.sending = false;
            if (this.#senders.get(standby.name) !== sender) return;
            if (flushed > sender.flushed) sender.flushed = flushed;
            this.#send(sender);
            this.release();
          }),
        );
        if (!delivered) sender.sending = false;
      });
    const flush = () => {
      const { slow } = standby.volume;
      if (slow) this.#cluster.kernel.after(millis(slow.ms), arrived);
      else arrived();
    };
    sender.sending = this.#cluster.network.send(this.region, standby.region, flush);
    // The next keepalive reveals a lost message.
    if (sender.sending)
      this.#cluster.kernel.after(receiverTimeout / 2, () => {
        if (sender.sending && sender.sent === position) sender.sending = false;
      });
    sender.sent = position;
  }

  // ---------------------------------------------------------------- requests of the agent

  inspect(): MemberInspection {
    const { disk } = this;
    const up = this.process.alive;
    const hung = up && (this.process.stopped || this.isUnreadable);
    const state = this.rejoining
      ? "rejoining"
      : hung
        ? "hung"
        : up
          ? disk.role
          : disk.incarnation === null
            ? "absent"
            : "stopped";
    const primary = state === "primary";
    const replicas: MemberInspection["replicas"] extends readonly (infer T)[] ? T[] : never = [];
    if (primary)
      for (const { standby, flushed } of this.#senders.values())
        replicas.push({ member: standby.name, streaming: true, flushed });
    const inspection: MemberInspection = {
      state,
      incarnation: disk.incarnation,
      timeline: disk.timeline?.number ?? 0,
      position: disk.position,
      inserted: primary ? this.#written : 0,
      epoch: disk.role === "primary" ? disk.ledEpoch : disk.followEpoch,
      floor: disk.floor,
      publication: disk.publication,
      streaming: state === "standby" && this.streaming,
      frozen: disk.frozen,
      sealedBasis: disk.sealedBasis,
      sealedPosition: disk.sealedPosition,
      replicas,
      waitsFor: primary ? { acknowledgements: disk.acknowledgements, standbys: disk.standbys } : null,
      problem: "",
      ...(up && this.process.stopped && { isSuspended: true }),
      ...(this.diskFull && { full: true }),
      ...(disk.damage && { damaged: disk.damage }),
      ...(this.#hasPendingLowerSetting &&
        primary && { pending: [{ name: "max_connections", is: "300", will: "100" }] }),
    };
    return this.replay?.describe(inspection) ?? inspection;
  }

  /** Stops receiving WAL from now on. */
  seal(basis: number): void {
    const { disk } = this;
    disk.sealedBasis = basis;
    disk.sealedPosition = Math.min(disk.position, disk.ownEnd ?? disk.position);
    if (this.#cluster.withoutSeal) return;
    disk.upstream = null;
    disk.followEpoch = 0;
    this.disconnect();
  }

  /** Whether this member has all of the WAL copy's WAL, or the WAL copy continues this member's WAL. */
  couldTakeFrom({ disk: { timeline, position, begins } }: Postgres): boolean {
    const { disk } = this;
    if (!disk.timeline || !timeline) return false;
    const isPrefix = canFollow(disk.timeline, disk.position, timeline, position) && begins <= disk.position;
    return isPrefix || canFollow(timeline, position, disk.timeline, disk.position);
  }

  /**
   * Appends the additional WAL of `from`, up to `position`. Returns the reason for a failure, or an empty
   * string on success.
   */
  takeWal(from: Postgres | undefined, position: number): string {
    const { disk } = this;
    if (!from?.isStandby || !from.process.running || !this.#cluster.network.both(this.region, from.region))
      return "the copy of the WAL cannot be reached";
    if (!this.couldTakeFrom(from)) return "the WAL copy does not continue this member's WAL";
    if (position <= disk.position) return "";
    this.replay?.update();
    disk.ownEnd ??= disk.position;
    disk.position = position;
    disk.timeline = lineAt(from.disk.timeline as Timeline, position);
    return "";
  }

  newIncarnation(): string {
    return `${this.name}#${++this.#incarnations}`;
  }

  /** Makes the standby the primary of a new timeline, which begins with the row that contains the epoch. */
  lead(timeline: Timeline, op: PromoteOp): void {
    const { disk } = this;
    this.disconnect();
    disk.upstream = null;
    disk.followEpoch = 0;
    disk.sealedBasis = 0;
    disk.frozen = false;
    disk.role = "primary";
    disk.ledEpoch = op.epoch;
    disk.acknowledgements = op.acknowledgements;
    disk.standbys = op.standbys;
    disk.timeline = timeline;
    disk.ownEnd = null;
    disk.position += walBytesOfCanary;
    this.#written = disk.position;
  }

  /** Accepts no more writes and sends the rest of the WAL. Clients that wait for a commit get no reply. */
  beginStop(): void {
    this.#stopping = true;
    this.#waitingCommits = [];
    this.disk.position = this.#written + walBytesOfShutdown;
    this.#written = this.disk.position;
    for (const sender of this.#senders.values()) {
      sender.sending = false;
      this.#send(sender);
    }
  }

  /** Whether a connected standby lacks some of the WAL. */
  get isAheadOfReplicas(): boolean {
    return [...this.#senders.values()].some((sender) => sender.flushed < this.disk.position);
  }
}
