/**
 * Routes read-only clients: to the member in their own region, even if it is the primary; else to the nearest standby that accepts them;
 * else to the primary.
 *
 * A gate refuses connections while its standby lags too much (READERS-1). So an edge needs no lag reports: it tries the nearest gate,
 * and remembers a refusal for a moment.
 */
import type { MemberName, RegionName } from "../../../core/model/id.ts";
import type { RoutingTable } from "../../../core/model/routing.ts";
import type { InstantMs, SpanMs } from "../../../core/model/time.ts";
import type { Address } from "../../../core/model/topology.ts";

export interface Copy {
  readonly member: MemberName;
  readonly region: RegionName;
  readonly gate: Address;
}

/** Longer: clients return later to a standby that has caught up. Shorter: more refused connections. */
const refusedForMs: SpanMs = 1000;

export class Copies {
  readonly #region: RegionName;
  readonly #copies: readonly Copy[];
  readonly #refusedUntil = new Map<Copy, InstantMs>();
  /** The standbys that the routing table allows; empty before the first table. */
  #standbys: readonly Copy[] = [];

  /** `region`: of the clients. `replicas`: the nearest first. */
  constructor(region: RegionName, copies: readonly Copy[]) {
    this.#region = region;
    this.#copies = copies;
  }

  follow({ regions }: RoutingTable, primary: MemberName | undefined): void {
    const isNear = this.#copies.some(({ member, region }) => member === primary && region === this.#region);
    // A drained region gets no clients.
    const serves = ({ region }: Copy) => ["active", "standby"].includes(regions[region] ?? "active");
    this.#standbys = isNear ? [] : this.#copies.filter((copy) => copy.member !== primary && serves(copy));
  }

  /** `except`: the standby that a session has just left. Returns null for the primary. */
  choose(except: Copy | null, now: InstantMs): Copy | null {
    const isFree = (copy: Copy) => (this.#refusedUntil.get(copy) ?? Number.NEGATIVE_INFINITY) <= now;
    return this.#standbys.find((copy) => copy.member !== except?.member && isFree(copy)) ?? null;
  }

  refused(copy: Copy, now: InstantMs): void {
    this.#refusedUntil.set(copy, now + refusedForMs);
  }
}
