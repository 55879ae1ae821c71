/**
 * The proxy around a service in one region of `holdfast dev`. Edges reach the service through it, and the
 * service reaches its database through it. It is killed along with its region.
 *
 * - Edges need an address before the service has chosen one. The proxy finds the service's port, even if the
 *   service ignores PORT.
 * - Bytes pass unchanged, so edges see the service's own streams, resets and hangs.
 * - Database traffic can be delayed to simulate distant regions.
 */
import { STATUS_CODES } from "node:http";
import { connect, createServer, type Server, type Socket } from "node:net";
import { join } from "node:path";
import { Transform } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import type { SpanMs } from "../../core/model/time.ts";
import { grayFaults, isGrayFault, noGrayFault } from "../gray-faults.ts";
import { isListening, type Listener, listenersOf } from "./listeners.ts";
import { dial, joinSockets, serveRelay } from "./relay.ts";
import { SqlTransactions, type TransactionKind } from "./sql-transactions.ts";
import { SqlWaits } from "./sql-waits.ts";

export interface ServiceProxyConfig {
  readonly http: number;
  readonly sql: { readonly listen: number; readonly target: number };
  /** The marker of the service's processes. */
  readonly mark: string;
  /** The PORT that the service was given. */
  readonly port: number;
  /** The prefix of the proxy's own control paths. */
  readonly ownPath: string;
  /** The service's health check path. If null, the service is healthy while it listens. */
  readonly healthPath: string | null;
  /** The directory of the relay sockets (`relay.ts`). */
  readonly folder: string;
}

export interface ServiceProxyState {
  /** The service's listener, or null until it is found. */
  readonly service: Listener | null;
  /** How many database sessions the service has opened. */
  readonly sessions: number;
  readonly waits: number;
  readonly transactions: readonly TransactionKind[];
}

/** A service may open the port of its debugger or its reloader first. */
const settleMs: SpanMs = 1500;
const pollEveryMs: SpanMs = 250;
const responseTimeoutMs: SpanMs = 5000;
const requestLine = /^[A-Z]+ \S+ HTTP\/1\.1\r\n/;
const queueMaxBytes = 2 ** 20;

export class ServiceProxy {
  readonly #config: ServiceProxyConfig;
  readonly #servers: Server[] = [];
  #isClosed = false;
  #listener: Listener | null = null;
  #delayMs: SpanMs = 0;
  #sessions = 0;
  #fault: { readonly fails: boolean; readonly delayMs: SpanMs } = noGrayFault;
  readonly #open = new Set<SqlWaits>();
  readonly #transactions = new SqlTransactions();
  #endedWaits = 0;

  constructor(config: ServiceProxyConfig) {
    this.#config = config;
  }

