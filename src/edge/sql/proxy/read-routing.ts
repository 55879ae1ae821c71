/**
 * Routes read-only clients: to the member in their own region, even if it is the primary; else to the nearest standby that accepts them;
 * else to the primary. A data store with `localReads` uses no standby of another region, and its sessions return to the local one
 * (OWNWRITES-4).
 *
 * A gate refuses connections while its standby lags too much (READERS-1). So an edge needs no lag reports: it tries the nearest gate,
 * and remembers a refusal for a moment.
 */
import type { MemberName, RegionName } from "../../../core/model/id.ts";
import type { RoutingTable, StoreRoute } from "../../../core/model/routing.ts";
import type { InstantMs, SpanMs } from "../../../core/model/time.ts";
import type { Address } from "../../../core/model/topology.ts";

export interface Replica {
  readonly member: MemberName;
  readonly region: RegionName;
  readonly gate: Address;
  /** Set for the local standby that replaces a missing primary during read-only service. */
  readonly isFallback?: true;
}

/**
 * How long a standby is skipped after it refused a connection. A longer time delays the return of clients to a standby
 * that has caught up; a shorter one causes more refused connections.
 */
const refusedForMs: SpanMs = 1000;

/** How long established sessions stay away from a standby that has refused or dismissed one. A futile move costs a new login. */
const returnAfterMs: SpanMs = 5000;

export class ReplicaRouter {
  readonly #region: RegionName;
  readonly #replicas: readonly Replica[];
  readonly #refusedUntil = new Map<Replica, InstantMs>();
  readonly #returnAt = new Map<Replica, InstantMs>();
  /** The standbys that the routing table allows; empty before the first table. */
  #standbys: readonly Replica[] = [];
  #isLocalOnly = false;

  /** `region` is the clients' region. `replicas` are ordered nearest first. */
  constructor(region: RegionName, replicas: readonly Replica[]) {
    this.#region = region;
    this.#replicas = replicas;
  }

  /** Updates the eligible standbys from a routing table. */
  applyRoutingTable({ regions }: RoutingTable, route: StoreRoute | null): void {
    const primary = route?.writer?.member;
    this.#isLocalOnly = route?.localReads !== undefined;
    const isPrimaryLocal = this.#replicas.some(
      ({ member, region }) => member === primary && region === this.#region,
    );
    // A drained region gets no clients.
    const serves = ({ region }: Replica) =>
      ["active", "standby"].includes(regions[region] ?? "active") &&
      (!this.#isLocalOnly || region === this.#region);
    this.#standbys = isPrimaryLocal
      ? []
      : this.#replicas.filter((replica) => replica.member !== primary && serves(replica));
  }

  /** `except`: the standby that a session has just left. Returns null for the primary. */
  choose(except: Replica | null, now: InstantMs): Replica | null {
    const isAvailable = (replica: Replica) =>
      (this.#refusedUntil.get(replica) ?? Number.NEGATIVE_INFINITY) <= now;
    return (
      this.#standbys.find((replica) => replica.member !== except?.member && isAvailable(replica)) ?? null
    );
  }

  recordRefusal(replica: Replica, now: InstantMs): void {
    this.#refusedUntil.set(replica, now + refusedForMs);
    this.recordDeparture(replica, now);
  }

  /** The standby's gate has asked a session to leave. */
  recordDeparture(replica: Replica, now: InstantMs): void {
    this.#returnAt.set(replica, now + returnAfterMs);
  }

  /** Whether a session on `current`, or on the primary if that is null, belongs elsewhere. */
  isMisplaced(current: Replica | null, now: InstantMs): boolean {
    if (!this.#isLocalOnly) return false;
    if (current !== null) return current.region !== this.#region;
    return this.#standbys.some((replica) => (this.#returnAt.get(replica) ?? now) <= now);
  }
}
