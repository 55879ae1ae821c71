/** SQL sessions as gates report them. PostgreSQL itself sees only the gate's address for every client. */
import type { Epoch, MemberName, RegionName } from "./id.ts";
import type { SpanMs } from "./time.ts";
import type { Address } from "./topology.ts";

export interface SessionInfo {
  /** `host:port` of the client. */
  readonly address: string;
  /** The region of the edge that forwarded the session, or null if unknown. */
  readonly region: RegionName | null;
  /** The backend's process ID, as in `pg_stat_activity.pid`, or null before authentication. */
  readonly backendPid: number | null;
  /** Whether the session has an open transaction or a running statement. */
  readonly busy: boolean;
  readonly forMs: SpanMs;
  /** Set if the session has turned off synchronous commits. */
  readonly isEarly?: true;
  /** The client's `application_name` at its login. Absent if it set none. */
  readonly application?: string;
  /** Set if a switchover now would close the session, or may fail its transaction. */
  readonly atRisk?: SessionRisk;
}

export interface SessionRisk {
  readonly because: string;
  /** Whether the cause is work that should end by itself, such as a migration. A switchover waits for that. */
  readonly isWork: boolean;
}

/** How a switchover treats the sessions that it would break. */
export interface SessionPolicy {
  /** How long it waits for their work before it holds traffic. The default is `sessionWaitMs`. */
  readonly waitMs?: SpanMs | undefined;
  /** Whether it is refused if any of them remains. */
  readonly keep?: boolean | undefined;
}

/** Clients are served during this wait. With a longer one, more reports finish, but an evacuation begins later. */
export const sessionWaitMs: SpanMs = 30_000;
export const sessionWaitMaxMs: SpanMs = 600_000;
/** Keeps a request record below about 20 KB. */
const namedMax = 50;

/** Names the sessions that are at risk, with their reasons. Returns an empty string if there is none. */
export function describeRisks(sessions: readonly SessionInfo[]): string {
  const all = sessions.flatMap(({ backendPid, application, address, atRisk }) =>
    atRisk
      ? `PID ${backendPid} (${application ? `${application} at ` : ""}${address}): ${atRisk.because}`
      : [],
  );
  return (
    all.slice(0, namedMax).join("; ") + (namedMax < all.length ? `; and ${all.length - namedMax} more` : "")
  );
}

export function hasWork({ atRisk }: SessionInfo): boolean {
  return atRisk?.isWork === true;
}

export interface MemberSessions {
  readonly member: MemberName;
  /** Null if the gate did not report its sessions; `because` says why. */
  readonly sessions: readonly SessionInfo[] | null;
  readonly because: string;
}

/** The member that a planned change is about to make the primary. */
export interface NextPrimary {
  readonly member: MemberName;
  readonly region: RegionName;
  readonly gate: Address;
}

/** The member that will probably replace the primary of the epoch `replaces`, whose lease is no longer renewed (PRELOGIN-4). */
export interface LikelySuccessor extends NextPrimary {
  readonly replaces: Epoch;
}

export interface RoleKeys {
  /** Each role's SCRAM StoredKey (RFC 5802), in base64. */
  readonly storedKeys: Readonly<Record<string, string>>;
  /** Role -> its ServerKey, in base64. */
  readonly serverKeys: Readonly<Record<string, string>>;
}

/** What edges need to move a data store's sessions to a new primary. */
export interface SessionMoveSettings extends RoleKeys {
  /** Whether acknowledged writes survive a failover, so that sessions may continue across it. */
  readonly isSynchronous: boolean;
  readonly successor?: LikelySuccessor | undefined;
}

/** How long a drain may outlast its time limit while sessions are still leaving in numbers. */
export const drainExtensionMaxMs = 5000;
