/** The interface through which a `GateSession` checks its gate's deadlines and reports its progress. */
import type { Socket } from "node:net";
import type { RegionName } from "../../../core/model/id.ts";
import type { InstantMs } from "../../../core/model/time.ts";
import type { ForwardingMode } from "../../../core/sql/gate.ts";
import type { CatalogCache } from "../catalog/catalog-cache.ts";
import type { SqlTls } from "../protocol/sql-tls.ts";
import type { RunningSignals, Signal, SignalOutcome } from "./backend-signals.ts";
import type { ReadersCommand } from "./gate-control.ts";
import type { ReporterOwner } from "./state-reporter.ts";

export interface SessionOwner<Session> extends ReporterOwner {
  /** Only authentication is forwarded until the member is primary (PRELOGIN-3). */
  readonly isBeforePromotion: boolean;
  /** Set while the member provides read-only service. */
  readonly fallback?: ReadersCommand["fallback"];
  /** The TLS settings, or null if clients are served in plain text. */
  readonly tls: SqlTls | null;
  /** What may be forwarded at this instant. It reads the clock. */
  forwardingMode(): ForwardingMode;
  mayLogIn(): boolean;
  /** GATE-6. Null unless writes are held at this instant. `frozenAt` is infinite until PostgreSQL is frozen. */
  writeHold(): { readonly frozenAt: InstantMs } | null;
  /** GATE-8. Whether requests that may take a lock must wait at this instant. */
  holdsLocks(): boolean;
  catalogOf(database: string): CatalogCache;
  /** Invalidates the database's cached catalog in all processes of the gate. */
  catalogChanged(database: string): void;
  /** The lease's deadline for sending anything to a client. */
  sendDeadline(): InstantMs;
  /** Takes over a connection if it begins with an edge's greeting, and returns whether it did. `tcpSocket` is the underlying connection. */
  tryAccept(socket: Socket, firstBytes: Buffer, tcpSocket: Socket): boolean;
  /** An edge of this region has just connected. */
  edgeConnected(region: RegionName): void;
  /** Whether the session may use PostgreSQL yet. If not, it is resumed when the permit is free. */
  tryAcquireLoginPermit(session: Session): boolean;
  /** These two methods record, during a login, which side must respond next. */
  awaitsClient(session: Session): void;
  awaitsServer(session: Session): void;
  /** The session no longer needs the permit: it has logged in, or PostgreSQL has no work for it. */
  releaseLoginPermit(session: Session): void;
  /** The cancel request with the current key of the session that it names, or null if it must not be forwarded. */
  redirectCancel(cancelRequest: Buffer): Promise<Buffer | null>;
  readonly signals: RunningSignals;
  /** SIGNAL-1. These two methods tell all processes of the gate that a statement is about to signal backends, and that it is over. */
  announceSignal(signal: Signal): Promise<SignalOutcome>;
  endSignal(sender: number): void;
  /** A session has moved to another member. The gate must close its connection to PostgreSQL. */
  moved(server: Socket): void;
  ended(session: Session): void;
}
