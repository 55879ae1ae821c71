/** What a session at a gate asks of the gate that it belongs to. */
import type { Socket } from "node:net";
import type { RegionName } from "../../../core/model/id.ts";
import type { InstantMs } from "../../../core/model/time.ts";
import type { GateVerdict } from "../../../core/sql/gate.ts";
import type { SqlTls } from "../protocol/sql-tls.ts";
import type { CatalogCache } from "./catalog-cache.ts";
import type { InterviewOwner } from "./session-interview.ts";

export interface SessionOwner<Session> extends InterviewOwner {
  /** Only log-ins pass, until its member leads (EARLY-3). */
  readonly isEarly: boolean;
  /** null: clients are served in plain text. */
  readonly tls: SqlTls | null;
  /** By the gate's rules and its clock, at this very moment. */
  verdict(): GateVerdict;
  mayLogIn(): boolean;
  catalogOf(database: string): CatalogCache;
  /** Invalidates it in all processes of the gate. */
  catalogChanged(database: string): void;
  /** Until when a client may be told anything, by the lease; in the past: not any more. */
  tellsUntil(): InstantMs;
  /** Whether it is an edge that says it is there, on a connection of its own. `carrier`: the TCP connection below. */
  attend(socket: Socket, first: Buffer, carrier: Socket): boolean;
  /** An edge of this region has just been there. */
  hear(region: RegionName): void;
  /** Whether PostgreSQL may be asked for this session already; if not, it is released when its turn has come. */
  mayEnter(session: Session): boolean;
  /** Before PostgreSQL is ready for it: whose answer is on its way. */
  awaitsClient(session: Session): void;
  awaitsServer(session: Session): void;
  /** PostgreSQL is ready for it, or does nothing for it meanwhile. */
  entered(session: Session): void;
  /** The same request, naming the session that took the place of the one that it names; null: it must not be forwarded. */
  redirected(cancelRequest: Buffer): Promise<Buffer | null>;
  /** A session has gone on elsewhere: its connection to PostgreSQL is the gate's to close. */
  moved(server: Socket): void;
  ended(session: Session): void;
}
