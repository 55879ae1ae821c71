/** The audit log: actions of users and agents, in one hash chain for all regions. */
import type { Epoch, HostName } from "../id.ts";
import type { WallMs } from "../time.ts";

/** An audit entry before it is appended to the chain. */
export interface AuditDraft {
  /** Deduplicates an action that several agents write, or that one agent retries. */
  readonly id: string;
  readonly at: WallMs;
  /** The region of the agent that writes the entry. */
  readonly region: HostName;
  /** A user, a service account, or `agent eu-west`. */
  readonly who: string;
  /** The authentication method (see `Actor`), or `rule` for an agent's automatic action. */
  readonly how: "shared-token" | "token" | "session" | "break-glass" | "rule";
  /** Such as `switchover`, `failover`, `fence`. */
  readonly act: string;
  /** The data store, service, region or account that the action concerns. The string is empty if there is none. */
  readonly on: string;
  /** `asked`: the action awaits a second user's confirmation. `unknown`: the control store did not confirm the write. */
  readonly outcome: "done" | "refused" | "asked" | "unknown";
  readonly why: string;
  /** Supporting facts, such as the rule, the request, the incident or the confirming user. */
  readonly evidence: Readonly<Record<string, string | number>>;
  /** The data store's epoch, or 0 if the action concerns no data store. */
  readonly epoch: Epoch;
}

export interface AuditEntry extends AuditDraft {
  readonly schema: 1;
  /** 1, 2, 3, ... without a gap. */
  readonly n: number;
  /** The hash of the previous entry; empty for the first. */
  readonly before: string;
  /** SHA-256 of the line without this field, hexadecimal. */
  readonly hash: string;
}

/** Size limit of each region's audit log, about 130,000 entries. The oldest are deleted first. */
export const auditBytesMax = 64 * 2 ** 20;
