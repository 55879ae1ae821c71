/**
 * WebSockets through the edge: counted, limited in number, and closed when their route is no longer valid.
 *
 * - WEBSOCKET-1. The edge copies bytes in both directions after the 101 and does not parse frames. So it sends no close frame
 *   either: the client sees its connection close, and reconnects along the current route.
 * - WEBSOCKET-2. A WebSocket closes at once when its region is fenced or forbidden, or its service becomes `static` or `off`. It
 *   survives a change of primary, unless its instance is lost at that time.
 * - WEBSOCKET-3. A WebSocket closes after `drainMs` when its region, or that of the edge, is drained, or its target or service is
 *   gone.
 * - A WebSocket closes after `idleTimeoutMs` without traffic.
 */
import type { Socket } from "node:net";
import type { RegionState, RoutingTable } from "../../core/model/routing.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { Responder } from "../clients/responder.ts";
import { writeNow } from "../clients/shared-read-buffer.ts";
import type { WebSocketPeer } from "../clients/websocket.ts";
import type { Metrics } from "../telemetry/metrics.ts";
import type { ServiceBackend } from "../upstreams/service-backend.ts";

const sweepEveryMs = 500;
/** A target that leaves the table this soon after a change of primary, and is not drained, was lost with its region. */
const lostWithinMs = 60_000;

/** The route that a WebSocket was opened on. */
export interface WebSocketRoute {
  readonly backend: ServiceBackend;
  readonly region: string;
  readonly url: string;
}

export interface WebSocketLimits {
  readonly webSocketsMax: number;
  readonly idleTimeoutMs: number;
  readonly drainMs: number;
}

/** Both ends of a new WebSocket after the upstream's 101, the response headers, and the first bytes behind them. */
export interface WebSocketUpgrade {
  readonly client: Responder;
  readonly headers: readonly string[];
  readonly upstream: WebSocketPeer;
  readonly upstreamBytes: Buffer | null;
}

export class WebSockets {
  readonly #open = new Set<WebSocketSession>();
  readonly #metrics: Metrics;
  readonly #limits: WebSocketLimits;
  readonly #ownRegion: string;
  readonly #sweeper: NodeJS.Timeout;
  #isClosed = false;

