/** Options and helpers shared by the forms of `holdfast adopt`. */

import { formatAddress } from "../../core/config/decoding/units.ts";
import type { DataStore, Member, Topology } from "../../core/model/topology.ts";

export interface FromOptions {
  readonly from?: string;
  readonly finish?: boolean;
  readonly stopCommand?: string;
  readonly oldIsGone?: boolean;
  readonly cancel?: boolean;
  readonly pgUser?: string;
  readonly tokenFile: string;
  readonly dryRun?: boolean;
  readonly wait: boolean;
  readonly within: number;
  readonly json?: boolean;
}

export interface AdoptTarget {
  readonly topology: Topology;
  readonly store: DataStore;
  readonly member: Member;
}

/** Describes where clients connect after the adoption, preferring the edge in the member's region. */
export function clientAddressOf({ topology, store, member }: AdoptTarget): string {
  const edges = topology.edges.filter(({ tcp }) => store.name in tcp);
  const edge = edges.find(({ region }) => region === member.region) ?? edges[0];
  const address = edge?.tcp[store.name];
  return address === undefined ? "an edge" : `the edge at ${formatAddress(address)}`;
}
