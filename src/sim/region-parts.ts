/** The parts of a region except its agent: those that the agent controls, and those that clients write to. */

import type { Edge } from "./edge.ts";
import type { Fencer } from "./fencer.ts";
import type { Gate } from "./gate.ts";
import type { Host } from "./host.ts";
import type { Micros } from "./kernel.ts";
import type { Operations } from "./operations.ts";
import type { Postgres } from "./postgres.ts";

/** A host's member of one data store, and its guards. */
export interface MemberParts {
  readonly postgres: Postgres | null;
  readonly operations: Operations | null;
  readonly gate: Gate | null;
  readonly fencer: Fencer | null;
}

/** It has the `MemberParts` of the first data store. */
export interface RegionParts extends MemberParts {
  /** Name of the host. Without a `layout` each host is a region. */
  readonly region: string;
  readonly host: Host;
  /** When a process in the region last resumed or started. A fencer needs some milliseconds after that. */
  wokeAt: Micros;
  /** The members of further data stores. */
  readonly moreMembers?: readonly MemberParts[];
  readonly edge: Edge | null;
}

export function membersAt(site: RegionParts): readonly MemberParts[] {
  return [site, ...(site.moreMembers ?? [])];
}
