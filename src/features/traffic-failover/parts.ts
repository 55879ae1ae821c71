/** What traffic failover needs from the agent that runs it. */

import type { LinkView } from "../../core/model/status.ts";
import type { ServiceTraffic } from "../../core/model/traffic/traffic-failover.ts";
import type { AuditNote } from "../../ports/audit.ts";
import type { Prober } from "../../ports/prober.ts";
import type { Ports } from "../../runtime/runtime.ts";

export interface TrafficParts extends Ports {
  readonly prober: Prober;
  readonly planes: {
    /** Recent traffic by data plane, for those that measure it and respond. Never rejects. */
    traffic(
      names: readonly string[],
      signal: AbortSignal,
    ): Promise<ReadonlyMap<string, readonly ServiceTraffic[]>>;
  };
  readonly links?: (() => readonly LinkView[]) | undefined;
  /** Writes to the audit log. Absent if the agent has none. */
  readonly audit?: ((note: AuditNote) => Promise<void>) | undefined;
}
