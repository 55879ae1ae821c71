/** Tracks the time in which a service works off the requests that waited for it. */
import type { InstantMs, SpanMs } from "../model/time.ts";
import { backlogStallMs } from "./hold.ts";

/** With a third of its capacity to spare, a service needs this long to catch up on a pause of 10 s, also at other edges. */
const afterFailoverMs: SpanMs = 30_000;
/** A queue that lasts longer is ordinary overload. */
const releaseMaxMs: SpanMs = 300_000;

export class Release {
  #beganAt = Number.NEGATIVE_INFINITY;
  #endsAt = Number.NEGATIVE_INFINITY;
  /** When the release began, or a held request last succeeded. */
  movedAt: InstantMs = Number.NEGATIVE_INFINITY;

  /** `recovery`: the same primary, or the service itself, is back. */
  begin(cause: "new-primary" | "recovery", now: InstantMs): void {
    this.#beganAt = this.movedAt = now;
    this.#endsAt = Math.max(this.#endsAt, now + (cause === "new-primary" ? afterFailoverMs : backlogStallMs));
  }

  heldRequestSucceeded(now: InstantMs): void {
    if (!this.isRunning(now)) return;
    this.movedAt = now;
    this.#endsAt = Math.max(this.#endsAt, Math.min(now + backlogStallMs, this.#beganAt + releaseMaxMs));
  }

  isRunning(now: InstantMs): boolean {
    return now < this.#endsAt;
  }
}
