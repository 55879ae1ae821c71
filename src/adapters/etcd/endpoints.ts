/**
 * Treats etcd's endpoints as one. It uses the nearest, changes to another when that falls silent, and returns
 * when it responds again. ETCD-3 and ETCD-5: `connections.ts`.
 *
 * ETCD-1. Every attempt has its own deadline, because etcd clients wait for ever for a member that is stopped
 *     or cut off. The round trip to the endpoint is added to it.
 * ETCD-2. An attempt that may have taken effect is retried only if that does no harm (reads).
 * ETCD-4. Silent endpoints come last, because each try of a stopped one costs an attempt. Checks in the
 *     background find out when they respond again.
 * ETCD-6. After a single slow response, the preferred endpoint is used again as soon as it responds: if it is
 *     far from the others, each write through another member takes longer. If it soon falls silent again, the
 *     return waits for the next round.
 */
import { setTimeout as pause } from "node:timers/promises";
import type { CallOptions } from "@connectrpc/connect";
import type { Access, AccessSource } from "./access.ts";
import { type Clients, type Connection, Connections, orAborted } from "./connections.ts";
import { EndpointSelector } from "./endpoint-selector.ts";
import { EtcdFailure, type Failure, isEtcdResponse, toFailure } from "./failure.ts";
import type { ResponseHeader } from "./generated/etcd_pb.js";
import { logIn } from "./login.ts";

export interface EndpointsOptions {
  /** Such as `https://10.0.0.1:2379`; at least one. */
  readonly endpoints: readonly string[];
  /** Read for each new connection and each login. If omitted, neither certificates nor a user are used. */
  readonly access?: AccessSource;
  /** Deadline of one attempt; the round trip to the endpoint is added. */
  readonly callTimeoutMs: number;
  /** Called for the first response of a cluster. If it rejects, the response is discarded. */
  readonly checkCluster?: (clients: Clients, options: CallOptions) => Promise<void>;
}

export interface StreamEndpoint extends Disposable {
  readonly url: string;
  readonly clients: Clients;
  readonly headers: Record<string, string>;
}

type Outcome<T> =
  | { readonly kind: "answered"; readonly value: T }
  | { readonly kind: "failed"; readonly failure: Failure; readonly error: unknown };

/**
 * Pause after a round in which every endpoint failed at once: short enough for an election, and long enough for a dead store.
 */
const ROUND_PAUSE_MS = 50;
const MEASURES = 2;
/** An endpoint without a response by then counts as the farthest, until it responds. */
const MEASURE_WITHIN_MS = 600;
/**
 * How many times the measurement is repeated, a second apart. After that, endpoints that have never responded
 * are tried at the interval below.
 */
const MEASURE_SOON = 10;
/** How often a preferred endpoint is tried again after it fell silent. */
const RETURN_MS = 10_000;
/** A member on another continent responds by then. */
const ROLL_WITHIN_MS = 3000;
/**
 * Consecutive missed checks after which a member counts as absent. A restart takes less than half a minute.
 */
const ABSENT_AFTER = 3;
/** How often a silent endpoint is asked whether it is back. */
const ASK_SILENT_MS = 1000;
/** The least time for a login: a quorum read, a password check (bcrypt, 60 ms and more) and a commit. */
const LOGIN_MS = 1000;

export class Endpoints {
  readonly #options: EndpointsOptions;
  readonly #access: AccessSource;
  readonly #connections: Connections;
  readonly #choice: EndpointSelector;
  readonly #closing = new AbortController();
  readonly #missed = new Map<string, number>();
  readonly #clusterIds = new Map<string, bigint | undefined>();
  /** The cluster of the last accepted response. */
  #clusterId: bigint | undefined;
  #returning: NodeJS.Timeout | undefined;
  #asking: NodeJS.Timeout | undefined;
  /** Empty if authentication is off in etcd, and null before login. */
  #token: string | null = null;

  constructor(options: EndpointsOptions) {
    this.#options = options;
    this.#access = options.access ?? (() => Promise.resolve({}));
    this.#connections = new Connections(this.#access);
    this.#choice = new EndpointSelector(options.endpoints);
  }

