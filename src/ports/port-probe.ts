/** Port for the probes that test whether this host reaches a member's gate or replication port. */

import type { MemberPort, ProbeResult } from "../core/model/database/reachability.ts";
import type { Address } from "../core/model/topology.ts";

export interface PortProbe {
  /** Starts a round: sends one probe, and connects first if necessary. */
  send(): void;
  /** What has arrived since the last `send`, in response to any probe. */
  readonly result: ProbeResult;
  /** Closes all connections. A later `send` opens a new one. */
  disconnect(): void;
}

export type OpenPortProbe = (port: MemberPort, address: Address) => PortProbe;
