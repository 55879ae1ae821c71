/** What a session needs from its gate. */
import type { Socket } from "node:net";
import type { RegionName } from "../../../core/model/id.ts";
import type { InstantMs } from "../../../core/model/time.ts";
import type { GateVerdict } from "../../../core/sql/gate.ts";
import type { SqlTls } from "../protocol/sql-tls.ts";
import type { CatalogCache } from "./catalog-cache.ts";
import type { ReporterOwner } from "./state-reporter.ts";

export interface SessionOwner<Session> extends ReporterOwner {
  /** Only authentication is forwarded until the member is primary (EARLY-3). */
  readonly isEarly: boolean;
  /** null: clients are served in plain text. */
  readonly tls: SqlTls | null;
  /** What may be forwarded at this instant. It reads the clock. */
  verdict(): GateVerdict;
  mayLogIn(): boolean;
  catalogOf(database: string): CatalogCache;
  /** Invalidates it in all processes of the gate. */
  catalogChanged(database: string): void;
  /** The lease's deadline for sending anything to a client. */
  sendDeadline(): InstantMs;
  /** Takes over a connection that begins with an edge's greeting; false: it does not. `carrier`: the TCP connection below it. */
  tryAccept(socket: Socket, first: Buffer, carrier: Socket): boolean;
  /** An edge of this region has just connected. */
  edgeConnected(region: RegionName): void;
  /** Whether the session may use PostgreSQL yet. If not, it is released when its turn comes. */
  mayEnter(session: Session): boolean;
  /** During a login: which side must respond next. */
  awaitsClient(session: Session): void;
  awaitsServer(session: Session): void;
  /** The session's turn is over: it has logged in, or PostgreSQL has no work for it. */
  entered(session: Session): void;
  /** The cancel request with the current key of the session that it names; null: it must not be forwarded. */
  redirected(cancelRequest: Buffer): Promise<Buffer | null>;
  /** A session has moved to another member. The gate must close its connection to PostgreSQL. */
  moved(server: Socket): void;
  ended(session: Session): void;
}
