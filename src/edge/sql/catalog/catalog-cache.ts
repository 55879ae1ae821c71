/** Caches the `Catalog` of one database. Gates and edges have no connection of their own, so the first session that needs it reads it for all. */

import type { InstantMs, SpanMs } from "../../../core/model/time.ts";
import { BoundedMap } from "../../../host/bounded.ts";
import { monotonicNow } from "../../../host/monotonic.ts";
import type { InternalQuery } from "../protocol/internal-query.ts";
import type { IdentifiersByEffect } from "./call-graph.ts";
import { type Catalog, readCatalog, readFingerprint } from "./catalog.ts";

/** How long a state report may use the cached catalog. DDL that passes through the gate invalidates it at once. */
const stateReportMaxAgeMs: SpanMs = 3000;
/** How long a commit proof (`commit-proof.ts`) may use the cached catalog. */
const commitProofMaxAgeMs: SpanMs = 10_000;
/**
 * The pause after a read, as a multiple of its duration. While a restore creates thousands of functions, reads then take at most a
 * third of the time.
 */
const pausePerReadTime = 2;
/** How long an unchanged fingerprint stands for a large catalog. */
const scanMaxAgeMs: SpanMs = 600_000;
const never = Number.NEGATIVE_INFINITY;

/** What a session keeps after the object that caused it is dropped, renamed or replaced. */
const lastingEffects = ["setsHiddenState", "usesProcessId", "changesSession"] as const;
type LastingEffect = (typeof lastingEffects)[number];

export class CatalogCache {
  /** The last result, however old. */
  latest: Catalog | null = null;
  /** Resolves when the read in progress ends, or null if there is none. */
  pendingRead: Promise<void> | null = null;
  #readAt: InstantMs = never;
  /** When the catalog itself was last read, and its fingerprint just before. */
  #scanned = { at: never, fingerprint: null as string | null };
  #pauseUntil: InstantMs = never;
  #changedAt: InstantMs = never;
  #expiredAt: InstantMs = never;
  /** When a read of the catalog last failed, by role. */
  readonly #failedAt = new BoundedMap<string, InstantMs>(1000);
  /** For each effect: a keyword or identifier that has lost it -> when a read showed that. */
  readonly #lostAt = new Map(lastingEffects.map((effect) => [effect, new Map<string, InstantMs>()]));
  /** When a read last showed that an identifier has lost such an effect. */
  effectLostAt: InstantMs = never;

  /** Makes the next state report read the catalog again, in case a change has bypassed the gate. */
  expire(): void {
    this.#expiredAt = monotonicNow();
  }

  invalidate(): void {
    this.#changedAt = monotonicNow();
  }

  /** A statement has just changed the catalog, and it has not been read since. */
  get isInvalid(): boolean {
    return this.#readAt < this.#changedAt && monotonicNow() < this.#changedAt + commitProofMaxAgeMs;
  }

  /** Returns the catalog if it is fresh enough for a state report and was read after `since`, or null if it must be read again. */
  fresh(now: InstantMs, since: InstantMs = never): Catalog | null {
    return Math.max(this.#changedAt, this.#expiredAt, since) < this.#readAt &&
      now < this.#readAt + stateReportMaxAgeMs
      ? this.latest
      : null;
  }

  /** Whether a response to this role must wait for a new read. */
  needsRefresh(role: string, now: InstantMs): boolean {
    const isOutdated =
      this.#readAt <= this.#changedAt
        ? this.#pauseUntil <= now
        : this.pendingRead === null && this.#readAt + commitProofMaxAgeMs <= now;
    return isOutdated && (this.#failedAt.get(role) ?? never) + commitProofMaxAgeMs <= now;
  }

  /** The SQL identifiers that have had the effect at any time since `since`. */
  identifiersSince(effect: LastingEffect, since: InstantMs): readonly string[] {
    return [...(this.latest?.identifiersByEffect[effect] ?? []), ...this.#lostSince(effect, since)];
  }

  /** The SQL identifiers that have lost any such effect since `since`. */
  identifiersLostSince(since: InstantMs): readonly string[] {
    return lastingEffects.flatMap((effect) => this.#lostSince(effect, since));
  }

  #lostSince(effect: LastingEffect, since: InstantMs): readonly string[] {
    return [...(this.#lostAt.get(effect) ?? [])]
      .filter(([, at]) => since <= at)
      .map(([identifier]) => identifier);
  }

  /** Reads the catalog, and resolves with null on failure. Call it only while no other read is in progress. */
  read(query: InternalQuery, role: string, scannedAfter: InstantMs = never): Promise<Catalog | null> {
    const startedAt = monotonicNow();
    const result = this.#scanIfChanged(query, startedAt, scannedAfter).then((catalog) => {
      this.pendingRead = null;
      if (catalog !== null) this.#store(catalog, startedAt);
      else if (!query.isClosed) this.#failedAt.set(role, startedAt);
      return catalog;
    });
    this.pendingRead = result.then(() => undefined);
    return result;
  }

  /** Resolves with a catalog whose read began after `since`, by any session, or with null if this session's own read fails. */
  async readAfter(since: InstantMs, query: InternalQuery, role: string): Promise<Catalog | null> {
    while (this.pendingRead !== null) await this.pendingRead;
    return since < this.#scanned.at ? this.latest : this.read(query, role, since);
  }

  async #scanIfChanged(
    query: InternalQuery,
    at: InstantMs,
    scannedAfter: InstantMs,
  ): Promise<Catalog | null> {
    const fingerprint = this.latest?.isLarge ? await readFingerprint(query) : null;
    const isRecent =
      Math.max(scannedAfter, this.#changedAt, this.#expiredAt, at - scanMaxAgeMs) < this.#scanned.at;
    if (isRecent && fingerprint !== null && fingerprint === this.#scanned.fingerprint) return this.latest;
    const catalog = await readCatalog(query, this.latest);
    if (catalog !== null) this.#scanned = { at, fingerprint };
    return catalog;
  }

  #store(catalog: Catalog, startedAt: InstantMs): void {
    const now = monotonicNow();
    if (this.latest !== null)
      this.#recordLost(this.latest.identifiersByEffect, catalog.identifiersByEffect, now);
    this.latest = catalog;
    this.#readAt = startedAt;
    this.#pauseUntil = now + Math.min(commitProofMaxAgeMs, pausePerReadTime * (now - startedAt));
  }

  #recordLost(before: IdentifiersByEffect, after: IdentifiersByEffect, now: InstantMs): void {
    if (before === after) return;
    for (const [effect, lostAt] of this.#lostAt)
      for (const identifier of before[effect]) {
        if (after[effect].has(identifier)) continue;
        lostAt.set(identifier, now);
        this.effectLostAt = now;
      }
  }
}
