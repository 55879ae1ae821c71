/** A live drill: a fault that an operator injects into Holdfast's own processes on the real installation. */

import type { Epoch, HostName, RegionName, ServiceName, StoreName } from "../id.ts";
import type { OrderRecord, TimedOrder } from "../order.ts";
import type { SpanMs, WallMs } from "../time.ts";
import type { DrillBody } from "./drill.ts";

export const liveFaults = ["primary-crash", "region-errors", "region-slow"] as const;

/** Kills PostgreSQL of the primary of this epoch. */
export interface CrashFault {
  readonly kind: "primary-crash";
  readonly dataStore: StoreName;
  readonly epoch: Epoch;
}

/** The edges of a region fail or delay the requests that they send to a service in that region. */
export interface RequestFault {
  readonly kind: "region-errors" | "region-slow";
  readonly service: ServiceName;
  /** The percentage of those requests that is affected, 1 to 100. */
  readonly percent: number;
  /** The injected delay, which only `region-slow` uses. */
  readonly delayMs: SpanMs;
}

export type LiveFault = CrashFault | RequestFault;

/** An operator's request to start a live drill. */
export interface FaultBody {
  /** Chosen by the client, so that a retried request starts one drill. */
  readonly id: string;
  readonly fault: LiveFault;
  readonly region: RegionName;
  readonly forMs: SpanMs;
  readonly by: string;
  readonly why: string;
}

export interface FaultOrder extends FaultBody, TimedOrder {
  /** The host that injects the fault. The default is the host that is named after the region. */
  readonly hostName?: HostName;
  /** Identifies the agent process that may inject the fault. */
  readonly boot: string;
  /** The strictest RTO of the affected services, or null. */
  readonly rtoMs: SpanMs | null;
  /** Written before the fault is injected. */
  readonly injectedAt: WallMs | null;
  /** Written together with `ended`. */
  readonly result: FaultResult | null;
}

export type StopCode =
  | "recovered"
  | "evacuated"
  | "time-over"
  | "objective"
  | "redundancy"
  | "brake"
  | "not-injected"
  | "interrupted"
  | "operator";

export interface FaultResult extends Pick<DrillBody, "outcome" | "detectedMs" | "recoveredMs"> {
  readonly code: StopCode;
  readonly because: string;
}

/** Key `fault`: one record, so that one drill runs at a time. */
export type FaultRecord = OrderRecord<FaultOrder>;

/** A fault that an agent sends to its edges. It replaces the previous fault, and expires after `forMs`; 0 removes it. */
export interface EdgeFault extends Omit<RequestFault, "kind"> {
  /** Whether affected requests get status 500 instead of a delay. */
  readonly fails: boolean;
  readonly forMs: SpanMs;
}

/** An edge keeps a fault this long unless its agent renews it. */
export const edgeFaultMs: SpanMs = 3000;

/** Describes the fault in a sentence without a full stop. */
export function faultText({ fault, region }: Pick<FaultBody, "fault" | "region">): string {
  if (fault.kind === "primary-crash")
    return `the agent of ${region} kills the primary of ${fault.dataStore} (SIGKILL)`;
  const requests = `${fault.percent} % of the requests to ${fault.service} in ${region}`;
  return fault.kind === "region-errors"
    ? `the edges of ${region} fail ${requests} with status 500`
    : `the edges of ${region} delay ${requests} by ${fault.delayMs} ms`;
}
