/** Guards one member: kills it when its deadline passes, and again whenever it is started without permission. */

import type { KeepAliveRequest } from "../core/model/database/keepalive.ts";
import type { Epoch } from "../core/model/id.ts";
import type { InstantMs, SpanMs } from "../core/model/time.ts";
import {
  confirmKill,
  type DeadlineState,
  disarm,
  fire,
  isExpired,
  keepAlive,
  neverArmed,
  whyNoSingleton,
} from "./deadline.ts";
import type { FencerLog } from "./log.ts";
import type { FencerStateFile, SavedState } from "./state-file.ts";

export interface MemberFencerDeps {
  /** CLOCK_MONOTONIC. */
  readonly now: () => InstantMs;
  /** Kills the member's whole process tree. Resolves once no process is left, with the number of killed ones. */
  readonly kill: (signal: AbortSignal) => Promise<number>;
  readonly stateFile: FencerStateFile;
  /** `traceEpoch`: epoch of the change of primary that the line belongs to. */
  readonly log: FencerLog;
  readonly boot: string;
  readonly aheadMaxMs: SpanMs;
}

export interface RequestOutcome {
  readonly done: boolean;
  readonly because: string;
}

/** Time limit of one attempt to kill the process tree; attempts are repeated until one succeeds. */
const killTimeoutMs = 1_000;
/** Pause after a failed attempt, for example when a process is in uninterruptible disk sleep. */
const retryMs = 20;
/** How often to check that a killed member stays dead. A postmaster takes about 50 ms to accept clients; scanning /proc takes 2 ms. */
const recheckMs = 50;
/** The longest timer delay. Real deadlines are much nearer. */
const timerMaxMs = 60_000;

export class MemberFencer {
  readonly #deps: MemberFencerDeps;
  #state: DeadlineState;
  #firingCount: number;
  #lastFiring: string;
  #killInProgress: Promise<void> | null = null;
  #timer: NodeJS.Timeout | null = null;
  /** When the timer fires. It is only moved to earlier instants, so that a keepalive does not need a new timer. */
  #timerDueAt: InstantMs = Number.POSITIVE_INFINITY;
  #closed = false;
  /** The last arming has not reached the disk; the next keepalive writes it again. */
  #armingUnwritten = false;

