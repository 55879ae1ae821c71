/**
 * Keeps the records at an external DNS server or provider in sync with the newest table. Each update is retried until the
 * server has that table or a newer one.
 */
import type { TableVersionMarker } from "../../core/dns/update.ts";
import type { Zone } from "../../core/dns/zone.ts";

export interface UpdateTarget {
  /** The server's display name. */
  readonly server: string;
  /** Resolves when the server has the records of the routing table that `version` identifies, or of a newer one. */
  sync(zone: Zone, version: TableVersionMarker): Promise<void>;
}

/** Backoff after a failure, and the check interval after a success: the server's zone may be restored from an old backup. */
const retryAfterMs = 500;
const retryMaxMs = 15_000;
const checkEveryMs = 30_000;

export class Updater {
  readonly #target: UpdateTarget;
  #desired: { readonly zone: Zone; readonly version: TableVersionMarker } | null = null;
  #timer: NodeJS.Timeout | null = null;
  #isSyncing = false;
  #isClosed = false;
  #failures = 0;
  /** Why the server does not have the newest table. The string is empty if the server is up to date. */
  problem = "nothing was written yet";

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

  setDesired(zone: Zone, version: TableVersionMarker): void {
    this.#desired = { zone, version };
    this.#failures = 0;
    this.#reconcile();
  }

  #reconcile(): void {
    if (this.#timer) clearTimeout(this.#timer);
    this.#timer = null;
    if (this.#isSyncing) return;
    this.#isSyncing = true;
    const desired = this.#desired;
    this.#sync()
      .then(
        () => {
          this.problem = "";
          this.#failures = 0;
        },
        (error: Error) => {
          this.problem = error.message;
          this.#failures++;
        },
      )
      .finally(() => {
        this.#isSyncing = false;
        if (this.#isClosed) return;
        if (this.#desired !== desired) return this.#reconcile();
        const backoffMs = Math.min(retryMaxMs, retryAfterMs * 2 ** this.#failures);
        this.#timer = setTimeout(() => this.#reconcile(), this.#failures > 0 ? backoffMs : checkEveryMs);
      });
  }

  async #sync(): Promise<void> {
    if (this.#desired) await this.#target.sync(this.#desired.zone, this.#desired.version);
  }
}
