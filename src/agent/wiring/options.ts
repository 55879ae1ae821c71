/** The options of an agent, and the context that its subsystems share. */

import type { Command } from "../../core/machine/command.ts";
import type { AgentEvent } from "../../core/machine/event.ts";
import type { StartOptions } from "../../core/machine/observers/recording.ts";
import type { AgentState } from "../../core/machine/state.ts";
import type { HostName } from "../../core/model/id.ts";
import type { RecentView } from "../../core/model/review/recent.ts";
import type { StatusView } from "../../core/model/status.ts";
import type { Topology } from "../../core/model/topology.ts";
import type { OrderTimes } from "../../features/traffic-orders/orders.ts";
import type { StoredRecord } from "../../ports/store.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import type { HistoryState } from "../history/recent-history.ts";
import type { AgentParts } from "../parts.ts";

export interface AgentOptions {
  readonly topology: Topology;
  /** The agent's host. It has the region's name unless the region lists hosts. */
  readonly region: HostName;
  readonly boot: string;
  readonly parts: AgentParts;
  /** Expiring orders that this process saw under the previous topology. */
  readonly seenOrders?: OrderTimes;
  /** The agent's delays measured before this start, used to fit the lease to its host. */
  readonly delays?: StartOptions["delays"];
  /** The last hour of history that this process recorded under the previous topology. */
  readonly seenBefore?: HistoryState | null;
  readonly savedHistory?: RecentView | null;
  /** Called with the options that the machine starts with. */
  readonly onStart?: (start: StartOptions) => void;
  /** Called after every event, with the resulting commands and state. */
  readonly record?: (event: AgentEvent, commands: readonly Command[], state: AgentState) => void;
  /** Called for records of the control store that affect no decision. */
  readonly onOther?: (record: StoredRecord) => void;
  /** The machine found an impossible state: the process must exit. */
  readonly onBug: (error: unknown) => void;
  /**
   * Called when the control store's history differs from what this process has cached. The process must exit
   * and reload everything.
   */
  readonly onReplacedStore: () => void;
  /** RIVAL-2, RIVAL-3: this agent must exit. */
  readonly onDuplicateAgent: () => void;
}

export interface Wiring extends AgentOptions {
  readonly runtime: Runtime;
  /** Returns the status. It reads all subsystems, so do not call it before `startAgent` has returned. */
  readonly view: () => StatusView;
}