  /** Stops accepting connections and polling. */
  close(): void {
    this.#isClosed = true;
    for (const server of this.#servers) server.close();
  }

  async listen(): Promise<void> {
    const { http, sql } = this.#config;
    const servers: readonly (readonly [Server, number])[] = [
      [createServer({ allowHalfOpen: true, noDelay: true }, (client) => this.#acceptHttp(client)), http],
      [createServer({ allowHalfOpen: true, noDelay: true }, (client) => this.#acceptSql(client)), sql.listen],
    ];
    for (const [server, port] of servers)
      await new Promise<void>((resolve, reject) => {
        server.once("error", reject).listen(port, "127.0.0.1", resolve);
      });
    this.#servers.push(
      ...servers.map(([server]) => server),
      await serveRelay(join(this.#config.folder, "outside.sock")),
    );
    void this.#watchListener();
  }

  get state(): ServiceProxyState {
    const waits = [...this.#open].reduce((sum, { count }) => sum + count, this.#endedWaits);
    return {
      service: this.#listener,
      sessions: this.#sessions,
      waits,
      transactions: this.#transactions.kinds,
    };
  }

  /** Polls for the service's listener, and finds it again if it changes. */
  async #watchListener(): Promise<void> {
    let since: number | null = null;
    while (!this.#isClosed) {
      if (this.#listener !== null && isListening(this.#listener)) since = null;
      else {
        this.#listener = null;
        const found = listenersOf(this.#config.mark);
        const wanted = found.find(({ port }) => port === this.#config.port);
        if (found.length > 0) since ??= performance.now();
        if (wanted) this.#listener = wanted;
        else if (since !== null && settleMs < performance.now() - since)
          this.#listener = await this.#firstThatSpeaksHttp(found);
      }
      await sleep(pollEveryMs);
    }
  }

  #acceptHttp(edge: Socket): void {
    edge.on("error", () => edge.destroy());
    edge.once("data", (first: Buffer) => {
      edge.pause();
      const path = /^GET (\/\S*) /.exec(first.toString("latin1"))?.[1] ?? "";
      const { ownPath } = this.#config;
      void (path.startsWith(ownPath)
        ? this.#handleControlRequest(edge, path.slice(ownPath.length))
        : this.#forwardToService(edge, first));
    });
  }

  async #forwardToService(edge: Socket, first: Buffer): Promise<void> {
    const service = this.#listener && (await this.#dial(this.#listener));
    // The request did not reach the service, so the edge may retry it.
    if (!service) return reply(edge, 503, "", "x-holdfast-retry: nothing-done\r\nretry-after: 1\r\n");
    joinSockets(edge, service);
    service.pipe(edge);
    edge.unshift(first);
    edge.pipe(this.#withFault(edge)).pipe(service);
  }

  /** Passes the bytes of requests on. During a gray fault it delays each request, or responds to it in place of the service. */
  #withFault(edge: Socket): Transform {
    return new Transform({
      transform: (chunk: Buffer, _encoding, pass) => {
        const { fails, delayMs } = this.#fault;
        const isHit = this.#fault !== noGrayFault && requestLine.test(chunk.toString("latin1", 0, 8192));
        if (!isHit) pass(null, chunk);
        else if (fails) reply(edge, 500, "");
        else setTimeout(pass, delayMs, null, chunk);
      },
    });
  }

  async #handleControlRequest(edge: Socket, path: string): Promise<void> {
    const delay = /^\/delay\/(\d+)$/.exec(path)?.[1];
    if (delay !== undefined) this.#delayMs = Number(delay);
    const fault = /^\/fault\/(.+)$/.exec(path)?.[1];
    if (fault !== undefined) this.#fault = isGrayFault(fault) ? grayFaults[fault] : noGrayFault;
    if (path !== "/health") return reply(edge, 200, JSON.stringify(this.state));
    const { healthPath } = this.#config;
    const listener = this.#listener;
    const isHealthy =
      listener !== null &&
      isListening(listener) &&
      (healthPath === null || (await this.#isHealthy(listener, healthPath)));
    reply(edge, isHealthy ? 200 : 503, "");
  }

  #dial(listener: Listener): Promise<Socket | null> {
    return dial(listener, listener.isInOtherNamespace ? join(this.#config.folder, "inside.sock") : null);
  }

  async #firstThatSpeaksHttp(found: readonly Listener[]): Promise<Listener | null> {
    for (const listener of found)
      if (!isDebugger(listener) && (await this.#statusAt(listener, "/")) !== null) return listener;
    return null;
  }

  async #isHealthy(listener: Listener, path: string): Promise<boolean> {
    const status = await this.#statusAt(listener, path);
    return status !== null && 200 <= status && status < 300;
  }

  /** Returns null on a timeout or a non-HTTP response. */
  async #statusAt(listener: Listener, path: string): Promise<number | null> {
    const socket = await this.#dial(listener);
    if (socket === null) return null;
    return new Promise((resolve) => {
      const end = (status: number | null) => {
        socket.destroy();
        resolve(status);
      };
      socket.setTimeout(responseTimeoutMs, () => end(null));
      socket.once("close", () => end(null));
      socket.once("data", (head: Buffer) => {
        const status = /^HTTP\/1\.\d (\d{3})/.exec(head.toString("latin1"))?.[1];
        end(status === undefined ? null : Number(status));
      });
      socket.write(`GET ${path} HTTP/1.1\r\nhost: localhost:${listener.port}\r\nconnection: close\r\n\r\n`);
    });
  }

  /** A SQL client of the service. */
  #acceptSql(client: Socket): void {
    this.#sessions++;
    const waits = new SqlWaits();
    this.#open.add(waits);
    const edge = connect({
      port: this.#config.sql.target,
      host: "127.0.0.1",
      noDelay: true,
      allowHalfOpen: true,
    });
    joinSockets(client, edge);
    client.once("data", (chunk: Buffer) => waits.onClientData(chunk));
    client.on("data", this.#transactions.session());
    edge.on("data", (chunk: Buffer) => waits.onServerData(chunk));
    edge.once("close", () => {
      this.#open.delete(waits);
      this.#endedWaits += waits.count;
    });
    this.#pipeWithDelay(client, edge);
    this.#pipeWithDelay(edge, client);
  }

  /** Delays each chunk by the current delay, preserving order. */
  #pipeWithDelay(from: Socket, to: Socket): void {
    let queuedBytes = 0;
    let lastAt = 0;
    const after = (callback: () => void) => {
      const now = performance.now();
      lastAt = Math.max(lastAt, now + this.#delayMs);
      if (this.#delayMs === 0 && queuedBytes === 0) callback();
      else setTimeout(callback, lastAt - now);
    };
    from.on("data", (chunk: Buffer) => {
      queuedBytes += chunk.length;
      if (queueMaxBytes < queuedBytes) from.pause();
      after(() => {
        queuedBytes -= chunk.length;
        const canWriteMore = to.destroyed || to.write(chunk);
        if (!canWriteMore) from.pause();
        if (canWriteMore && queuedBytes < queueMaxBytes) from.resume();
      });
    });
    to.on("drain", () => from.resume());
    from.on("end", () => after(() => to.end()));
  }
}

/** Ports of debuggers, which speak HTTP too. */
const isDebugger = ({ port }: Listener) => 9229 <= port && port <= 9240;

function reply(socket: Socket, status: number, body: string, extraHeaders = ""): void {
  const head = `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\n${extraHeaders}`;
  socket.end(
    `${head}content-type: application/json\r\ncontent-length: ${Buffer.byteLength(body)}\r\nconnection: close\r\n\r\n${body}`,
  );
}
