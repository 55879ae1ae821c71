/** The messages between the main process of an edge and its workers. */

import type { LogSettings } from "../../core/model/primitives/log-settings.ts";
import type { SessionMoveSettings } from "../../core/model/session.ts";
import type { PathsView } from "../../core/traffic/distance/link-health.ts";
import type { WorkerShare } from "../../core/traffic/worker-share.ts";
import type { TrustTexts } from "../../host/trust/credentials.ts";
import type { EdgeConfig } from "../config.ts";
import type { Signal } from "../sql/gate/backend-signals.ts";
import type { GateStates } from "../sql/gate/gate.ts";
import type { GateConfig, GateUpdate } from "../sql/gate/gate-control.ts";
import type { ExpectedPrimary } from "../sql/proxy/session-listener.ts";
import type { SqlAddresses } from "../sql/proxy/sql-listeners.ts";
import type { MetricsSnapshot } from "../telemetry/metrics-sum.ts";
import type { TimedFault } from "../upstreams/service-backend.ts";
import type { ServingAddresses } from "./frontend.ts";
import type { ServingState } from "./serving-state.ts";

export interface SequencedTable {
  /** The signed table as it arrived. */
  readonly bytes: Uint8Array;
  /** Sequence number, starting at 1. A newer table has a higher number. */
  readonly sequence: number;
}

/** A worker handles these one after the other. */
export type ToWorker =
  /** `config` is what the main process read, because the file may have changed since. `table` is already verified. */
  | {
      readonly kind: "initialize";
      readonly config: Omit<EdgeConfig, "adminToken">;
      readonly workerShare: WorkerShare;
      readonly table: SequencedTable | null;
    }
  | { readonly kind: "listen" }
  | ({ readonly kind: "table" } & SequencedTable)
  /** Requests a `WorkerReport`. */
  | { readonly kind: "get-report"; readonly id: number }
  | { readonly kind: "reload"; readonly id: number }
  /** Service -> requests per second at the other workers. */
  | { readonly kind: "sibling-load"; readonly rpsByService: Readonly<Record<string, number>> }
  | { readonly kind: "busy"; readonly instances: readonly number[] }
  /** Another worker has seen a write, so cached responses for these keys are invalid. */
  | { readonly kind: "cache-invalidated"; readonly keys: readonly string[] }
  | { readonly kind: "cache-setting"; readonly setting: boolean | undefined }
  | { readonly kind: "log-settings"; readonly settings: LogSettings | undefined }
  | { readonly kind: "cache-purge"; readonly id: number; readonly service: string | null }
  /** `expected` is null when no new primary is expected any more. */
  | { readonly kind: "expect-primary"; readonly store: string; readonly expected: ExpectedPrimary | null }
  | { readonly kind: "roles"; readonly store: string; readonly roleKeys: SessionMoveSettings }
  | { readonly kind: "fault"; readonly fault: TimedFault }
  | { readonly kind: "paths"; readonly view: PathsView; readonly linkKey: string }
  | { readonly kind: "check-services"; readonly id: number }
  | { readonly kind: "refuse-clients"; readonly isRefusing: boolean }
  | { readonly kind: "sql"; readonly addresses: SqlAddresses }
  /** Certificates for connections to gates. */
  | { readonly kind: "trust"; readonly texts: TrustTexts; readonly isRequired: boolean }
  | { readonly kind: "close" };

/** The methods of `MemberGate` that the main process can call. */
export type GateMethod =
  | "listen"
  | "order"
  | "orderReaders"
  | "follow"
  | "drain"
  | "prepareMoves"
  | "counts"
  | "sessions"
  | "cancel"
  | "noteSignal"
  | "learn"
  | "close";

export interface GateCall {
  readonly member: string;
  readonly method: GateMethod;
  readonly args: readonly unknown[];
}

/** A worker handles these at once: the renewal of a lease must not wait until a big table is read. */
export type ToGates =
  | { readonly kind: "gate-add"; readonly config: GateConfig; readonly orders: GateStates }
  /** `id` identifies the result message; null if no result is needed. */
  | ({ readonly kind: "gate-call"; readonly id: number | null } & GateCall);

/** A worker handles these at once too: a table would release the statement that is to be cancelled. */
export type CancelMessage =
  | { readonly kind: "cancel"; readonly id: number; readonly request: Buffer }
  /** The response to `find-session`, `announce-signal` or `read-position`. */
  | { readonly kind: "reply"; readonly id: number; readonly value: unknown };

/** Messages that the main process relays to the other workers, or to the agent. */
export type ToSiblings =
  | { readonly kind: "busy"; readonly instance: number }
  | { readonly kind: "gate-update"; readonly member: string; readonly update: GateUpdate }
  | { readonly kind: "read-position"; readonly member: string; readonly id: number }
  | {
      readonly kind: "announce-signal";
      readonly member: string;
      readonly id: number;
      readonly signal: Signal;
    }
  /** `member`: the member whose gate received the cancel request; null if an SQL listener received it. */
  | {
      readonly kind: "find-session";
      readonly member: string | null;
      readonly id: number;
      readonly request: Buffer;
    };

export interface WorkerReport {
  readonly metrics: MetricsSnapshot;
  readonly state: ServingState;
}

export type FromWorker =
  | ToSiblings
  | { readonly kind: "result"; readonly id: number; readonly value: unknown }
  /** The worker can receive messages. `version`: its Holdfast version. */
  | { readonly kind: "up"; readonly version?: string }
  /** The worker waits for `listen`. `sequence`: of its table, or 0 without one. */
  | { readonly kind: "initialized"; readonly sequence: number }
  | { readonly kind: "listening"; readonly addresses: ServingAddresses }
  /** The worker cannot start, and exits. */
  | { readonly kind: "failed"; readonly error: WorkerFailure }
  /** The worker has applied the table with this sequence number. */
  | { readonly kind: "table-applied"; readonly sequence: number }
  /** The worker's report. `id` identifies the request for it; null for a periodic report. */
  | { readonly kind: "report"; readonly id: number | null; readonly report: WorkerReport }
  | { readonly kind: "reloaded"; readonly id: number }
  /** The worker's requests per second, by service. */
  | { readonly kind: "load-report"; readonly rpsByService: Readonly<Record<string, number>> }
  | { readonly kind: "cache-invalidated"; readonly keys: readonly string[] }
  /** Lines for the access log. */
  | { readonly kind: "access-log"; readonly text: string; readonly lines: number };

export interface WorkerFailure {
  readonly name: string;
  readonly message: string;
}
