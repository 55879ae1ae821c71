/** Simulated fencer of a member, as `src/fencer/deadline.ts` specifies it: kills the member if keepalives stop. */
import type { Host } from "./host.ts";
import { type Kernel, millis } from "./kernel.ts";
import type { Postgres } from "./postgres.ts";
import { Process } from "./process.ts";

/** How soon a fired fencer kills a member that was started again. */
const rekillDelay = millis(50);

export class Fencer {
  readonly process = new Process();
  kind: "disarmed" | "armed" | "fired" = "disarmed";
  epoch = 0;
  deadlineMs = Number.NEGATIVE_INFINITY;
  firedEpoch = 0;
  #singletonsAfterMs = Number.NEGATIVE_INFINITY;
  /** Ablation: the fencer accepts all orders and does nothing. */
  readonly disabled: boolean;
  readonly #kernel: Kernel;
  readonly #host: Host;
  readonly #postgres: Postgres;
  readonly #onFired: (epoch: number) => void;
  #timerAt = Number.POSITIVE_INFINITY;
  #isKillConfirmed = true;

  constructor(
    kernel: Kernel,
    host: Host,
    postgres: Postgres,
    disabled: boolean,
    onFired: (epoch: number) => void,
  ) {
    this.#kernel = kernel;
    this.#host = host;
    this.#postgres = postgres;
    this.disabled = disabled;
    this.#onFired = onFired;
  }

  start(hostBooted: boolean): void {
    this.process.start();
    this.#timerAt = Number.POSITIVE_INFINITY;
    if (hostBooted && this.kind === "armed") this.kind = "disarmed";
    if (hostBooted) this.#singletonsAfterMs = Number.NEGATIVE_INFINITY;
    this.#checkDeadline();
    if (this.kind === "armed") this.#scheduleCheck();
    if (this.kind === "fired") this.#fire();
  }

  /** Returns true if the keepalive was accepted. */
  keepAlive(epoch: number, deadlineMs: number, singletonsAfterMs = 0): boolean {
    this.#checkDeadline();
    if (epoch < this.epoch || epoch <= this.firedEpoch) return false;
    if (this.kind === "fired" && !this.#isKillConfirmed) return false;
    const now = this.#host.monotonicMs();
    if (deadlineMs < now) return false;
    if (this.kind === "armed" && epoch === this.epoch && deadlineMs < this.deadlineMs) return false;
    this.kind = "armed";
    this.epoch = epoch;
    this.deadlineMs = deadlineMs;
    this.#singletonsAfterMs = Math.max(this.#singletonsAfterMs, singletonsAfterMs);
    this.#scheduleCheck();
    return true;
  }

  /** FENCER-6. */
  confirmsSingleton(epoch: number): boolean {
    return (
      this.kind === "armed" && epoch === this.epoch && this.#singletonsAfterMs < this.#host.monotonicMs()
    );
  }

  /** Returns true if the order was accepted. */
  disarm(epoch: number): boolean {
    this.#checkDeadline();
    if (this.kind === "fired" && !this.#isKillConfirmed) return false;
    if (this.kind !== "disarmed" && epoch < this.epoch) return false;
    this.kind = "disarmed";
    return true;
  }

  /** Called when PostgreSQL was started: a fencer that has fired kills it again. */
  seeStart(): void {
    if (this.kind !== "fired") return;
    this.#kernel.after(rekillDelay, () =>
      this.process.deliver(() => {
        if (this.kind === "fired" && this.#postgres.process.alive) this.#fire();
      }),
    );
  }

  #scheduleCheck(): void {
    const at = this.#host.whenMonotonic(this.deadlineMs) + 500;
    // The timer only moves to earlier instants, so that a keepalive needs no new one. If it fires too early, it checks again.
    if (this.#timerAt <= at) return;
    this.#timerAt = at;
    const { life } = this.process;
    this.#kernel.at(at, () =>
      this.process.deliverTo(life, () => {
        this.#timerAt = Number.POSITIVE_INFINITY;
        this.#checkDeadline();
        if (this.kind === "armed") this.#scheduleCheck();
      }),
    );
  }

  #checkDeadline(): void {
    if (this.kind === "armed" && this.deadlineMs < this.#host.monotonicMs()) this.#fire();
  }

  #fire(): void {
    const isFirstFiring = this.kind !== "fired";
    this.kind = "fired";
    this.firedEpoch = Math.max(this.firedEpoch, this.epoch);
    if (this.disabled) return;
    this.#isKillConfirmed = false;
    const { life } = this.process;
    this.#kernel.after(millis(this.#kernel.chance("fencer").between(3, 25)), () => {
      const killMember = () => {
        if (this.#postgres.diskHung && this.#postgres.process.alive) {
          this.#kernel.after(millis(20), () => this.process.deliverTo(life, killMember));
          return;
        }
        if (isFirstFiring) {
          this.#kernel.hit("fencer fired");
          this.#kernel.dispatch(
            "part",
            `fencer ${this.#postgres.name}`,
            `ends ${this.#postgres.name}: no keepalive in epoch ${this.epoch}`,
          );
        }
        this.#postgres.kill();
        this.#isKillConfirmed = true;
        if (isFirstFiring) this.#onFired(this.epoch);
      };
      this.process.deliverTo(life, killMember);
    });
  }
}
