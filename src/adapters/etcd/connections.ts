/**
 * Connections to etcd's members, opened when they are first needed.
 *
 * ETCD-3. After a timeout, a connection is never reused, even if its endpoint recovers. Requests on it may
 *     still arrive, but no new one waits behind them. Each stream has its own connection, so that a slow call
 *     cannot close a watch, which may be the only way to learn the result of that call.
 * ETCD-5. There are no keepalive pings, because etcd closes a connection that pings more often than every 5
 *     s. Deadlines and the watch's heartbeat detect unresponsive members.
 */

import { type Client, createClient } from "@connectrpc/connect";
import { createGrpcTransport, Http2SessionManager } from "@connectrpc/connect-node";
import type { AccessSource, Tls } from "./access.ts";
import { EtcdFailure, nameDeniedMaintenance } from "./failure.ts";
import { Auth, KV, Maintenance, Watch } from "./generated/etcd_pb.js";

export interface Clients {
  readonly kv: Client<typeof KV>;
  readonly watch: Client<typeof Watch>;
  readonly auth: Client<typeof Auth>;
  readonly maintenance: Client<typeof Maintenance>;
}

export interface Connection extends Clients, Disposable {
  readonly session: Http2SessionManager;
}

/** The time limit for opening a connection. */
export interface ConnectDeadline {
  readonly ms: number;
  readonly signal: AbortSignal;
}

/** How long a dropped connection stays open for calls that still wait on it. */
const LINGER_MS = 1000;

export class Connections {
  readonly #access: AccessSource;
  readonly #shared = new Map<string, Connection>();
  readonly #lingering = new Map<NodeJS.Timeout, Connection>();

  /** `access`: read for each new connection, because certificates may change. */
  constructor(access: AccessSource) {
    this.#access = access;
  }

  /**
   * The connection that all calls share. Resolves when requests can be sent. Nothing was sent before, so a failure here is
   * certain.
   */
  async shared(url: string, deadline: ConnectDeadline): Promise<Connection> {
    let connection = this.#reusableConnection(url);
    if (!connection) {
      const { tls } = await this.#access();
      // Another call may have opened one in the meantime.
      connection = this.#reusableConnection(url) ?? connect(url, tls);
      this.#shared.set(url, connection);
    }
    await untilOpen(url, connection, deadline);
    return connection;
  }

  /** Discards a closed connection, which would otherwise reconnect by itself with its old certificate. */
  #reusableConnection(url: string): Connection | undefined {
    const connection = this.#shared.get(url);
    const state = connection?.session.state();
    if (state !== "closed" && state !== "error") return connection;
    this.drop(url);
    return undefined;
  }

  /** A separate connection for a stream (ETCD-3). */
  async own(url: string, deadline: ConnectDeadline): Promise<Connection> {
    const { tls } = await this.#access();
    const connection = connect(url, tls);
    try {
      await untilOpen(url, connection, deadline);
      return connection;
    } catch (error) {
      connection[Symbol.dispose]();
      throw error;
    }
  }

  /** The next call opens a new connection (ETCD-3). */
  drop(url: string): void {
    const connection = this.#shared.get(url);
    if (connection === undefined) return;
    this.#shared.delete(url);
    const timer = setTimeout(() => {
      this.#lingering.delete(timer);
      connection[Symbol.dispose]();
    }, LINGER_MS);
    this.#lingering.set(timer, connection);
  }

  close(): void {
    for (const timer of this.#lingering.keys()) clearTimeout(timer);
    for (const connection of [...this.#lingering.values(), ...this.#shared.values()])
      connection[Symbol.dispose]();
    this.#lingering.clear();
    this.#shared.clear();
  }
}

async function untilOpen(
  url: string,
  { session }: Connection,
  { ms, signal }: ConnectDeadline,
): Promise<void> {
  const initialState = session.state();
  if (initialState === "open" || initialState === "idle") return;
  const state = await orAborted(session.connect(), AbortSignal.any([signal, AbortSignal.timeout(ms)]));
  if (state === "error") throw session.error();
  if (state === "aborted")
    throw new EtcdFailure({
      code: "HOLDFAST_STORE_UNREACHABLE",
      retryable: true,
      problem: `${url} accepts no connections`,
      advice: "check that it runs and is reachable",
      certain: true,
      next: "elsewhere",
    });
}

/** HTTP/2's default of 64 KB would limit a connection to 0.9 MB/s at a round trip of 70 ms. */
const windowBytes = 8 * 1024 * 1024;

const ignore = () => undefined;

/**
 * After a GOAWAY, the library destroys an idle session with an error, which Node emits when the socket has closed. A call in
 * between makes the library remove its listener, and the error would then crash the process.
 */
class SessionManager extends Http2SessionManager {
  #session: object | null = null;

  override async request(...args: Parameters<Http2SessionManager["request"]>) {
    const stream = await super.request(...args);
    const { session } = stream;
    if (session && session !== this.#session) {
      this.#session = session.on("error", ignore);
      session.setLocalWindowSize(windowBytes);
    }
    return stream;
  }
}

function connect(url: string, { ca, certificate, key }: Tls = {}): Connection {
  // Aborting a session does not close a socket that is still connecting. If the host is down, that socket would
  // keep the process alive for two minutes.
  const dialAbort = new AbortController();
  const session = new SessionManager(
    url,
    {},
    {
      ...{ signal: dialAbort.signal },
      settings: { initialWindowSize: windowBytes },
      ...(ca === undefined ? {} : { ca }),
      ...(certificate === undefined ? {} : { cert: certificate }),
      ...(key === undefined ? {} : { key }),
    },
  );
  const transport = createGrpcTransport({ baseUrl: url, sessionManager: session });
  return {
    session,
    kv: createClient(KV, transport),
    watch: createClient(Watch, transport),
    auth: createClient(Auth, transport),
    maintenance: createClient(
      Maintenance,
      createGrpcTransport({ baseUrl: url, sessionManager: session, interceptors: [nameDeniedMaintenance] }),
    ),
    [Symbol.dispose]() {
      const isConnecting = session.state() === "connecting";
      session.abort();
      if (isConnecting) dialAbort.abort();
    },
  };
}

/** Removes its listener from the signal, which may live as long as the store: a lost store is tried some 50 times a second. */
export async function orAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T | "aborted"> {
  const { promise: aborted, resolve } = Promise.withResolvers<"aborted">();
  const onAbort = () => resolve("aborted");
  signal.addEventListener("abort", onAbort);
  if (signal.aborted) onAbort();
  try {
    return await Promise.race([work, aborted]);
  } finally {
    signal.removeEventListener("abort", onAbort);
  }
}