  constructor(ownRegion: string, metrics: Metrics, limits: WebSocketLimits) {
    this.#ownRegion = ownRegion;
    this.#metrics = metrics;
    this.#limits = limits;
    metrics.gauge("holdfast_edge_websockets", {}, () => this.#open.size);
    this.#sweeper = setInterval(() => this.#sweep(), sweepEveryMs);
    this.#sweeper.unref();
  }

  get hasCapacity(): boolean {
    return !this.#isClosed && this.#open.size < this.#limits.webSocketsMax;
  }

  open({ client, headers, upstream, upstreamBytes }: WebSocketUpgrade, route: WebSocketRoute): void {
    // Checked again, because many upgrades may have been in flight when one slot was left, or when the edge began to stop.
    const switched = this.hasCapacity ? client.switchProtocols(headers) : null;
    if (switched === null) {
      upstream.socket.destroy();
      client.destroy();
      return;
    }
    const session = new WebSocketSession(switched.end, upstream, route, (because) => {
      this.#open.delete(session);
      this.#metrics.count("holdfast_edge_websockets_ended_total", { because });
    });
    this.#open.add(session);
    session.begin(switched.earlyBytes, upstreamBytes);
  }

  /** `changed`: the data stores whose primary has changed. */
  applyTable(table: RoutingTable, changed: readonly string[]): void {
    const now = monotonicNow();
    const closeAt = now + this.#limits.drainMs;
    for (const session of this.#open) {
      if (session.route.backend.route.dataStores.some((store) => changed.includes(store)))
        session.primaryChangedAt = now;
      const because = closeReason(session.route, table, now < session.primaryChangedAt + lostWithinMs);
      if (because !== null) session.end(because);
      else session.scheduleClose(drainReason(session.route, table, this.#ownRegion), closeAt);
    }
  }

  close(): void {
    this.#isClosed = true;
    clearInterval(this.#sweeper);
    this.endAll("edge ends");
  }

  endAll(because: string): void {
    for (const session of this.#open) session.end(because);
  }

  #sweep(): void {
    const now = monotonicNow();
    for (const session of this.#open) session.sweep(now, this.#limits.idleTimeoutMs);
  }
}

/** Why the WebSocket must close at once, or null (WEBSOCKET-2). */
function closeReason(
  { backend, region }: WebSocketRoute,
  table: RoutingTable,
  isAfterChange: boolean,
): string | null {
  const { mode, targets } = backend.route;
  if (mode === "static" || mode === "off") return "mode";
  const state = table.regions[region];
  if (state === "forbidden" || state === "fenced") return `region ${state}`;
  const hasDrain = [region, `${region}/${backend.name}`].some((name) => table.drains?.[name] !== undefined);
  const isLost = !hasDrain && !targets.some((target) => target.region === region);
  return isAfterChange && isLost ? "writer changed" : null;
}

/** Why the WebSocket must close after `drainMs`, or null (WEBSOCKET-3). */
function drainReason(
  { backend, region, url }: WebSocketRoute,
  table: RoutingTable,
  ownRegion: string,
): string | null {
  if (table.services[backend.name] === undefined) return "service gone";
  if (isDrained(table.regions[region])) return "region drained";
  if (isDrained(table.regions[ownRegion])) return "edge drained";
  const isTarget = backend.route.targets.some((target) => target.region === region && target.url === url);
  return isTarget ? null : "target gone";
}

function isDrained(state: RegionState | undefined): boolean {
  return state === "draining" || state === "drained";
}

class WebSocketSession {
  readonly route: WebSocketRoute;
  /** When a data store of its service last got another primary. */
  primaryChangedAt = Number.NEGATIVE_INFINITY;
  readonly #client: WebSocketPeer;
  readonly #upstream: WebSocketPeer;
  readonly #onEnd: (because: string) => void;
  #transferredBytes = 0;
  #activeAt = monotonicNow();
  /** WEBSOCKET-3. */
  #scheduledClose: { readonly because: string; readonly at: number } | null = null;
  #closedBy: string | null = null;
  #isFinished = false;

  constructor(
    client: WebSocketPeer,
    upstream: WebSocketPeer,
    route: WebSocketRoute,
    onEnd: (because: string) => void,
  ) {
    this.#client = client;
    this.#upstream = upstream;
    this.route = route;
    this.#onEnd = onEnd;
  }

  /** `clientBytes`, `upstreamBytes`: bytes that the client and the upstream have already sent. */
  begin(clientBytes: Buffer | null, upstreamBytes: Buffer | null): void {
    const [client, upstream] = [this.#client.socket, this.#upstream.socket];
    this.#pipe(this.#client, upstream, "client");
    this.#pipe(this.#upstream, client, "service");
    if (clientBytes !== null) this.#client.onBytes?.(clientBytes);
    if (upstreamBytes !== null) this.#upstream.onBytes?.(upstreamBytes);
  }

  /** Copies bytes in one direction (WEBSOCKET-1). */
  #pipe(from: WebSocketPeer, to: Socket, name: string): void {
    const { socket } = from;
    from.onBytes = (bytes) => {
      if (!writeNow(to, bytes)) socket.pause();
    };
    to.on("drain", () => socket.resume());
    socket.setKeepAlive(true, 10_000);
    socket
      .on("error", () => undefined)
      .on("end", () => to.end())
      .on("close", () => {
        this.#closedBy ??= name;
        // The other side may still read what is in its buffer.
        if (to.destroyed) this.end(this.#closedBy);
        else to.destroySoon();
      });
    if (socket.destroyed) this.end(name);
    else socket.resume();
  }

  /** A null `because` cancels the scheduled close. */
  scheduleClose(because: string | null, at: number): void {
    if (because === null) this.#scheduledClose = null;
    else this.#scheduledClose ??= { because, at };
  }

  sweep(now: number, idleTimeoutMs: number): void {
    // Reads the byte counters of the sockets, so that no work is done per byte.
    const bytes = this.#client.socket.bytesRead + this.#upstream.socket.bytesRead;
    if (this.#transferredBytes !== bytes) this.#activeAt = now;
    this.#transferredBytes = bytes;
    if (this.#activeAt + idleTimeoutMs < now) this.end("quiet");
    else if (this.#scheduledClose !== null && this.#scheduledClose.at < now)
      this.end(this.#scheduledClose.because);
  }

  end(because: string): void {
    if (this.#isFinished) return;
    this.#isFinished = true;
    this.#client.socket.destroy();
    this.#upstream.socket.destroy();
    this.#onEnd(because);
  }
}
