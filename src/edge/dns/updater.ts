/**
 * Keeps the records at an external DNS server or provider in sync with the newest table. Each update is retried until the
 * server has that table or a newer one.
 */
import type { TableMark } from "../../core/dns/update.ts";
import type { Zone } from "../../core/dns/zone.ts";

export interface UpdateTarget {
  /** The server's display name. */
  readonly server: string;
  /** Resolves when the server has this table or a newer one. */
  bring(zone: Zone, mark: TableMark): Promise<void>;
}

/** Backoff after a failure, and the check interval after a success: the server's zone may be restored from an old backup. */
const againAfterMs = 500;
const againAtMostMs = 15_000;
const lookEveryMs = 30_000;

export class Updater {
  readonly #target: UpdateTarget;
  #wanted: { readonly zone: Zone; readonly mark: TableMark } | null = null;
  #timer: NodeJS.Timeout | null = null;
  #isWorking = false;
  #isClosed = false;
  #failures = 0;
  /** Why the server does not have the newest table; empty: it does. */
  trouble = "nothing was written yet";

  constructor(target: UpdateTarget) {
    this.#target = target;
  }

  get server(): string {
    return this.#target.server;
  }

  close(): void {
    this.#isClosed = true;
    if (this.#timer) clearTimeout(this.#timer);
  }

  follow(zone: Zone, mark: TableMark): void {
    this.#wanted = { zone, mark };
    this.#failures = 0;
    this.#work();
  }

  #work(): void {
    if (this.#timer) clearTimeout(this.#timer);
    this.#timer = null;
    if (this.#isWorking) return;
    this.#isWorking = true;
    const wanted = this.#wanted;
    this.#bring()
      .then(
        () => {
          this.trouble = "";
          this.#failures = 0;
        },
        (error: Error) => {
          this.trouble = error.message;
          this.#failures++;
        },
      )
      .finally(() => {
        this.#isWorking = false;
        if (this.#isClosed) return;
        if (this.#wanted !== wanted) return this.#work();
        const pauseMs = Math.min(againAtMostMs, againAfterMs * 2 ** this.#failures);
        this.#timer = setTimeout(() => this.#work(), this.#failures > 0 ? pauseMs : lookEveryMs);
      });
  }

  async #bring(): Promise<void> {
    if (this.#wanted) await this.#target.bring(this.#wanted.zone, this.#wanted.mark);
  }
}
