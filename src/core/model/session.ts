/** Clients of PostgreSQL as the gates beside its members see them: PostgreSQL itself sees the gate's address for all. */
import type { MemberName, RegionName } from "./id.ts";
import type { SpanMs } from "./time.ts";
import type { Address } from "./topology.ts";

export interface SessionSight {
  /** `host:port` of the client. */
  readonly address: string;
  /** Of the edge through which it came; null: it came without one that tells it. */
  readonly region: RegionName | null;
  /** As in `pg_stat_activity.pid`; null: PostgreSQL has not let it in yet. */
  readonly backendPid: number | null;
  /** Inside a transaction, or a statement is under way. */
  readonly busy: boolean;
  readonly forMs: SpanMs;
  /** It has let its commits wait for no standby. Absent: it has not, or its gate is of an older version. */
  readonly isEarly?: true;
}

export interface MemberSessions {
  readonly member: MemberName;
  /** null: its gate does not tell, see `because`. */
  readonly sessions: readonly SessionSight[] | null;
  readonly because: string;
}

/** The member that a planned change is about to make the primary. */
export interface NextPrimary {
  readonly member: MemberName;
  readonly region: RegionName;
  readonly gate: Address;
}

export interface RoleKeys {
  /** Role -> what PostgreSQL keeps of its password (RFC 5802: StoredKey), in base64. */
  readonly storedKeys: Readonly<Record<string, string>>;
  /** Role -> its ServerKey, in base64. Agents before 0.4.0 send none. */
  readonly serverKeys?: Readonly<Record<string, string>>;
}

/** By what edges may move the sessions of a data store. */
export interface MoveTerms extends RoleKeys {
  /** What was acknowledged is there after the loss of a primary as well: sessions may outlive it. */
  readonly isSynchronous: boolean;
}
