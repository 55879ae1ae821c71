/** Types for the console: one agent's history of the last hour, and the predicted effect of losing each region. */
import type { Epoch, MemberName, RegionName, StoreName } from "../id.ts";
import type { SpanMs, WallMs } from "../time.ts";

export interface RecentView {
  /** When the agent started collecting this history. */
  readonly since: WallMs;
  /** The oldest first. */
  readonly changes: readonly {
    readonly at: WallMs;
    readonly kind: "began" | "ended" | "happened";
    readonly key: string;
    readonly urgency: "page" | "look" | "note";
    readonly text: string;
  }[];
  readonly samples: readonly {
    readonly at: WallMs;
    readonly stores: Readonly<
      Record<
        StoreName,
        {
          readonly epoch: Epoch;
          readonly primary: MemberName | null;
          /** Each standby's receive lag in bytes (null if unknown) and its replay lag. */
          readonly behind: Readonly<
            Record<MemberName, { readonly bytes: number | null; readonly replayMs: SpanMs }>
          >;
        }
      >
    >;
  }[];
}

/** The predicted effect of losing each region now. */
export interface OutlookView {
  readonly regions: readonly RegionOutlook[];
}

export interface RegionOutlook {
  /** This is set if the approval of a failover is all that the outage would wait for. */
  readonly needsApproval?: true;
  readonly region: RegionName;
  /**
   * `fine`: no effect on clients. `pause`: writes wait for seconds. `worse`: service is degraded. `down`: an outage. `gone`:
   * the region is already down, and nothing depends on it.
   */
  readonly severity: "fine" | "pause" | "worse" | "down" | "gone";
  /** The worst-case write pause. Null if writes continue, or would not resume automatically. */
  readonly writesWithinMs: SpanMs | null;
  /** One sentence per effect. */
  readonly effects: readonly string[];
}
