/**
 * The SQL listeners of one edge process. A configuration change opens and closes listeners without disturbing the others.
 *
 * - SQLPORT-2. A closed listener accepts no new clients. Its open sessions continue, and still follow the primary.
 */
import type { StoreName } from "../../../core/model/id.ts";
import type { RoutingTable } from "../../../core/model/routing.ts";
import type { SessionMoveSettings } from "../../../core/model/session.ts";
import type { Address, SqlListenerAddress } from "../../../core/model/topology.ts";
import type { Metrics } from "../../telemetry/metrics.ts";
import type { Replica } from "./read-routing.ts";
import type { CancelTarget, ExpectedPrimary } from "./session-listener.ts";
import { TcpProxy, type TcpProxyConfig } from "./tcp-proxy.ts";

export interface SqlAddresses {
  /** The addresses for clients that write. */
  readonly tcp: Readonly<Record<StoreName, SqlListenerAddress>>;
  /** The addresses for read-only clients. `copies` lists the members that may serve them, nearest first. */
  readonly tcpReads: Readonly<
    Record<StoreName, { readonly listen: Address; readonly copies: readonly Replica[] }>
  >;
}

type ListenerConfig = Pick<TcpProxyConfig, "store" | "listen" | "copies" | "or">;

export class SqlListeners {
  readonly #common: Omit<TcpProxyConfig, keyof ListenerConfig>;
  readonly #metrics: Metrics;
  readonly #onSessionLost: (store: StoreName) => void;
  readonly #open = new Map<string, TcpProxy>();
  /** SQLPORT-2. Closed listeners that still have sessions. */
  readonly #draining = new Set<TcpProxy>();
  readonly #roleKeys = new Map<StoreName, SessionMoveSettings>();
  #table: RoutingTable | null = null;
  #isListening = false;
  /** Why the last change could not open all listeners, or an empty string if it succeeded. */
  listenError = "";

  constructor(
    addresses: SqlAddresses,
    common: Omit<TcpProxyConfig, keyof ListenerConfig>,
    metrics: Metrics,
    onSessionLost: (store: StoreName) => void,
  ) {
    this.#common = common;
    this.#metrics = metrics;
    this.#onSessionLost = onSessionLost;
    for (const [key, desired] of configsOf(addresses)) this.#open.set(key, this.#createListener(desired));
  }

