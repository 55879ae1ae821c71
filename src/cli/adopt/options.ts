/** What the parts of `holdfast adopt` share: options, the place in the topology, output. */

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

/** Where clients connect when Holdfast runs the member: the edge of its region, if it has one for them. */
export function clientAddressOf({ topology, store, member }: AdoptTarget): string {
  const edges = topology.edges.filter(({ tcp }) => store.name in tcp);
  const edge = edges.find(({ region }) => region === member.region) ?? edges[0];
  const address = edge?.tcp[store.name];
  return address === undefined ? "an edge" : `the edge at ${formatAddress(address)}`;
}
