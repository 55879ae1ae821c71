/**
 * Tracks how long a service's requests normally take. From outside, an instance whose workers are all busy
 * looks frozen: it accepts connections, but does not respond. Only the expected duration of its requests
 * distinguishes the two.
 */
import type { RegionName } from "../model/id.ts";
import type { InstantMs, SpanMs } from "../model/time.ts";

/** A slow route may be rare, and requests from other edges occupy the same workers. */
const slowestKeptMs: SpanMs = 3_600_000;
const slowThresholdMs: SpanMs = 2000;
const routesMax = 200;
const kindsMax = 2000;
const failedSessionsMax = 4096;
/** The parallel requests of a page are lost together. */
const sameLossMs: SpanMs = 1000;
const failureKeptMs: SpanMs = 60_000;

export class ServiceBaseline {
  /** Whether any request had a session, and whether one had it in `Authorization`, where no cookie can keep it in a region. */
  hasSessions = false;
  hasTokens = false;
  /** For each kind of request, the regions that have served it quickly since it was last slow. Distance from the primary slows it down. */
  readonly #quickIn = new Map<string, readonly RegionName[]>();
  #slowest = { ms: 0, at: Number.NEGATIVE_INFINITY };
  readonly #lostAt = new Map<number, InstantMs>();
  readonly #failedAt = new Map<number, InstantMs>();

  recordResponse(kind: string, region: RegionName, tookMs: SpanMs, now: InstantMs): void {
    if (this.#slowest.ms <= tookMs || this.#slowest.at + slowestKeptMs < now)
      this.#slowest = { ms: tookMs, at: now };
    const quickIn = this.#quickIn.get(kind) ?? [];
    if (slowThresholdMs <= tookMs) this.#quickIn.set(kind, []);
    else if (!quickIn.includes(region)) this.#quickIn.set(kind, [...quickIn, region]);
    dropOldest(this.#quickIn, kindsMax);
  }

  /** Whether this kind of request was slow last time, or is new to the region. */
  mayBeSlow(kind: string, region: RegionName): boolean {
    return !this.#quickIn.get(kind)?.includes(region);
  }

  /** Whether any region has served this kind of request quickly since it was last slow. */
  isQuick(kind: string): boolean {
    return 0 < (this.#quickIn.get(kind)?.length ?? 0);
  }

  /** How long a slow kind may occupy a worker; otherwise 0. A new kind does not count where each page has its own path. */
  slowForMs(kind: string, region: RegionName): SpanMs {
    if (this.#quickIn.has(kind)) return this.mayBeSlow(kind, region) ? 2 * this.#slowest.ms : 0;
    return this.#quickIn.size < routesMax ? Number.POSITIVE_INFINITY : 0;
  }

  /** How long known requests may keep an instance from responding. A retry elsewhere may cost a session, so those wait longer. */
  busyForMs(tryTimeoutMs: SpanMs): SpanMs {
    return Math.max((this.hasSessions ? 3 : 1) * tryTimeoutMs, 2 * this.#slowest.ms);
  }

  recordFailure(session: number, now: InstantMs): void {
    this.#failedAt.set(session, now);
    dropOldest(this.#failedAt, failedSessionsMax);
  }

  /** A restarting instance resets the connections in its queue, so only a repeated loss counts as a failure. */
  recordLoss(session: number, now: InstantMs): void {
    const sinceMs = now - (this.#lostAt.get(session) ?? Number.NEGATIVE_INFINITY);
    if (sinceMs < sameLossMs) return;
    if (sinceMs < failureKeptMs) this.recordFailure(session, now);
    this.#lostAt.set(session, now);
    dropOldest(this.#lostAt, failedSessionsMax);
  }

  /** Whether a request of this session has failed recently. */
  hasFailed(session: number, now: InstantMs): boolean {
    return now < (this.#failedAt.get(session) ?? Number.NEGATIVE_INFINITY) + failureKeptMs;
  }
}

function dropOldest<Key>(entries: Map<Key, unknown>, sizeMax: number): void {
  if (sizeMax < entries.size) entries.delete(entries.keys().next().value as Key);
}