  /** Starts to guard at once, and fires at once if the deadline in `saved` has passed. */
  constructor(deps: MemberFencerDeps, saved: SavedState | null | "unreadable", graceMs: SpanMs) {
    this.#deps = deps;
    const known = saved === "unreadable" ? null : saved;
    this.#firingCount = known?.fired ?? 0;
    this.#lastFiring = known?.lastFiring ?? "";
    this.#state =
      saved === "unreadable"
        ? { ...neverArmed, kind: "armed", deadline: deps.now() + graceMs, isGraceDeadline: true }
        : initialState(known, deps.boot);
    if (saved === "unreadable") {
      deps.log(
        `the state file is unreadable: the fencer kills the member in ${graceMs} ms unless a keepalive arrives`,
      );
    }
    if (this.#state.kind === "fired")
      this.#killInProgress = this.#killMember("the fencer had fired before it was restarted");
    this.#scheduleCheckBy(this.#state.deadline);
  }

  async keepAlive(request: KeepAliveRequest): Promise<RequestOutcome> {
    if (isExpired(this.#state, this.#deps.now())) this.#expire(this.#deps.now());
    // A keepalive for a new epoch waits until the killed member is gone; one for an old epoch is refused at once.
    if (this.#state.firedEpoch < request.epoch) await this.#killInProgress;
    if (this.#closed) return { done: false, because: "the fencer is stopping" };
    const before = this.#state;
    const outcome = keepAlive(before, request, this.#deps.now(), this.#deps.aheadMaxMs);
    if (outcome.kind === "refused") return { done: false, because: outcome.because };
    this.#state = outcome.state;
    this.#scheduleCheckBy(this.#state.deadline);
    const isRenewal = before.kind === "armed" && before.epoch === request.epoch && !before.isGraceDeadline;
    if (isRenewal && !this.#armingUnwritten) {
      this.#deps.stateFile.save(this.#stateToSave());
      return { done: true, because: "" };
    }
    this.#armingUnwritten = true;
    if (!(await this.#deps.stateFile.saveDurably(this.#stateToSave()))) return this.#writeFailure();
    this.#armingUnwritten = false;
    if (!isRenewal) this.#deps.log(`armed for epoch ${request.epoch}`, request.epoch, "info");
    // The disk may have taken longer than the deadline allowed.
    if (this.#state.kind !== "armed") return { done: false, because: "the fencer has fired in the meantime" };
    return { done: true, because: "" };
  }

  async disarm(request: { readonly epoch: Epoch }): Promise<RequestOutcome> {
    const now = this.#deps.now();
    if (isExpired(this.#state, now)) this.#expire(now);
    await this.#killInProgress;
    const before = this.#state;
    const outcome = disarm(before, request);
    if (outcome.kind === "refused") return { done: false, because: outcome.because };
    this.#state = outcome.state;
    if (before.kind !== "disarmed")
      this.#deps.log(`disarmed in epoch ${request.epoch}`, request.epoch, "info");
    return (await this.#deps.stateFile.saveDurably(this.#stateToSave()))
      ? { done: true, because: "" }
      : this.#writeFailure();
  }

  state() {
    const now = this.#deps.now();
    if (isExpired(this.#state, now)) this.#expire(now);
    const { kind, epoch, deadline } = this.#state;
    return {
      armed: kind === "armed",
      epoch,
      deadline: Number.isFinite(deadline) ? deadline : null,
      firedEpoch: this.#state.firedEpoch,
      fired: this.#firingCount,
      lastFiring: this.#lastFiring,
    };
  }

  whyNoSingleton(epoch: Epoch): string {
    return whyNoSingleton(this.#state, epoch, this.#deps.now());
  }

  /** Whether the watchdog device may be fed: false while a member that must die is still alive. */
  isHealthy(): boolean {
    return (
      !isExpired(this.#state, this.#deps.now()) &&
      (this.#state.kind !== "fired" || this.#state.isKillConfirmed)
    );
  }

  isArmed(): boolean {
    return this.#state.kind === "armed";
  }

  /** Stops the fencer. If it is armed, it kills the member first, so that no primary is left unguarded. */
  async close(reason: string): Promise<void> {
    this.#closed = true;
    if (this.#state.kind === "armed") {
      this.#killInProgress ??= this.#killMember(`${reason} while armed for epoch ${this.#state.epoch}`);
    }
    await this.#killInProgress;
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timer = null;
    await this.#deps.stateFile.close();
  }

  #scheduleCheckBy(at: InstantMs): void {
    if (this.#timerDueAt <= at || !Number.isFinite(at)) return;
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#timerDueAt = at;
    // Node's timers count whole milliseconds and may fire up to one early, so round up and check the deadline again.
    const inMs = Math.min(Math.max(Math.ceil(at - this.#deps.now()) + 1, 0), timerMaxMs);
    this.#timer = setTimeout(() => {
      this.#timer = null;
      this.#timerDueAt = Number.POSITIVE_INFINITY;
      this.#onTimer();
    }, inMs);
  }

  #onTimer(): void {
    const now = this.#deps.now();
    if (isExpired(this.#state, now)) this.#expire(now);
    else if (this.#state.kind === "armed") this.#scheduleCheckBy(this.#state.deadline);
    else if (this.#state.kind === "fired") this.#killIfRestarted();
  }

  #expire(now: InstantMs): void {
    const overdueMs = (now - this.#state.deadline).toFixed(1);
    this.#killInProgress ??= this.#killMember(
      `no keepalive in epoch ${this.#state.epoch}, ${overdueMs} ms past the deadline`,
    );
  }

  /** Kills a member that was started again after the fencer fired. */
  #killIfRestarted(): void {
    this.#killInProgress ??= this.#killMember(
      `the member was started again after the fencer had fired in epoch ${this.#state.epoch}`,
    );
  }

  async #killMember(reason: string): Promise<void> {
    const hadFired = this.#state.kind === "fired";
    this.#state = fire(this.#state);
    let killed = 0;
    try {
      killed = await this.#killUntilGone();
    } finally {
      this.#killInProgress = null;
    }
    this.#state = confirmKill(this.#state);
    if (0 < killed || !hadFired) {
      this.#firingCount += 1;
      this.#lastFiring = `epoch ${this.#state.epoch} at ${new Date().toISOString()}: ${reason}`;
      // The log line belongs to the trace of the failover that follows.
      this.#deps.log(`fired: ${reason}; killed ${killed} processes, none is left`, this.#state.epoch + 1);
      // Not awaited: the fencer must keep working while a disk hangs.
      void this.#deps.stateFile.saveDurably(this.#stateToSave());
    }
    if (!this.#closed) this.#scheduleCheckBy(this.#deps.now() + recheckMs);
  }

  async #killUntilGone(): Promise<number> {
    let killed = 0;
    let problem = "";
    for (;;) {
      try {
        const killedInPass = await this.#deps.kill(AbortSignal.timeout(killTimeoutMs));
        killed += killedInPass;
        if (killedInPass === 0) return killed;
      } catch (error) {
        if (problem !== (error as Error).message) {
          problem = (error as Error).message;
          this.#deps.log(`the member is still alive, trying again: ${problem}`);
        }
        await new Promise((wake) => setTimeout(wake, retryMs));
      }
    }
  }

  #stateToSave(): SavedState {
    const { boot } = this.#deps;
    return { boot, state: this.#state, fired: this.#firingCount, lastFiring: this.#lastFiring };
  }

  #writeFailure(): RequestOutcome {
    return {
      done: false,
      because: `the fencer cannot write its state file: ${this.#deps.stateFile.problem}`,
    };
  }
}

/** The state to start with. After a reboot of the host the member is gone, but epochs in which the fencer fired stay refused (FENCER-4). */
function initialState(saved: SavedState | null, boot: string): DeadlineState {
  if (saved === null) return neverArmed;
  if (saved.boot === boot) return { ...saved.state, isKillConfirmed: false };
  return {
    ...saved.state,
    kind: "disarmed",
    deadline: neverArmed.deadline,
    isKillConfirmed: false,
    isGraceDeadline: false,
    singletonsAfter: undefined,
  };
}
