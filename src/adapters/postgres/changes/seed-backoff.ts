/**
 * Backs off between attempts to seed a member. Otherwise, base backups that always fail at the end would keep disks and the
 * network busy indefinitely.
 */

import type { InstantMs, SpanMs } from "../../../core/model/time.ts";
import type { Upstream } from "../../../ports/database.ts";
import { DatabaseError } from "../database-error.ts";

/**
 * Pause after the first failure, doubled with each further one. A pause is at least as long as the failed attempt took, so disks and links
 * are idle half of the time.
 */
const pauseFirstMs: SpanMs = 5000;
/** Bounds the wait after an operator has fixed the cause. A manual reseed does not wait. */
const pauseMaxMs: SpanMs = 600_000;

export class SeedBackoff {
  /** Whether a nearby standby has been tried as the source since the last successful seed. */
  hasTriedNearbyStandby = false;
  readonly #now: () => InstantMs;
  #source = "";
  #failures = 0;
  #lastError = "";
  #pauseUntil: InstantMs = Number.NEGATIVE_INFINITY;

  constructor(now: () => InstantMs) {
    this.#now = now;
  }

  /** Runs `takeBackup`, or throws HOLDFAST_PG_SEED while the pause lasts. Another upstream or epoch resets the pauses. */
  async run<T>(upstream: Upstream, signal: AbortSignal, takeBackup: () => Promise<T>): Promise<T> {
    const { member, address, epoch } = upstream;
    const source = `${member} ${address.host} ${address.port} ${epoch}`;
    if (source !== this.#source) this.reset();
    this.#source = source;
    const beganAt = this.#now();
    const leftMs = this.#pauseUntil - beganAt;
    if (0 < leftMs)
      throw new DatabaseError(
        "HOLDFAST_PG_SEED",
        `copying from ${member} has failed ${this.#failures === 1 ? "once" : `${this.#failures} times`} (${this.#lastError}); the next attempt starts in ${Math.ceil(leftMs / 1000)} s, or at once after a restart of this agent`,
        { retryable: true },
      );
    try {
      const result = await takeBackup();
      this.reset();
      return result;
    } catch (error) {
      // A refused attempt has copied nothing.
      const isRefused = error instanceof DatabaseError && !error.retryable;
      if (signal.aborted || isRefused) throw error;
      const endedAt = this.#now();
      const pauseMs = Math.max(endedAt - beganAt, pauseFirstMs * 2 ** Math.min(this.#failures, 10));
      this.#failures += 1;
      this.#lastError = error instanceof Error ? error.message : String(error);
      this.#pauseUntil = endedAt + Math.min(pauseMaxMs, pauseMs);
      throw error;
    }
  }

  /** Whether an attempt has failed since the last reset. */
  get hasFailed(): boolean {
    return this.#failures > 0;
  }

  reset(): void {
    this.#failures = 0;
    this.#pauseUntil = Number.NEGATIVE_INFINITY;
  }
}
