/** Tracks why, how often and how long a request is held. It is created at the first pause, because most requests have none. */
import type { SpanMs } from "../../core/model/time.ts";
import { decideHold } from "../../core/traffic/hold.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import { timeLeftMs } from "./allowance.ts";
import type { ExchangeScope } from "./exchange-world.ts";
import type { Waiting } from "./hold-queue.ts";
import type { Problem } from "./problem.ts";
import { unavailable } from "./refusals.ts";
import type { RequestAccounting } from "./request-accounting.ts";

export interface Pause {
  /** Whether an event wakes the request when the reason is gone. */
  readonly isTold?: boolean;
  /** The longest wait, counted from the arrival of the request. */
  readonly atMostMs?: SpanMs;
}

export class HeldRequest {
  readonly #of: ExchangeScope;
  readonly #account: RequestAccounting;
  readonly #onward: (refusal: Problem | null) => void;
  #isCounted = false;
  /** The reason of the last pause, and the number of pauses in a row for that reason. */
  #because = "";
  #pausesForIt = 0;
  #waiting: Waiting | null = null;

  /** `onward` is called after each pause. It gets a refusal if another request has displaced this one from the queue. */
  constructor(of: ExchangeScope, account: RequestAccounting, onward: (refusal: Problem | null) => void) {
    this.#of = of;
    this.#account = account;
    this.#onward = onward;
  }

  /** Begins a pause, or returns the refusal if the request has waited for long enough or the queue is full. */
  wait(because: string, { isTold = false, atMostMs = Number.POSITIVE_INFINITY }: Pause = {}): Problem | null {
    const now = monotonicNow();
    const { world, plan } = this.#of;
    const { holdQueue, counters } = world;
    const { priority } = this.#of.class;
    const { arrivedAt } = this.#account;
    const rules = plan.rulesSince(arrivedAt);
    const holdMaxCount = holdQueue.placesOf(rules.holdMaxCount);
    if (holdMaxCount <= holdQueue.held) holdQueue.displaceBelow(priority);
    if (because !== this.#because) this.#pausesForIt = 0;
    this.#because = because;
    const pauses = this.#pausesForIt++;
    const decision = decideHold(
      { ...rules, holdMaxCount, holdMaxMs: Math.min(rules.holdMaxMs, atMostMs) },
      { now, arrivedAt, pauses, held: holdQueue.held, isTold },
    );
    if (decision.kind === "give-up") {
      counters.holdRefused();
      return unavailable("HOLDFAST_HOLD_ENDED", `${because}; ${decision.because}`);
    }
    if (!this.#isCounted) counters.held(because);
    this.#isCounted = true;
    const pauseMs = Math.max(1, Math.min(decision.pauseMs, timeLeftMs(plan, arrivedAt)));
    const goOn = () => {
      this.#waiting = null;
      this.#account.heldMs += monotonicNow() - now;
      this.#onward(null);
    };
    this.#waiting = holdQueue.wait(priority, pauseMs, goOn, () => {
      this.#waiting = null;
      this.#onward(unavailable("HOLDFAST_SHED", "a more important request took its place in the queue"));
    });
    return null;
  }

  /** Leaves the queue; `onward` is not called. */
  leave(): void {
    this.#waiting?.leave();
  }
}
