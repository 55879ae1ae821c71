/** Lets a user read their own writes, by the rules of `core/traffic/distance/own-writes.ts`. */
import { setTimeout as sleep } from "node:timers/promises";
import type { WalPosition } from "../../core/model/database/lsn.ts";
import type { RegionName } from "../../core/model/id.ts";
import type { StoreRoute } from "../../core/model/routing.ts";
import type { SpanMs } from "../../core/model/time.ts";
import { hasReplayed } from "../../core/traffic/distance/own-writes.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { GatePosition } from "../sql/position-wire.ts";
import type { ExchangeScope } from "./exchange-context.ts";
import { lastWriteOf, primaryPosition, storeNameOf } from "./write-positions.ts";

/** About what the way to the primary's region costs. A streaming standby usually has the write before the client has its cookie. */
const replayWaitMs: SpanMs = 60;
const replayPollMs: SpanMs = 5;

/** A read whose client may have written recently (OWNWRITES-2). */
export class ReadAfterWrite {
  readonly #scope: ExchangeScope;
  readonly #storeName: string;
  /** Whether the client is known to have written, so that a cached response may be older than its write. */
  readonly hasCookie: boolean;
  /** Null while it is unknown (OWNWRITES-3). */
  #position: WalPosition | null;
  /** Whether the request goes where a write would. */
  prefersPrimary: boolean;
  readonly #verified: RegionName[] = [];
  #hasCheckFailed = false;
  #isCounted = false;

  /** Returns null if the request may be served anywhere. */
  static of(scope: ExchangeScope): ReadAfterWrite | null {
    const name = storeNameOf(scope);
    if (name === null || !scope.request.safe) return null;
    const { position, hasWritten } = lastWriteOf(scope, name);
    if (position === "none") return null;
    return new ReadAfterWrite(scope, name, hasWritten, position === "unknown" ? null : position);
  }

  private constructor(
    scope: ExchangeScope,
    storeName: string,
    hasCookie: boolean,
    position: WalPosition | null,
  ) {
    this.#scope = scope;
    this.#storeName = storeName;
    this.hasCookie = hasCookie;
    this.#position = position;
    this.prefersPrimary = position === null || this.#standbysIn(scope.backend.sampler.ownRegion).length === 0;
    if (position === null) this.#count(hasCookie ? "unknown-position" : "no-cookie");
  }

  /** Whether a try may go to `region`. After a promise has resolved, the caller chooses a target again. */
  check(region: RegionName): "send" | "hold" | Promise<void> {
    if (this.#isCurrentIn(region)) {
      if (!this.prefersPrimary && region !== this.#store?.writer?.region) this.#count("replayed");
      return "send";
    }
    if (!this.#hasCheckFailed) return this.#awaitReplay(region);
    this.#hasCheckFailed = false;
    return "hold";
  }

  #isCurrentIn(region: RegionName): boolean {
    const { context } = this.#scope;
    const store = this.#store;
    // Read-only service has no primary to compare with, and marks its responses as stale.
    if (!store?.localReads || context.readOnly.includesAny([this.#storeName])) return true;
    const isTableCurrent = (this.#position?.epoch ?? 0) <= store.epoch;
    if (isTableCurrent && region === store.writer?.region) return true;
    if (this.#verified.includes(region)) return true;
    return this.#standbysIn(region).every((standby) => this.#isCurrent(context.positions.recent(standby)));
  }

  /** Without its standby a region reads from the primary, which is correct but slow, so that is accepted only as a last resort. */
  #isCurrent(reading: GatePosition | null): boolean {
    if (reading === null || this.#position === null) return false;
    if (reading.position?.isPrimary) return hasReplayed(reading.position, this.#position);
    if (!reading.servesReaders) return this.prefersPrimary;
    return reading.position !== null && hasReplayed(reading.position, this.#position);
  }

  async #awaitReplay(region: RegionName): Promise<void> {
    this.#position ??= await primaryPosition(this.#scope, this.#store);
    const polling = this.#position === null ? Promise.resolve(false) : this.#poll(region);
    // While the primary's region is an alternative, not even a gate that hangs may prolong the wait.
    const limit = this.prefersPrimary ? [] : [sleep(replayWaitMs, false, { ref: false })];
    if (await Promise.race([polling, ...limit])) this.#verified.push(region);
    else if (this.prefersPrimary) this.#hasCheckFailed = true;
    else {
      this.prefersPrimary = true;
      this.#count("lagging");
    }
  }

  async #poll(region: RegionName): Promise<boolean> {
    const { positions } = this.#scope.context;
    const until = monotonicNow() + replayWaitMs;
    do {
      const readings = await Promise.all(this.#standbysIn(region).map((standby) => positions.read(standby)));
      const behind = readings.filter((reading) => !this.#isCurrent(reading));
      if (behind.length === 0) return true;
      if (behind.some((reading) => !reading?.position || !reading.servesReaders)) return false;
      await sleep(replayPollMs);
    } while (monotonicNow() < until);
    return false;
  }

  /** A table that is older than the cookie may name a primary that is a standby by now. */
  #standbysIn(region: RegionName) {
    const { localReads, writer, epoch = 0 } = this.#store ?? {};
    const primary = (this.#position?.epoch ?? 0) <= epoch ? writer?.member : undefined;
    return localReads?.members.filter((each) => each.region === region && each.member !== primary) ?? [];
  }

  get #store(): StoreRoute | undefined {
    return this.#scope.backend.table.stores[this.#storeName];
  }

  #count(outcome: "replayed" | "lagging" | "unknown-position" | "no-cookie"): void {
    if (!this.#isCounted) this.#scope.context.counters.readAfterWrite(this.#scope.backend.name, outcome);
    this.#isCounted = true;
  }
}
