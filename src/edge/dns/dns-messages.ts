/** The messages between an edge and its DNS thread. */
import type { RoutingTable } from "../../core/model/routing.ts";
import type { Address } from "../../core/model/topology.ts";
import type { DnsConfig } from "./dns-config.ts";

export interface DnsThreadOptions extends DnsConfig {
  /** The name that NSID returns. */
  readonly edge: string;
  /** The secret of DNS cookies, the same for all edges of a topology. */
  readonly secret: string;
}

export type ToDnsThread =
  /** Contains only the services that the zones name. */
  | { readonly kind: "table"; readonly table: RoutingTable }
  /** The services that this edge cannot serve, by `withdrawnKey`. */
  | { readonly kind: "withdrawn"; readonly keys: readonly string[] }
  /** Reads zone files and keys again. */
  | { readonly kind: "reload" };

export type FromDnsThread =
  /** `at` is null if the thread serves no DNS, and only updates other servers. */
  | { readonly kind: "listening"; readonly at: Address | null }
  | { readonly kind: "failed"; readonly because: string }
  | { readonly kind: "state"; readonly counts: DnsCounts; readonly zones: readonly ZoneState[] };

export interface DnsCounts {
  readonly answered: number;
  readonly refused: number;
  readonly malformed: number;
  readonly limited: number;
}

export interface ZoneState {
  readonly domain: string;
  /** The zone's serial number, or null if the zone is not served. `because` then has the reason. */
  readonly serial: number | null;
  readonly names: number;
  readonly because: string;
  /** Why each other server lacks the newest table. `because` is empty for a server that has it. */
  readonly updates: readonly { readonly server: string; readonly because: string }[];
}

/** The `because` of a healthy zone that is only waiting for its first routing table. */
export const noTableReason = "no routing table yet";
