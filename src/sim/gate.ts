/** The gate in front of a member: the rules of the core (`sql/gate.ts`), with sessions and held replies. */
import {
  applyCommand,
  closedGate,
  type ForwardingMode,
  fencedAt,
  forwardingModeAt,
  type GateCommand,
  type GateState,
  holdsLocks,
  holdsWrites,
  observeEpoch,
  startDrain,
} from "../core/sql/gate.ts";
import type { Host } from "./host.ts";
import { type Kernel, millis } from "./kernel.ts";
import { Process } from "./process.ts";

export class Gate {
  readonly process = new Process();
  /** Incremented whenever all sessions are closed. A session with a lower number is dead. */
  sessions = 0;
  state: GateState = closedGate;
  /** Ablation: the gate follows commands, but does not check its own clock. */
  readonly disabled: boolean;
  /** The gate of 0.9.0 grants locks at once, and closes the holders of advisory locks at its own short deadline. */
  isPreviousRelease = false;
  readonly #kernel: Kernel;
  readonly #host: Host;
  #held: { readonly session: number; readonly pass: () => void }[] = [];
  #polling = false;

  constructor(kernel: Kernel, host: Host, disabled: boolean) {
    this.#kernel = kernel;
    this.#host = host;
    this.disabled = disabled;
  }

  start(): void {
    this.process.start();
    this.state = closedGate;
    this.#closeSessions();
  }

  kill(): void {
    this.process.kill();
    this.#polling = false;
    this.#closeSessions();
  }

  verdict(): ForwardingMode {
    if (this.disabled)
      return this.state.mode === "open" ? "pass" : this.state.mode === "closed" ? "cut" : "hold";
    const now = this.#host.monotonicMs();
    const mode = forwardingModeAt(this.state, now);
    // Simulated clients only write.
    return mode !== "cut" && holdsWrites(this.state, now) ? "hold" : mode;
  }

  /** Whether a client could take a lock now (GATE-8). */
  get grantsLocks(): boolean {
    return this.admits() && !holdsLocks(this.state, this.#host.monotonicMs());
  }

  /** Whether a client may still rely on a lock that it took here. */
  get keepsLocks(): boolean {
    return (
      this.#host.monotonicMs() < (this.isPreviousRelease ? fencedAt(this.state) : this.state.cutAt) &&
      this.state.mode !== "closed"
    );
  }

  order(command: GateCommand): void {
    // A gate closes its sessions at the deadline by a timer, also if it holds no reply.
    if (this.state.mode !== "closed" && this.verdict() === "cut") this.#closeSessions();
    const understood = this.isPreviousRelease ? { ...command, keepsLocks: true, locksAfter: 0 } : command;
    const outcome = applyCommand(this.state, understood);
    if (outcome.kind === "refused") {
      this.#kernel.hit("gate refused an older epoch");
      return;
    }
    this.state = outcome.state;
    if (outcome.closesSessions) this.#closeSessions();
    this.#release();
  }

  see(epoch: number): void {
    if (epoch <= this.state.epoch) return;
    this.state = observeEpoch(this.state, epoch);
    this.#closeSessions();
  }

  drain(): void {
    this.state = startDrain(this.state);
    this.#release();
  }

  /** Whether a client may open a session, or use an open one. */
  admits(): boolean {
    return this.process.running && this.verdict() === "pass";
  }

  /** Handles a reply of the member to the client of `session`: passes it on, holds it, or drops it. */
  passOut(session: number, pass: () => void): void {
    this.process.deliver(() => {
      if (session !== this.sessions) return;
      const verdict = this.verdict();
      if (verdict === "pass" || verdict === "finish") return pass();
      if (verdict === "cut") {
        this.#kernel.hit("gate closed a session at the lease deadline");
        return this.#closeSessions();
      }
      this.#kernel.hit("gate held a reply");
      this.#held.push({ session, pass });
      this.#poll();
    });
  }

  #closeSessions(): void {
    this.sessions++;
    this.#held = [];
  }

  #release(): void {
    const verdict = this.verdict();
    if (verdict === "cut") return void (this.#held.length > 0 && this.#closeSessions());
    if (verdict === "hold") return;
    const held = this.#held;
    this.#held = [];
    for (const { session, pass } of held) if (session === this.sessions) pass();
  }

  /** Drops held replies by the gate's own clock, even if all other processes are dead. */
  #poll(): void {
    if (this.#polling) return;
    this.#polling = true;
    const { life } = this.process;
    this.#kernel.after(millis(50), () => {
      this.process.deliverTo(life, () => {
        this.#polling = false;
        this.#release();
        if (this.#held.length > 0) this.#poll();
      });
    });
  }
}
