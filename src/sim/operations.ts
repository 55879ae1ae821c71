/** The operations of an agent on its member. Each takes time, may fail, and has no effect after the member was killed. */

import type { MemberOp } from "../core/machine/command.ts";
import type { MemberOutcome } from "../core/machine/event.ts";
import type { Random } from "../core/model/primitives/random.ts";
import { millis } from "./kernel.ts";
import { raiseFloor } from "./member/disk.ts";
import type { Cluster, Postgres } from "./postgres.ts";
import { canFollow, type Timeline } from "./timeline.ts";

/** How often work on a slow disk checks whether the disk is still slow. */
const workStepMs = 20;

/** Operations that first write a file. */
const writesFiles: ReadonlySet<MemberOp["kind"]> = new Set([
  "initialize",
  "rejoin",
  "start-sealed",
  "seal",
  "take-wal",
  "follow",
  "promote",
  "set-quorum",
  "freeze",
  "thaw",
]);

/** The agent that has ordered an operation. */
interface Caller {
  readonly isRunning: () => boolean;
}

export class Operations {
  readonly #member: Postgres;
  readonly #cluster: Cluster;
  readonly #random: Random;
  #isCheckpointing = false;
  #seals = 0;

  constructor(cluster: Cluster, member: Postgres) {
    this.#member = member;
    this.#cluster = cluster;
    this.#random = cluster.kernel.chance(`postgres ${member.name}`);
  }

