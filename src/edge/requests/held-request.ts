/** Tracks why, how often and how long a request is held. It is created at the first pause, because most requests have none. */
import type { SpanMs } from "../../core/model/time.ts";
import { decideHold } from "../../core/traffic/hold.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import { timeLeftMs } from "./budgets.ts";
import type { ExchangeScope } from "./exchange-context.ts";
import type { HoldHandle } from "./hold-queue.ts";
import type { Problem } from "./problem.ts";
import { unavailable } from "./refusals.ts";
import type { RequestAccounting } from "./request-accounting.ts";

export interface HoldOptions {
  /** Whether an event wakes the request when the reason is gone. */
  readonly isWokenByEvent?: boolean;
  /** The longest wait, counted from the arrival of the request. */
  readonly atMostMs?: SpanMs;
  /** The request would wait as long in its service, so the pause does not count towards `holdMaxMs`. */
  readonly isFree?: boolean;
}

export class HeldRequest {
  readonly #scope: ExchangeScope;
  readonly #accounting: RequestAccounting;
  readonly #onResume: (refusal: Problem | null) => void;
  /** The reason of the last pause, and the number of pauses in a row for that reason. */
  #lastReason = "";
  #pausesForReason = 0;
  #handle: HoldHandle | null = null;

  /** `onResume` is called after each pause. It gets a refusal if another request has displaced this one from the queue. */
  constructor(
    scope: ExchangeScope,
    accounting: RequestAccounting,
    onResume: (refusal: Problem | null) => void,
  ) {
    this.#scope = scope;
    this.#accounting = accounting;
    this.#onResume = onResume;
  }

  /** Begins a pause, or returns the refusal if the request has waited for long enough or the queue is full. */
  wait(
    because: string,
    { isWokenByEvent = false, atMostMs = Number.POSITIVE_INFINITY, isFree = false }: HoldOptions = {},
  ): Problem | null {
    const now = monotonicNow();
    const { context, backend } = this.#scope;
    const { holdQueue, counters } = context;
    const { priority } = this.#scope.class;
    const { arrivedAt } = this.#accounting;
    const rules = backend.rulesSince(arrivedAt);
    const holdMaxCount = holdQueue.slotsOf(rules.holdMaxCount);
    if (holdMaxCount <= holdQueue.held) holdQueue.evictBelow(priority);
    if (because !== this.#lastReason) this.#pausesForReason = 0;
    this.#lastReason = because;
    const pauses = this.#pausesForReason++;
    const decision = decideHold(
      { ...rules, holdMaxCount, holdMaxMs: Math.min(rules.holdMaxMs, atMostMs) },
      {
        now,
        arrivedAt: isFree ? now : arrivedAt + this.#accounting.stalledMs,
        pauses,
        held: holdQueue.held,
        isWokenByEvent,
      },
    );
    if (decision.kind === "give-up") {
      counters.holdRefused();
      return unavailable("HOLDFAST_HOLD_ENDED", `${because}; ${decision.because}`);
    }
    if (!this.#accounting.wasHeld) counters.held(because);
    this.#accounting.wasHeld = true;
    const pauseMs = Math.max(1, Math.min(decision.pauseMs, timeLeftMs(backend, arrivedAt)));
    const resume = () => {
      this.#handle = null;
      this.#accounting.heldMs += monotonicNow() - now;
      if (isFree) this.#accounting.stalledMs += monotonicNow() - now;
      this.#onResume(null);
    };
    this.#handle = holdQueue.wait(priority, pauseMs, resume, () => {
      this.#handle = null;
      this.#onResume(unavailable("HOLDFAST_SHED", "a more important request took its place in the queue"));
    });
    return null;
  }

  /** Removes the request from the queue; `onResume` is not called. */
  cancel(): void {
    this.#handle?.cancel();
  }
}
