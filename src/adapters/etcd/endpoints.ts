/**
 * Sends calls to the nearest etcd endpoint, fails over to another when it stops responding, and fails back
 * when it recovers. ETCD-3 and ETCD-5 are defined in `connections.ts`.
 *
 * ETCD-1. Every attempt has its own deadline, because etcd clients wait indefinitely for a member that is
 *     stopped or partitioned. The round trip to the endpoint is added to it.
 * ETCD-2. An attempt that may have taken effect is retried only if it is idempotent (reads).
 * ETCD-4. Unresponsive endpoints are tried last, because each try costs an attempt. Background probes detect
 *     when they recover.
 * ETCD-6. After a single timeout, the preferred endpoint is used again as soon as it responds: if it is far
 *     from the others, each write through another member takes longer. If it soon fails again, failback waits
 *     for the next periodic check (`FAILBACK_INTERVAL_MS`).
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
  /** Those of the `endpoints` that never count as absent. */
  readonly spares?: readonly string[];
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
 * The delay after each round of failed attempts. It is short enough to resume promptly after a leader
 * election, and long enough to avoid a busy loop while etcd is down.
 */
const ROUND_PAUSE_MS = 50;
const ROUND_TRIP_SAMPLES = 2;
/** An endpoint that exceeds this timeout ranks as the farthest until a measurement succeeds. */
const ROUND_TRIP_TIMEOUT_MS = 600;
/**
 * How many times round trips are remeasured after startup, a second apart. After that, endpoints that have
 * never responded are measured every `FAILBACK_INTERVAL_MS`.
 */
const STARTUP_MEASUREMENT_ROUNDS = 10;
/** The interval between attempts to fail back to a preferred endpoint, and between member checks. */
const FAILBACK_INTERVAL_MS = 10_000;
/** Long enough for a member on another continent to respond. */
const MEMBER_CHECK_TIMEOUT_MS = 3000;
/**
 * Consecutive missed checks after which a member counts as absent. A restart takes less than half a minute.
 */
const ABSENT_AFTER = 3;
/** The interval between probes of an unresponsive endpoint. */
const PROBE_INTERVAL_MS = 1000;
/** A login needs a quorum read, a password check (bcrypt, 60 ms and more) and a commit. */
const LOGIN_TIMEOUT_MIN_MS = 1000;

interface CallRules {
  readonly signal: AbortSignal;
  /** Whether the call is idempotent (ETCD-2). */
  readonly repeatable: boolean;
  /** Added to each attempt's deadline, for a large response. */
  readonly extraTimeoutMs?: number;
}

export class Endpoints {
  readonly #options: EndpointsOptions;
  readonly #access: AccessSource;
  readonly #connections: Connections;
  readonly #selector: EndpointSelector;
  readonly #closing = new AbortController();
  readonly #missedChecks = new Map<string, number>();
  readonly #clusterIds = new Map<string, bigint | undefined>();
  /** The cluster of the last accepted response. */
  #clusterId: bigint | undefined;
  #failbackTimer: NodeJS.Timeout | undefined;
  #probeTimer: NodeJS.Timeout | undefined;
  /** Empty if authentication is off in etcd, and null before login. */
  #token: string | null = null;

  constructor(options: EndpointsOptions) {
    this.#options = options;
    this.#access = options.access ?? (() => Promise.resolve({}));
    this.#connections = new Connections(this.#access);
    this.#selector = new EndpointSelector(options.endpoints);
  }