  /** Performs `op`. Calls `reply` at its end, and never if PostgreSQL hangs. */
  perform(
    op: MemberOp,
    isWanted: () => boolean,
    reply: (outcome: MemberOutcome) => void,
    caller?: Caller,
  ): void {
    const succeed = (details: object = {}) =>
      this.#schedule(0.2, 1, () => reply({ kind: "succeeded", op: op.kind, ...details }));
    const fail: Fail = (because, details) =>
      this.#schedule(0.2, 1, () => reply({ kind: "failed", op: op.kind, because, ...details }));
    if (this.#member.diskFull && writesFiles.has(op.kind)) return fail("no space left on device");
    const killCount = this.#member.effect;
    /** Takes effect after a while, unless the member was killed meanwhile. */
    const afterDelay = (
      minMs: number,
      maxMs: number,
      action: () => void,
      killedReason = "the member was ended",
    ) =>
      this.#schedule(minMs, maxMs, () => {
        const perform = () => {
          if (killCount !== this.#member.effect) return fail(killedReason);
          if (this.#member.diskHung) {
            this.#member.onUnhung(perform);
            return;
          }
          action();
        };
        if (!this.#member.process.alive) return perform();
        let done = false;
        const once = () => {
          if (done) return;
          done = true;
          perform();
        };
        this.#member.process.deliver(once);
        // A caller that waits for a stopped server usually notices its death, because the connection is reset.
        if (!done && this.#random.chance(0.7)) this.#member.onKilled(once);
      });
    const afterReplay = (action: () => void) =>
      this.#afterWork(action, fail, () => isWanted() && caller?.isRunning() !== false);
    const seal = (basis: number) => {
      if (!this.#member.isStandby) return fail("it is not a running standby");
      this.#member.seal(basis);
      succeed({ position: this.#member.disk.position });
    };
    const sealRecovering = (basis: number) => {
      this.#member.seal(0);
      afterReplay(() => seal(basis));
    };
    switch (op.kind) {
      case "initialize":
        return this.#initialize(op.epoch, afterDelay, succeed, fail);
      case "rejoin":
        return this.#rejoin(op, isWanted, succeed, fail);
      case "start-sealed":
        if (this.#member.isStandby && this.#member.replay?.isRecovering) return sealRecovering(op.basis);
        if (this.#member.process.alive || this.#member.disk.incarnation === null)
          return fail(this.#member.process.alive ? "it is running" : "there is no data");
        return afterDelay(50, 500, () => {
          if (this.#member.process.alive) return fail("it is running");
          this.#member.disk.upstream = null;
          this.#member.disk.followEpoch = 0;
          this.#member.disk.frozen = false;
          this.#member.disk.sealedBasis = 0;
          this.#member.start("standby");
          afterReplay(() => seal(op.basis));
        });
      case "seal":
        this.#seals++;
        if (!this.#member.isStandby) return fail("it is not a running standby");
        return afterDelay(3, 30, () =>
          this.#member.isStandby && this.#member.replay?.isRecovering
            ? sealRecovering(op.basis)
            : seal(op.basis),
        );
      case "switch-data":
        return fail("there is no other data");
      case "replay-archive":
        return fail("there is no archive");
      case "take-wal":
        if (!this.#member.isStandby) return fail("it is not a running standby");
        return afterDelay(5, 300, () => {
          const { disk } = this.#member;
          if (!this.#member.isStandby || disk.sealedBasis !== op.basis) return fail("it is not sealed");
          const because = this.#member.takeWal(this.#cluster.members.get(op.from), op.position);
          if (because !== "") return fail(because);
          this.#cluster.kernel.hit("took over the end of the WAL");
          afterReplay(() => succeed({ position: disk.position }));
        });
      case "follow": {
        if (!this.#member.isStandby) return fail("it is not a running standby");
        const seals = this.#seals;
        // DATABASE-4
        return afterDelay(10, 80, () =>
          seals === this.#seals
            ? this.#follow(op, () => afterReplay(succeed), fail)
            : fail("the member was sealed in the meantime"),
        );
      }
      case "promote":
        return this.#promote(op, afterDelay, succeed, fail);
      case "set-quorum":
        return afterDelay(7, 25, () => {
          if (!this.#member.isPrimary || this.#member.disk.ledEpoch !== op.epoch)
            return fail(`it is not primary in epoch ${op.epoch}`);
          this.#member.waitFor(op);
          succeed();
        });
      case "freeze":
      case "thaw":
        if (!this.#member.process.alive) return fail("it is not running");
        return afterDelay(7, 25, () => {
          if (!this.#member.process.alive) return fail("it is not running");
          this.#member.disk.frozen = op.kind === "freeze";
          this.#member.release();
          succeed();
        });
      case "drain":
        return afterDelay(5, 60, () =>
          this.#random.chance(0.9) ? succeed() : fail("2 sessions have a transaction open"),
        );
      case "prepare-stop":
        return afterDelay(20, 300, () => {
          const { members, network, kernel } = this.#cluster;
          if (this.#continueCheckpoint(() => succeed({ isPartial: true }))) return;
          const target = op.next && members.get(op.next.member);
          const flushes = (standby: Postgres) =>
            standby.process.running &&
            !standby.diskHung &&
            network.connects(standby.region, this.#member.region, "replication");
          if (!target || flushes(target)) return succeed();
          kernel.after(millis(3000), () =>
            flushes(target) ? succeed() : fail(`${target.name} has flushed no WAL`),
          );
        });
      case "restart":
        return this.#restart(op.as, isWanted, afterDelay, succeed, fail);
      case "stop-in-order":
        return this.#stopGracefully(isWanted, afterDelay, succeed, fail);
      case "end":
        return this.#schedule(5, 40, () => {
          const end = () => {
            // Ends all work in progress, which could otherwise start the member again.
            this.#member.kill();
            succeed();
          };
          if (this.#member.diskHung && this.#member.process.alive) this.#member.onUnhung(end);
          else end();
        });
      default:
        return op satisfies never;
    }
  }

  /** Calls `action` when the member has started, replayed its WAL and written its buffers. */
  #afterWork(action: () => void, fail: Fail, isWanted = () => true): void {
    const { effect: killCount, replay } = this.#member;
    const poll = () => {
      const left = replay?.timeLeft() ?? 0;
      if (left === 0) return action();
      this.#cluster.kernel.after(Math.min(left + millis(3), millis(500)), () =>
        killCount === this.#member.effect && isWanted() ? poll() : fail("it was stopped"),
      );
    };
    poll();
  }

  /** The checkpoint before a planned stop is awaited a second at a time. Returns false once it is complete. */
  #continueCheckpoint(onPartial: () => void): boolean {
    const { replay, isPrimary } = this.#member;
    if (!replay || !isPrimary) return false;
    if (!this.#isCheckpointing) replay.write(replay.size.checkpointMs);
    this.#isCheckpointing = 0 < replay.timeLeft();
    if (this.#isCheckpointing)
      this.#cluster.kernel.after(Math.min(replay.timeLeft(), millis(1000)), onPartial);
    else replay.checkpointed();
    return this.#isCheckpointing;
  }

  /** Stops a primary's writes, and calls `action` after the checkpoint of its shutdown. */
  #shutDown(action: () => void): void {
    const { replay } = this.#member;
    this.#member.beginStop();
    replay?.write(replay.size.stopMs);
    const finish = () => {
      replay?.checkpointed();
      action();
    };
    // The caller of an interrupted shutdown gets no reply.
    this.#afterWork(finish, () => {});
  }

  #schedule(minMs: number, maxMs: number, action: () => void): void {
    const { kernel, quickUntil } = this.#cluster;
    const spanMs = minMs + (maxMs - minMs) * this.#random.fraction() ** 3;
    this.#work(kernel.now < quickUntil ? spanMs / 10 : spanMs, action);
  }

  /**
   * Works in steps, so that a brief disk slowdown delays only the work done during it, and not the whole
   * operation.
   */
  #work(leftMs: number, action: () => void): void {
    const { kernel } = this.#cluster;
    const slowness = this.#member.diskSlowness;
    if (slowness === 1 || leftMs <= workStepMs)
      return kernel.after(Math.round(millis(leftMs) * slowness), action);
    kernel.after(Math.round(millis(workStepMs) * slowness), () => this.#work(leftMs - workStepMs, action));
  }

  #initialize(epoch: number, afterDelay: AfterDelay, succeed: Succeed, fail: Fail): void {
    const { disk } = this.#member;
    const done = () =>
      succeed({ position: disk.position, incarnation: disk.incarnation as string, timeline: 1 });
    if (disk.incarnation !== null) {
      if (disk.floor !== epoch || disk.ledEpoch !== epoch) return fail("there is data already");
      if (this.#member.isPrimary) return done();
      return afterDelay(50, 300, () => {
        if (!this.#member.process.alive) this.#member.start("primary");
        done();
      });
    }
    afterDelay(500, 1500, () => {
      if (disk.incarnation !== null) return fail("there is data already");
      disk.incarnation = this.#member.newIncarnation();
      raiseFloor(disk, epoch);
      disk.ledEpoch = epoch;
      disk.timeline = this.#newTimeline(1, null, 0, epoch);
      disk.position = 1_000_000;
      this.#member.start("primary");
      this.#cluster.onPromoted(this.#member, epoch);
      done();
    });
  }

  #promote(
    op: Extract<MemberOp, { kind: "promote" }>,
    afterDelay: AfterDelay,
    succeed: Succeed,
    fail: Fail,
  ): void {
    const { disk } = this.#member;
    const done = () => {
      const { number: timeline = 0, parent, forkedAt: at = 0 } = disk.timeline ?? {};
      succeed({
        position: disk.position,
        incarnation: disk.incarnation as string,
        timeline,
        ...(parent && { fork: { timeline, parent: parent.number, at } }),
      });
    };
    const isPromoted = () => this.#member.isPrimary && disk.ledEpoch === op.epoch;
    // A repeated order may come from a restarted agent and have another synchronous set.
    const reapplySettings = () => {
      disk.frozen = false;
      this.#member.waitFor(op);
      done();
    };
    if (isPromoted())
      return afterDelay(7, 25, () =>
        isPromoted() ? reapplySettings() : fail(`it is not primary in epoch ${op.epoch}`),
      );
    if (!this.#member.isStandby) return fail("it is not a running standby");
    if (op.epoch <= disk.floor && op.epoch !== disk.floor)
      return fail(`epoch ${op.epoch} is below the floor ${disk.floor}`);
    raiseFloor(disk, op.epoch);
    const promote = () => {
      if (isPromoted()) return reapplySettings();
      if (!this.#member.isStandby || !disk.timeline) return fail("it is not a running standby");
      if (disk.floor > op.epoch) return fail(`epoch ${op.epoch} is below the floor ${disk.floor}`);
      const { number } = disk.timeline;
      this.#member.lead(this.#newTimeline(number + 1, disk.timeline, disk.position, op.epoch), op);
      this.#cluster.onPromoted(this.#member, op.epoch);
      done();
    };
    afterDelay(30, 600, () => this.#afterWork(promote, fail));
  }

  #newTimeline(number: number, parent: Timeline | null, forkedAt: number, epoch: number): Timeline {
    const { timelines } = this.#cluster;
    const timeline: Timeline = {
      id: timelines.length + 1,
      number,
      parent,
      forkedAt,
      member: this.#member.name,
      epoch,
      acknowledged: -1,
      recent: [],
    };
    timelines.push(timeline);
    return timeline;
  }

  #follow(op: Extract<MemberOp, { kind: "follow" }>, succeed: Succeed, fail: Fail): void {
    const { disk } = this.#member;
    const { member: upstream, epoch } = op.upstream;
    if (!this.#member.isStandby || !disk.timeline) return fail("it is not a running standby");
    if (op.promotedAt !== null && disk.position > op.promotedAt)
      return fail(`its own WAL ends beyond the promotion of ${upstream}`);
    const primary = this.#cluster.members.get(upstream);
    const reachable =
      primary?.isPrimary &&
      primary.process.running &&
      this.#cluster.network.connects(this.#member.region, primary.region, "replication");
    if (
      primary?.disk.timeline &&
      reachable &&
      !canFollow(disk.timeline, disk.position, primary.disk.timeline, primary.disk.position)
    ) {
      // Without a comparison PostgreSQL relies on the number of the timeline, which two timelines may share.
      // An order that arrives after the upstream was restored is judged by the timeline of its own epoch.
      const commandTimeline = this.#cluster.timelines.findLast((one) => one.epoch === epoch);
      const matchesCommand =
        epoch < primary.disk.ledEpoch &&
        commandTimeline &&
        canFollow(disk.timeline, disk.position, commandTimeline, op.promotedAt ?? 0);
      if (op.promotedAt !== null && !matchesCommand) this.#cluster.onDiverged(this.#member, upstream);
      return fail(`diverged from ${upstream}`, { mustRejoin: true });
    }
    this.#cluster.onFollowed(this.#member, upstream, epoch);
    this.#member.disconnect();
    disk.upstream = upstream;
    disk.followEpoch = epoch;
    raiseFloor(disk, epoch);
    disk.sealedBasis = 0;
    disk.sealedPosition = 0;
    this.#member.connect();
    succeed();
  }

  #rejoin(
    op: Extract<MemberOp, { kind: "rejoin" }>,
    isWanted: () => boolean,
    succeed: Succeed,
    fail: Fail,
  ): void {
    const { member: upstream, epoch } = op.upstream;
    const { disk } = this.#member;
    const { kernel, network } = this.#cluster;
    const primary = this.#cluster.members.get(upstream);
    if (!primary || this.#member.rejoining) return fail("it is being replaced already");
    // A standby that is replaying keeps running.
    if (!this.#member.isStandby || !this.#member.replay?.timeLeft()) this.#member.kill();
    this.#member.rejoining = true;
    let killCount = this.#member.effect;
    const end = (action: () => void) => {
      this.#member.rejoining = false;
      action();
    };
    const isStillWanted = () => killCount === this.#member.effect && isWanted();
    const reachable = () =>
      primary.isPrimary &&
      primary.process.running &&
      network.connects(this.#member.region, primary.region, "replication");
    const finish = () => {
      if (!isStillWanted()) return end(() => fail("it was stopped"));
      disk.upstream = upstream;
      disk.followEpoch = epoch;
      raiseFloor(disk, epoch);
      disk.sealedBasis = 0;
      disk.sealedPosition = 0;
      disk.frozen = false;
      if (!this.#member.replay || !this.#member.isStandby) this.#member.start("standby");
      this.#member.connect();
      let startedAt = kernel.now;
      const life = this.#member.process.life;
      const poll = () => {
        if (life !== this.#member.process.life || !isWanted()) return end(() => fail("it was stopped"));
        if (this.#member.streaming) return end(() => succeed({ incarnation: disk.incarnation as string }));
        if (this.#member.replay?.timeLeft()) startedAt = kernel.now;
        if (kernel.now - startedAt > millis(10_000)) return end(() => fail("it does not stream"));
        kernel.after(millis(50), poll);
      };
      poll();
    };
    this.#schedule(50, 300, () => {
      if (!isStillWanted()) return end(() => fail("it was stopped"));
      this.#cluster.onFollowed(this.#member, upstream, epoch);
      if (!reachable()) return end(() => fail(`${upstream} cannot be reached`));
      const hasUsableData = op.reseed === undefined && disk.incarnation !== null && disk.timeline !== null;
      const from = primary.disk.timeline as Timeline;
      if (hasUsableData && canFollow(disk.timeline as Timeline, disk.position, from, primary.disk.position))
        return finish();
      const rewinds = hasUsableData && this.#random.chance(0.7);
      kernel.hit(rewinds ? "rewind" : hasUsableData ? "seeded again" : "seeded");
      if (!rewinds && op.neighbour) kernel.hit("seeded from a neighbour");
      // An incomplete copy is useless, so an interrupted one starts again from nothing.
      const { incarnation: previousIncarnation, damage } = disk;
      if (this.#member.replay) this.#member.kill();
      killCount = this.#member.effect;
      this.#member.eraseData();
      this.#schedule(500, 4000, () => {
        if (!isStillWanted()) return end(() => fail("it was stopped"));
        if (!reachable()) return end(() => fail(`${upstream} was lost on the way`));
        disk.incarnation = rewinds ? previousIncarnation : this.#member.newIncarnation();
        disk.damage = rewinds ? damage : null;
        disk.timeline = primary.disk.timeline;
        disk.position = primary.disk.position;
        this.#member.replay?.checkpointed();
        if (this.#member.isWalCopy) disk.begins = primary.disk.position;
        finish();
      });
    });
  }

  #restart(
    as: "standby" | "primary",
    isWanted: () => boolean,
    afterDelay: AfterDelay,
    succeed: Succeed,
    fail: Fail,
  ): void {
    const hasExpectedRole = () => (as === "primary" ? this.#member.isPrimary : this.#member.isStandby);
    if (!hasExpectedRole() || this.#member.disk.sealedBasis !== 0) return fail(`it is not a running ${as}`);
    afterDelay(20, 200, () => {
      if (!hasExpectedRole() || this.#member.disk.sealedBasis !== 0) return fail(`it is not a running ${as}`);
      const { life } = this.#member.process;
      const poll = () => {
        if (life !== this.#member.process.life || !isWanted()) return;
        const waits = as === "primary" && this.#member.isAheadOfReplicas;
        if (waits || this.#member.process.stopped) return this.#cluster.kernel.after(millis(10), poll);
        this.#member.kill();
        const { effect: killCount } = this.#member;
        this.#schedule(50, 300, () => {
          // For a primary, a failure would mean that it was never stopped.
          const failStart: Fail = as === "standby" ? fail : () => {};
          if (killCount !== this.#member.effect || this.#member.process.alive)
            return failStart("it did not start");
          this.#member.start(as);
          this.#afterWork(succeed, failStart);
        });
      };
      if (as === "primary") this.#shutDown(poll);
      else poll();
    });
  }

  #stopGracefully(isWanted: () => boolean, afterDelay: AfterDelay, succeed: Succeed, fail: Fail): void {
    if (!this.#member.isPrimary) return fail("it is not a running primary");
    afterDelay(20, 200, () => {
      if (!this.#member.isPrimary) return fail("it is not a running primary");
      const life = this.#member.process.life;
      const poll = () => {
        if (life !== this.#member.process.life || !isWanted()) return;
        if (this.#member.isAheadOfReplicas || this.#member.process.stopped)
          return this.#cluster.kernel.after(millis(10), poll);
        const { position } = this.#member.disk;
        this.#member.kill();
        succeed({ position });
      };
      this.#shutDown(poll);
    });
  }
}

type AfterDelay = (minMs: number, maxMs: number, action: () => void, killedReason?: string) => void;
type Succeed = (details?: object) => void;
type Fail = (because: string, details?: { readonly mustRejoin: true }) => void;