  /** Begins with the nearest endpoint, since each call to a distant one, and each event from it, takes longer. */
  async arrange(): Promise<void> {
    await this.#measure(this.#options.endpoints);
    const [nearest] = this.#choice.better;
    if (nearest !== undefined) this.#choice.use(nearest);
    if (this.#options.endpoints.length === 1 || this.closing.aborted) return;
    this.#returning = setInterval(() => void Promise.all([this.#goBack(), this.callTheRoll()]), RETURN_MS);
    this.#returning.unref();
    void this.#measureSoon();
  }

  /** Asks the endpoints that are not in use, since no call would show that one of them is gone. */
  async callTheRoll(): Promise<void> {
    const ask = async (url: string) => {
      const isThere = url === this.#choice.url || (await this.#isPresent(url));
      this.#missed.set(url, isThere ? 0 : (this.#missed.get(url) ?? 0) + 1);
      if (this.#missed.get(url) === ABSENT_AFTER) void this.#awaitReturn(url);
    };
    await Promise.all(this.#options.endpoints.map(ask));
  }

  /**
   * Polls an absent member, because an operator who has started it checks the status before the next regular
   * check.
   */
  async #awaitReturn(url: string): Promise<void> {
    while (this.absent.includes(url) && !this.closing.aborted) {
      await pause(ASK_SILENT_MS, undefined, { signal: this.closing, ref: false }).catch(() => {});
      if (await this.#isPresent(url)) this.#missed.set(url, 0);
    }
  }

  /** A member of another cluster is no member of this store. */
  async #isPresent(url: string): Promise<boolean> {
    if ((await this.#roundTripMs(url, ROLL_WITHIN_MS)) === null) return false;
    return (
      this.#clusterId === undefined || (this.#clusterIds.get(url) ?? this.#clusterId) === this.#clusterId
    );
  }

  get absent(): readonly string[] {
    return this.#options.endpoints.filter((url) => ABSENT_AFTER <= (this.#missed.get(url) ?? 0));
  }

  /** Members that start together with the agent respond a little later, or much later on a busy machine. */
  async #measureSoon(): Promise<void> {
    for (let tries = 0; tries < MEASURE_SOON; tries += 1) {
      await pause(ASK_SILENT_MS, undefined, { signal: this.closing, ref: false }).catch(() => {});
      if (this.closing.aborted) return;
      const known = this.#choice.better.join();
      await this.#measure(this.#options.endpoints);
      if (this.#choice.better.join() !== known) await this.#goBack();
    }
  }

  async #measure(urls: readonly string[]): Promise<void> {
    const roundTrips = urls.map(async (url) => [url, await this.#roundTripMs(url)] as const);
    this.#choice.measured(new Map(await Promise.all(roundTrips)));
  }

  async #roundTripMs(url: string, withinMs = MEASURE_WITHIN_MS): Promise<number | null> {
    const signal = AbortSignal.any([this.closing, AbortSignal.timeout(withinMs)]);
    let bestMs = Number.POSITIVE_INFINITY;
    try {
      const { maintenance } = await this.#connect(url, signal);
      for (let n = 0; n < MEASURES; n++) {
        const begunAt = performance.now();
        // With authentication on, some versions refuse this request, with or without a login. The refusal
        // takes as long as a response.
        const status = await maintenance.status({}, { signal }).catch(unlessAnswer);
        this.#clusterIds.set(url, status?.header?.clusterId);
        bestMs = Math.min(bestMs, performance.now() - begunAt);
      }
      return bestMs;
    } catch {
      this.#connections.drop(url);
      return null;
    }
  }

  /**
   * Returns to a preferred endpoint once it responds as a member of a quorum. Streams from another endpoint
   * check `isBetter`.
   */
  async #goBack(): Promise<void> {
    await this.#measure(this.#choice.unmeasured);
    const before = this.#choice.url;
    for (const url of this.#choice.better) {
      if (!(await this.#isServing(url))) continue;
      if (this.#choice.url === before) this.#choice.use(url);
      return;
    }
  }

  /** Makes a linearizable read, which needs a leader and a quorum, and only the rights that an agent has. */
  async #isServing(url: string): Promise<boolean> {
    try {
      const connection = await this.#connect(url, this.closing);
      const headers = await this.#headers(url, connection, this.closing);
      const timeoutMs = this.#options.callTimeoutMs + this.#choice.wayMs(url);
      const options = { headers, timeoutMs, signal: this.closing };
      await this.#checkCluster(
        await connection.kv.range({ key: anyKey }, options).catch(unlessAnswer),
        connection,
        options,
      );
      this.#choice.answered(url);
      return true;
    } catch {
      this.#connections.drop(url);
      return false;
    }
  }

  /** ETCD-4. */
  #askTheSilent(): void {
    const { silent } = this.#choice;
    for (const url of silent) if (url !== this.#choice.url) void this.#askAgain(url);
    if (silent.length > 0) return;
    clearInterval(this.#asking);
    this.#asking = undefined;
  }

  /** ETCD-6. */
  async #askAgain(url: string): Promise<void> {
    if ((await this.#isServing(url)) && this.#choice.isForgiven(url)) this.#choice.use(url);
  }

  /** Aborts when the store is closed. */
  get closing(): AbortSignal {
    return this.#closing.signal;
  }

  get names(): string {
    return this.#options.endpoints.join(", ");
  }

  /** Rejects with `EtcdFailure`. `repeatable`: repeating the call does no harm (ETCD-2). */
  async call<T>(
    attempt: (clients: Clients, options: CallOptions) => Promise<T>,
    { signal, repeatable }: { readonly signal: AbortSignal; readonly repeatable: boolean },
  ): Promise<T> {
    const over = AbortSignal.any([signal, this.closing]);
    let last: Failure | null = null;
    for (let tries = 1; !over.aborted; tries += 1) {
      const running = this.#attempt(attempt, over);
      const outcome = await orAborted(running.outcome, over);
      // `certain` concerns writes. The failure of a read is always certain.
      if (outcome === "aborted") throw new EtcdFailure(timedOut(last, !running.isSent() || repeatable));
      if (outcome.kind === "answered") return outcome.value;
      const { failure, error } = outcome;
      if (failure.next === "give-up" || (!failure.certain && !repeatable))
        throw new EtcdFailure(failure, error);
      last = failure;
      if (tries % this.#options.endpoints.length === 0)
        await pause(ROUND_PAUSE_MS, undefined, { signal: over }).catch(() => {});
    }
    throw new EtcdFailure(timedOut(last, true));
  }

  /** Makes a single attempt. Resolves with null if it fails. */
  async tryOnce<T>(attempt: (clients: Clients, options: CallOptions) => Promise<T>): Promise<T | null> {
    const outcome = await this.#attempt(attempt, this.closing).outcome;
    return outcome.kind === "answered" ? outcome.value : null;
  }

  async #checkCluster(response: unknown, clients: Clients, options: CallOptions): Promise<void> {
    const { header } = (response ?? {}) as { readonly header?: ResponseHeader };
    if (!header || header.clusterId === this.#clusterId) return;
    await this.#options.checkCluster?.(clients, options).catch((error: unknown) => {
      // The call itself may have taken effect, however its check failed.
      throw new EtcdFailure({ ...toFailure(error), certain: false }, error);
    });
    this.#clusterId = header.clusterId;
  }

  /**
   * Makes one attempt at one endpoint. It runs to its own deadline even if the caller has given up. Otherwise, callers with
   * shorter deadlines would never detect a silent endpoint (ETCD-1). A request that was not sent before the caller gave up is
   * never sent.
   */
  #attempt<T>(
    attempt: (clients: Clients, options: CallOptions) => Promise<T>,
    over: AbortSignal,
  ): { readonly outcome: Promise<Outcome<T>>; readonly isSent: () => boolean } {
    const { url } = this.#choice;
    // A separate signal, so that the call's listeners are released with it: `closing` lives as long as the store.
    const life = AbortSignal.any([this.closing]);
    let sent = false;
    const run = async (): Promise<Outcome<T>> => {
      try {
        const connection = await this.#connect(url, life);
        const headers = await this.#headers(url, connection, life);
        if (over.aborted) return { kind: "failed", failure: timedOut(null, true), error: null };
        sent = true;
        const timeoutMs = this.#options.callTimeoutMs + this.#choice.wayMs(url);
        const options = { headers, timeoutMs, signal: life };
        const value = await attempt(connection, options);
        await this.#checkCluster(value, connection, options);
        this.#choice.answered(url);
        return { kind: "answered", value };
      } catch (error) {
        const failure = await this.#explained(toFailure(error, url));
        if (failure.next === "authenticate") this.#token = null;
        else if (failure.next === "elsewhere") this.leave(url);
        return { kind: "failed", failure: { ...failure, certain: !sent || failure.certain }, error };
      }
    };
    return { outcome: run(), isSent: () => sent };
  }

  /** The endpoint in use, with a separate connection for a stream (ETCD-3). Call `leave(url)` if the stream fails. */
  async forStream(signal: AbortSignal): Promise<StreamEndpoint> {
    const { url } = this.#choice;
    const over = AbortSignal.any([signal, this.closing]);
    let clients: Connection | undefined;
    try {
      clients = await this.#connections.own(url, this.#within(url, over));
      const headers = await this.#headers(url, clients, over);
      return { url, clients, headers, [Symbol.dispose]: clients[Symbol.dispose] };
    } catch (error) {
      clients?.[Symbol.dispose]();
      this.leave(url);
      throw error;
    }
  }

  /** The next call uses another endpoint, and never this connection (ETCD-3). */
  leave(url: string): void {
    this.#connections.drop(url);
    this.#choice.leave(url, performance.now());
    if (!this.closing.aborted)
      this.#asking ??= setInterval(() => this.#askTheSilent(), ASK_SILENT_MS).unref();
  }

  close(): void {
    this.#closing.abort();
    clearInterval(this.#returning);
    clearInterval(this.#asking);
    this.#connections.close();
  }

  /** When `url` fell silent, by the clock of this process, or undefined if it has responded since. */
  silentSince(url: string): number | undefined {
    return this.#choice.silentSince(url);
  }

  /** Whether the endpoint in use is preferred to `url`, and is not silent. */
  isBetter(url: string): boolean {
    return this.#choice.isBetterThan(url);
  }

  #connect(url: string, signal: AbortSignal): Promise<Connection> {
    return this.#connections.shared(url, this.#within(url, signal));
  }

  /** Half of an attempt's deadline, so that a lost packet costs less than a request without a response. */
  #within(url: string, signal: AbortSignal) {
    return { ms: Math.ceil(this.#options.callTimeoutMs / 2) + this.#choice.wayMs(url), signal };
  }

  /** `hasleader`: a member without a leader refuses at once, instead of letting the call wait. */
  async #headers(url: string, clients: Clients, signal: AbortSignal): Promise<Record<string, string>> {
    if (this.#token === null) {
      const { credentials = [] } = await this.#access();
      const timeoutMs = Math.max(this.#options.callTimeoutMs, LOGIN_MS) + this.#choice.wayMs(url);
      this.#token = await logIn(clients.auth, credentials, { signal, timeoutMs });
    }
    return this.#token === "" ? { hasleader: "true" } : { hasleader: "true", token: this.#token };
  }

  /** Adds what is wrong with the local files, if that may be the reason. */
  async #explained(failure: Failure): Promise<Failure> {
    if (failure.code !== "HOLDFAST_STORE_DENIED") return failure;
    const { problem, credentials }: Access = await this.#access().catch(() => ({}));
    const next = failure.next === "authenticate" && credentials === undefined ? "give-up" : failure.next;
    return { ...failure, next, ...(problem && { advice: `${failure.advice}: ${problem}` }) };
  }
}

/** A key without a record: only the response matters. */
const anyKey = new TextEncoder().encode("holdfast/");

/** A member that refuses a request for lack of rights has responded. */
function unlessAnswer(error: unknown): undefined {
  if (!isEtcdResponse(error)) throw error;
}

function timedOut(last: Failure | null, certain: boolean): Failure {
  // If etcd refused the access until the deadline, that reason is more useful than the timeout.
  if (last?.code === "HOLDFAST_STORE_DENIED") return { ...last, certain };
  return {
    code: "HOLDFAST_STORE_TIMEOUT",
    retryable: true,
    problem:
      last === null ? "no answer before the deadline" : `no answer before the deadline (${last.problem})`,
    advice: last?.advice ?? "check that a majority of its members runs and is reachable",
    certain,
    next: "give-up",
  };
}