  /** Opens the listeners one after the other, because processes that share ports identify them by their order. */
  async listen(): Promise<Record<"tcp" | "tcpReads", Record<StoreName, Address>>> {
    this.#isListening = true;
    const tcp: Record<StoreName, Address> = {};
    const tcpReads: Record<StoreName, Address> = {};
    for (const listener of this.#open.values())
      (listener.replicaRouter === null ? tcp : tcpReads)[listener.config.store] = await listener.listen();
    return { tcp, tcpReads };
  }

  /** Opens and closes listeners to match `addresses`. Failures are recorded in `listenError`. Before `listen`, it binds nothing. */
  async change(addresses: SqlAddresses): Promise<void> {
    const wanted = configsOf(addresses);
    // Close first, because a new listener may need the port.
    for (const [key, { config }] of this.#open) {
      const desired = wanted.get(key);
      const isPortNeeded = [...wanted.values()].some(({ listen }) => overlaps(listen, config.listen));
      if (!desired || (isPortNeeded && !isSame(desired.listen, config.listen))) this.#drain(key);
    }
    const errors: string[] = [];
    for (const [key, desired] of wanted) {
      const before = this.#open.get(key);
      if (before && isSame(before.config.listen, desired.listen)) {
        if (desired.copies) before.replaceReplicas(desired.copies, this.#table);
        before.fallbackStores = desired.or ?? [];
        continue;
      }
      const listener = this.#createListener(desired);
      try {
        if (this.#isListening) await listener.listen();
      } catch (error) {
        errors.push((error as Error).message);
        await listener.close();
        continue;
      }
      this.#drain(key);
      this.#open.set(key, listener);
    }
    this.listenError = errors.join("; ");
  }

  follow(table: RoutingTable): void {
    this.#table = table;
    for (const listener of this.#all) listener.follow(table);
  }

  /** Call this when a primary has been found down, or has recovered. */
  reviewFallbacks(): void {
    for (const listener of this.#all)
      if (this.#table && 0 < listener.fallbackStores.length) listener.follow(this.#table);
  }

  expectPrimary(store: StoreName, expected: ExpectedPrimary | null): void {
    for (const listener of this.#all)
      if (listener.config.store === store && listener.replicaRouter === null)
        listener.expectPrimary(expected);
  }

  /** Begins or ends read-only service from a local standby. */
  serveReadOnly(store: StoreName, local: Pick<Replica, "member" | "gate"> | null): void {
    const { region } = this.#common;
    const standby: Replica | null = local && {
      member: local.member,
      gate: local.gate,
      region,
      isFallback: true,
    };
    for (const listener of this.#all) if (listener.config.store === store) listener.serveReadOnly(standby);
  }

  setRoleKeys(store: StoreName, roleKeys: SessionMoveSettings): void {
    this.#roleKeys.set(store, roleKeys);
    for (const listener of this.#all) if (listener.config.store === store) listener.setRoleKeys(roleKeys);
  }

  /** Notifies the session that a cancel request names. Returns null if that session is not in this process. */
  cancel(request: Buffer): CancelTarget | null {
    for (const listener of this.#all) {
      const session = listener.sessionToCancel(request);
      if (session !== null) return session.cancel();
    }
    return null;
  }

  /** The status of the read-write listeners. */
  get stores() {
    return [...this.#open.values()]
      .filter(({ replicaRouter }) => replicaRouter === null)
      .map(({ config: { store }, route }) => ({
        name: store,
        sessions: this.#sessionsOf(store, false),
        epoch: route?.epoch ?? 0,
        writer: route?.writer?.member ?? null,
      }));
  }

  async close(): Promise<void> {
    await Promise.all(this.#all.map((listener) => listener.close()));
  }

  get #all(): readonly TcpProxy[] {
    for (const listener of this.#draining)
      if (listener.sessions === 0) {
        this.#draining.delete(listener);
        void listener.close();
      }
    return [...this.#open.values(), ...this.#draining];
  }

  #createListener(desired: ListenerConfig): TcpProxy {
    const { store, copies: replicas } = desired;
    const listener = new TcpProxy({ ...desired, ...this.#common }, this.#metrics, () =>
      this.#onSessionLost(store),
    );
    const roleKeys = this.#roleKeys.get(store);
    if (roleKeys) listener.setRoleKeys(roleKeys);
    if (this.#table) listener.follow(this.#table);
    const name = replicas ? "holdfast_edge_tcp_readers" : "holdfast_edge_tcp_sessions";
    this.#metrics.gauge(name, { store }, () => this.#sessionsOf(store, replicas !== undefined));
    this.#metrics.gauge("holdfast_edge_sql_logins_overdue", { store }, () =>
      this.#all.reduce((sum, { config, logins }) => sum + (config.store === store ? logins.overdue : 0), 0),
    );
    return listener;
  }

  #drain(key: string): void {
    const listener = this.#open.get(key);
    if (!listener) return;
    listener.stopAccepting();
    this.#open.delete(key);
    this.#draining.add(listener);
  }

  #sessionsOf(store: StoreName, isReadOnly: boolean): number {
    return this.#all
      .filter(
        ({ config, replicaRouter }) => config.store === store && (replicaRouter !== null) === isReadOnly,
      )
      .reduce((sum, { sessions }) => sum + sessions, 0);
  }
}

/** The listeners to open, keyed by kind and data store. */
function configsOf({ tcp, tcpReads }: SqlAddresses): ReadonlyMap<string, ListenerConfig> {
  return new Map<string, ListenerConfig>([
    ...Object.entries(tcp).map(
      ([store, { or = [], ...listen }]) => [`tcp ${store}`, { store, listen, or }] as const,
    ),
    ...Object.entries(tcpReads).map(([store, reads]) => [`tcpReads ${store}`, { store, ...reads }] as const),
  ]);
}

export function isSame(a: Address, b: Address): boolean {
  return a.host === b.host && a.port === b.port;
}

/** Whether the two addresses cannot be bound at the same time. */
export function overlaps(a: Address, b: Address): boolean {
  const isWildcard = ({ host }: Address) => host === "0.0.0.0" || host === "::";
  return a.port === b.port && (a.host === b.host || isWildcard(a) || isWildcard(b));
}