  /**
   * Selects the nearest endpoint, to minimize the latency of calls and events, and starts the background
   * checks.
   */
  async startEndpointSelection(): Promise<void> {
    await this.#measure(this.#options.endpoints);
    const [nearest] = this.#selector.preferredUrls;
    if (nearest !== undefined) this.#selector.use(nearest);
    if (this.#options.endpoints.length === 1 || this.closing.aborted) return;
    this.#failbackTimer = setInterval(
      () => void Promise.all([this.#failBack(), this.checkMembers()]),
      FAILBACK_INTERVAL_MS,
    );
    this.#failbackTimer.unref();
    void this.#remeasureAfterStartup();
  }

  /** Probes the endpoints that are not in use, since regular calls would not detect their failure. */
  async checkMembers(): Promise<void> {
    const check = async (url: string) => {
      const isPresent = url === this.#selector.url || (await this.#isPresent(url));
      this.#missedChecks.set(url, isPresent ? 0 : (this.#missedChecks.get(url) ?? 0) + 1);
      if (this.#missedChecks.get(url) === ABSENT_AFTER) void this.#pollUntilPresent(url);
    };
    const { endpoints, spares = [] } = this.#options;
    await Promise.all(endpoints.filter((url) => !spares.includes(url)).map(check));
  }

  /**
   * Polls an absent member, because an operator who has started it checks the status before the next regular
   * check.
   */
  async #pollUntilPresent(url: string): Promise<void> {
    while (this.absent.includes(url) && !this.closing.aborted) {
      await pause(PROBE_INTERVAL_MS, undefined, { signal: this.closing, ref: false }).catch(() => {});
      if (await this.#isPresent(url)) this.#missedChecks.set(url, 0);
    }
  }

  /** Whether the endpoint responds, and is not known to belong to another cluster. */
  async #isPresent(url: string): Promise<boolean> {
    const roundTripMs = await this.#measureRoundTripMs(url, MEMBER_CHECK_TIMEOUT_MS);
    if (roundTripMs === null) return false;
    this.#selector.measured(new Map([[url, roundTripMs]]));
    return (
      this.#clusterId === undefined || (this.#clusterIds.get(url) ?? this.#clusterId) === this.#clusterId
    );
  }

  get absent(): readonly string[] {
    return this.#options.endpoints.filter((url) => ABSENT_AFTER <= (this.#missedChecks.get(url) ?? 0));
  }

  /** Members that start together with the agent respond a little later, or much later on a busy machine. */
  async #remeasureAfterStartup(): Promise<void> {
    for (let tries = 0; tries < STARTUP_MEASUREMENT_ROUNDS; tries += 1) {
      await pause(PROBE_INTERVAL_MS, undefined, { signal: this.closing, ref: false }).catch(() => {});
      if (this.closing.aborted) return;
      const previousOrder = this.#selector.preferredUrls.join();
      await this.#measure(this.#options.endpoints);
      if (this.#selector.preferredUrls.join() !== previousOrder) await this.#failBack();
    }
  }

  async #measure(urls: readonly string[]): Promise<void> {
    const roundTrips = urls.map(async (url) => [url, await this.#measureRoundTripMs(url)] as const);
    this.#selector.measured(new Map(await Promise.all(roundTrips)));
  }

  async #measureRoundTripMs(url: string, timeoutMs = ROUND_TRIP_TIMEOUT_MS): Promise<number | null> {
    const signal = AbortSignal.any([this.closing, AbortSignal.timeout(timeoutMs)]);
    let bestMs = Number.POSITIVE_INFINITY;
    try {
      const { maintenance } = await this.#connect(url, signal);
      for (let n = 0; n < ROUND_TRIP_SAMPLES; n++) {
        const startedAt = performance.now();
        // With authentication on, some versions refuse this request, with or without a login. The refusal
        // takes as long as a response.
        const status = await maintenance.status({}, { signal }).catch(rethrowUnlessEtcdResponse);
        this.#clusterIds.set(url, status?.header?.clusterId);
        bestMs = Math.min(bestMs, performance.now() - startedAt);
      }
      return bestMs;
    } catch {
      // Calls in flight at the endpoint in use have their own deadlines.
      if (url !== this.#selector.url) this.#connections.drop(url);
      return null;
    }
  }

  /**
   * Switches to a preferred endpoint once it responds as part of a quorum. Open streams follow by checking
   * `isBetter`.
   */
  async #failBack(): Promise<void> {
    const previousUrl = this.#selector.url;
    // `checkMembers` measures the others.
    await this.#measure([...new Set([previousUrl, ...this.#selector.unmeasured])]);
    for (const url of this.#selector.preferredUrls) {
      if (!(await this.#isServing(url))) continue;
      if (this.#selector.url === previousUrl) this.#selector.use(url);
      return;
    }
  }

  /** Makes a linearizable read, which needs a leader and a quorum, and only the rights that an agent has. */
  async #isServing(url: string): Promise<boolean> {
    try {
      const connection = await this.#connect(url, this.closing);
      const headers = await this.#headers(url, connection, this.closing);
      const timeoutMs = this.#options.callTimeoutMs + this.#selector.roundTripMs(url);
      const options = { headers, timeoutMs, signal: this.closing };
      await this.#checkCluster(
        await connection.kv.range({ key: probeKey }, options).catch(rethrowUnlessEtcdResponse),
        connection,
        options,
      );
      this.#selector.answered(url);
      return true;
    } catch {
      this.#connections.drop(url);
      return false;
    }
  }

  /** ETCD-4. */
  #probeUnresponsive(): void {
    const { silent } = this.#selector;
    for (const url of silent) if (url !== this.#selector.url) void this.#probeAndFailBack(url);
    if (silent.length > 0) return;
    clearInterval(this.#probeTimer);
    this.#probeTimer = undefined;
  }

  /** ETCD-6. */
  async #probeAndFailBack(url: string): Promise<void> {
    if ((await this.#isServing(url)) && this.#selector.canFailBackTo(url)) this.#selector.use(url);
  }

  /** Aborts when the store is closed. */
  get closing(): AbortSignal {
    return this.#closing.signal;
  }

  get names(): string {
    return this.#options.endpoints.join(", ");
  }

  /** Rejects with `EtcdFailure`. */
  async call<T>(
    attempt: (clients: Clients, options: CallOptions) => Promise<T>,
    { signal, repeatable, extraTimeoutMs = 0 }: CallRules,
  ): Promise<T> {
    const callSignal = AbortSignal.any([signal, this.closing]);
    let lastFailure: Failure | null = null;
    for (let tries = 1; !callSignal.aborted; tries += 1) {
      const running = this.#attempt(attempt, callSignal, extraTimeoutMs);
      const outcome = await orAborted(running.outcome, callSignal);
      // `certain` concerns writes. The failure of a read is always certain.
      if (outcome === "aborted")
        throw new EtcdFailure(timedOut(lastFailure, !running.isSent() || repeatable));
      if (outcome.kind === "answered") return outcome.value;
      const { failure, error } = outcome;
      if (failure.next === "give-up" || (!failure.certain && !repeatable))
        throw new EtcdFailure(failure, error);
      lastFailure = failure;
      if (tries % this.#options.endpoints.length === 0)
        await pause(ROUND_PAUSE_MS, undefined, { signal: callSignal }).catch(() => {});
    }
    throw new EtcdFailure(timedOut(lastFailure, true));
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
      // The call itself may have taken effect, regardless of why the check failed.
      throw new EtcdFailure({ ...toFailure(error), certain: false }, error);
    });
    this.#clusterId = header.clusterId;
  }

  /**
   * Makes one attempt at one endpoint. It runs to its own deadline even if the caller has given up. Otherwise, callers with
   * shorter deadlines would never detect an unresponsive endpoint (ETCD-1). A request that was not sent before the caller gave up is
   * never sent.
   */
  #attempt<T>(
    attempt: (clients: Clients, options: CallOptions) => Promise<T>,
    callSignal: AbortSignal,
    extraTimeoutMs = 0,
  ): { readonly outcome: Promise<Outcome<T>>; readonly isSent: () => boolean } {
    const { url } = this.#selector;
    // A separate signal, so that the call's listeners are released with it: `closing` lives as long as the store.
    const attemptSignal = AbortSignal.any([this.closing]);
    let sent = false;
    const run = async (): Promise<Outcome<T>> => {
      try {
        const connection = await this.#connect(url, attemptSignal);
        const headers = await this.#headers(url, connection, attemptSignal);
        if (callSignal.aborted) return { kind: "failed", failure: timedOut(null, true), error: null };
        sent = true;
        const timeoutMs = this.#options.callTimeoutMs + this.#selector.roundTripMs(url) + extraTimeoutMs;
        const options = { headers, timeoutMs, signal: attemptSignal };
        const value = await attempt(connection, options);
        await this.#checkCluster(value, connection, options);
        this.#selector.answered(url);
        return { kind: "answered", value };
      } catch (error) {
        const failure = await this.#withAccessAdvice(toFailure(error, url));
        if (failure.next === "authenticate") this.#token = null;
        else if (failure.next === "elsewhere") this.leave(url);
        return { kind: "failed", failure: { ...failure, certain: !sent || failure.certain }, error };
      }
    };
    return { outcome: run(), isSent: () => sent };
  }

  /** The endpoint in use, with a separate connection for a stream (ETCD-3). Call `leave(url)` if the stream fails. */
  async forStream(signal: AbortSignal): Promise<StreamEndpoint> {
    const { url } = this.#selector;
    const callSignal = AbortSignal.any([signal, this.closing]);
    let clients: Connection | undefined;
    try {
      clients = await this.#connections.own(url, this.#connectOptions(url, callSignal));
      const headers = await this.#headers(url, clients, callSignal);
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
    this.#selector.leave(url, performance.now());
    if (!this.closing.aborted)
      this.#probeTimer ??= setInterval(() => this.#probeUnresponsive(), PROBE_INTERVAL_MS).unref();
  }

  close(): void {
    this.#closing.abort();
    clearInterval(this.#failbackTimer);
    clearInterval(this.#probeTimer);
    this.#connections.close();
  }

  /** When `url` last failed to respond, by the monotonic clock, or undefined if it has responded since. */
  silentSince(url: string): number | undefined {
    return this.#selector.silentSince(url);
  }

  /** Whether the endpoint in use is responsive and preferred to `url`. */
  isBetter(url: string): boolean {
    return this.#selector.isBetterThan(url);
  }

  #connect(url: string, signal: AbortSignal): Promise<Connection> {
    return this.#connections.shared(url, this.#connectOptions(url, signal));
  }

  /** Connecting gets half the call timeout, so that a lost packet costs less than a request without a response. */
  #connectOptions(url: string, signal: AbortSignal) {
    return { ms: Math.ceil(this.#options.callTimeoutMs / 2) + this.#selector.roundTripMs(url), signal };
  }

  /** `hasleader`: a member without a leader refuses at once, instead of letting the call wait. */
  async #headers(url: string, clients: Clients, signal: AbortSignal): Promise<Record<string, string>> {
    if (this.#token === null) {
      const { credentials = [] } = await this.#access();
      const timeoutMs =
        Math.max(this.#options.callTimeoutMs, LOGIN_TIMEOUT_MIN_MS) + this.#selector.roundTripMs(url);
      this.#token = await logIn(clients.auth, credentials, { signal, timeoutMs });
    }
    return this.#token === "" ? { hasleader: "true" } : { hasleader: "true", token: this.#token };
  }

  /** Adds any problem with the local credential files to an access-denied failure. */
  async #withAccessAdvice(failure: Failure): Promise<Failure> {
    if (failure.code !== "HOLDFAST_STORE_DENIED") return failure;
    const { problem, credentials }: Access = await this.#access().catch(() => ({}));
    const next = failure.next === "authenticate" && credentials === undefined ? "give-up" : failure.next;
    return { ...failure, next, ...(problem && { advice: `${failure.advice}: ${problem}` }) };
  }
}

/** This key does not exist. A probe only needs etcd to respond. */
const probeKey = new TextEncoder().encode("holdfast/");

/** A permission error still proves that the member responds. */
function rethrowUnlessEtcdResponse(error: unknown): undefined {
  if (!isEtcdResponse(error)) throw error;
}

function timedOut(lastFailure: Failure | null, certain: boolean): Failure {
  // If etcd refused the access until the deadline, that reason is more useful than the timeout.
  if (lastFailure?.code === "HOLDFAST_STORE_DENIED") return { ...lastFailure, certain };
  return {
    code: "HOLDFAST_STORE_TIMEOUT",
    retryable: true,
    problem:
      lastFailure === null
        ? "no answer before the deadline"
        : `no answer before the deadline (${lastFailure.problem})`,
    advice: lastFailure?.advice ?? "check that a majority of its members runs and is reachable",
    certain,
    next: "give-up",
  };
}
