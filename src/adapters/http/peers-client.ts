/** Calls other regions' agents directly. Connections stay open, so that a request costs one round trip. */

import { urlOf } from "../../core/model/address.ts";
import type { Observation } from "../../core/model/database/observation.ts";
import { HoldfastError } from "../../core/model/error-code.ts";
import type { HostName } from "../../core/model/id.ts";
import type { Address } from "../../core/model/topology.ts";
import { describeNetworkError } from "../../host/network/failure.ts";
import { Agent } from "../../host/network/undici.ts";
import type { Connector } from "../../host/trust/connector.ts";
import type { HotFile, WarmingProgress } from "../../ports/page-cache.ts";
import type { PeerRequest, PeerResponse, Peers, SealNotice, WalRequest } from "../../ports/peers.ts";
import type { WalChunk } from "../../ports/wal-tail.ts";
import { connectWithinMs, request } from "./request.ts";

export interface PeersClientOptions {
  /** The addresses of the regions' agents. */
  readonly agents: Readonly<Record<HostName, Address>>;
  readonly token: string;
  /** Opens connections over TLS. Without it, they use plain text. */
  readonly connector?: Connector;
}

/** Longer than the interval between an agent's requests, and shorter than the server's idle timeout. */
const keepAliveMs = 60_000;

/**
 * The time limit for the requests that keep connections open. So a silent peer delays neither the next round to the others nor
 * later messages to itself.
 */
const pingTimeoutMs = 2000;

/** A response is about 100 bytes. */
const bodyBytesMax = 16 * 1024;
/** A piece of WAL has 4 MiB, written as base64. */
const walBytesMax = 8 * 1024 * 1024;

const subjects = {
  wal: "WAL",
  "upgrade-piece": "the upgraded files",
  "hot-pages": "the list of hot pages",
  "top-up-cache": "the state of the cache",
  "refresh-copy": "the status of a copy",
};

/** `requestPromise` rejects with HOLDFAST_PEER_UNREACHABLE or HOLDFAST_PEER_ANSWER. In both cases, nothing was promised. */
export class PeersClient implements Peers {
  readonly #options: PeersClientOptions;
  readonly #agent: Agent;

  /** A separate connection for messages, so that a request for a promise never waits behind one. */
  readonly #notices: Agent;

  readonly #wal: Agent;

  /** Listing hot pages can take seconds, and must not delay the WAL that a failover needs. */
  readonly #warming: Agent;

  constructor(options: PeersClientOptions) {
    this.#options = options;
    const commonOptions = {
      keepAliveTimeout: keepAliveMs,
      connect: options.connector ?? { timeout: connectWithinMs },
      headersTimeout: 0, // The caller's signal alone decides.
      bodyTimeout: 0,
      maxResponseSize: bodyBytesMax,
    };
    this.#agent = new Agent({ ...commonOptions, connections: 2 });
    this.#notices = new Agent({ ...commonOptions, connections: 1, keepAliveMaxTimeout: keepAliveMs });
    this.#warming = new Agent({ ...commonOptions, maxResponseSize: walBytesMax });
    this.#wal = new Agent({ ...commonOptions, connections: 1, maxResponseSize: walBytesMax });
  }

  async requestPromise(host: HostName, payload: PeerRequest, signal: AbortSignal): Promise<PeerResponse> {
    const address = this.#options.agents[host];
    const errorPrefix = `cannot query the agent of ${host}`;
    if (address === undefined) {
      throw new HoldfastError("HOLDFAST_PEER_UNREACHABLE", `${errorPrefix}: the topology has no such region`);
    }
    const url = `${urlOf(address)}/v1/peer`;
    let status: number;
    let text: string;
    try {
      const response = await request(url, {
        method: "POST",
        headers: { "content-type": "application/json", authorization: `Bearer ${this.#options.token}` },
        body: JSON.stringify(payload),
        signal,
        dispatcher: this.#agent,
      });
      status = response.statusCode;
      text = await response.body.text();
    } catch (error) {
      throw new HoldfastError(
        "HOLDFAST_PEER_UNREACHABLE",
        `${errorPrefix} at ${url}: ${describeNetworkError(error, null)}; it made no promise to extend the lease`,
        error,
      );
    }
    const response = status === 200 ? parsePeerResponse(text) : null;
    if (response !== null) return response;
    throw new HoldfastError(
      "HOLDFAST_PEER_ANSWER",
      `${errorPrefix} at ${url}: status ${status}, ${text.slice(0, 300)}; it made no promise to extend the lease`,
    );
  }

  readWal(host: HostName, payload: WalRequest, signal: AbortSignal): Promise<WalChunk> {
    return this.#read(host, "wal", payload, signal) as Promise<WalChunk>;
  }

  async readUpgradePiece(host: HostName, piece: object, signal: AbortSignal): Promise<Buffer> {
    return (await this.#read(host, "upgrade-piece", piece, signal)).bytes;
  }

  readHotPages(host: HostName, member: string, signal: AbortSignal): Promise<readonly HotFile[]> {
    return this.#call<readonly HotFile[]>(host, "hot-pages", { member }, signal);
  }

  topUpCache(host: HostName, target: object, signal: AbortSignal): Promise<WarmingProgress> {
    return this.#call(host, "top-up-cache", target, signal);
  }

  refreshCopy(host: HostName, copy: object, signal: AbortSignal): Promise<Observation> {
    return this.#call(host, "refresh-copy", copy, signal);
  }

  async #read(
    host: HostName,
    route: "wal" | "upgrade-piece",
    payload: object,
    signal: AbortSignal,
  ): Promise<{ readonly bytes: Buffer }> {
    const piece = await this.#call<{ readonly bytes: string }>(host, route, payload, signal);
    return { ...piece, bytes: Buffer.from(piece.bytes, "base64") };
  }

  async #call<T>(
    host: HostName,
    route: keyof typeof subjects,
    payload: object,
    signal: AbortSignal,
  ): Promise<T> {
    const address = this.#options.agents[host];
    const errorPrefix = `cannot read ${subjects[route]} from the agent of ${host}`;
    if (address === undefined)
      throw new HoldfastError("HOLDFAST_PEER_UNREACHABLE", `${errorPrefix}: the topology has no such region`);
    const response = await request(`${urlOf(address)}/v1/peer/${route}`, {
      method: "POST",
      headers: { "content-type": "application/json", authorization: `Bearer ${this.#options.token}` },
      body: JSON.stringify(payload),
      signal,
      dispatcher: route === "wal" || route === "upgrade-piece" ? this.#wal : this.#warming,
    }).catch((error: unknown) => {
      throw new HoldfastError(
        "HOLDFAST_PEER_UNREACHABLE",
        `${errorPrefix}: ${describeNetworkError(error, null)}`,
        error,
      );
    });
    const text = await response.body.text();
    if (response.statusCode !== 200)
      throw new HoldfastError(
        "HOLDFAST_PEER_ANSWER",
        `${errorPrefix}: status ${response.statusCode}, ${text.slice(0, 300)}`,
      );
    return JSON.parse(text) as T;
  }

  async sendSeal(host: HostName, notice: SealNotice, signal: AbortSignal): Promise<void> {
    await this.#sendOneWay(host, "POST", "/v1/peer/seal", JSON.stringify(notice), signal);
  }

  async keepConnectionsWarm(signal: AbortSignal): Promise<void> {
    const others = Object.keys(this.#options.agents);
    const deadline = AbortSignal.any([signal, AbortSignal.timeout(pingTimeoutMs)]);
    await Promise.allSettled(
      others.map((region) => this.#sendOneWay(region, "GET", "/livez", null, deadline)),
    );
  }

  async #sendOneWay(
    host: HostName,
    method: "GET" | "POST",
    path: string,
    body: string | null,
    signal: AbortSignal,
  ): Promise<void> {
    const address = this.#options.agents[host];
    if (address === undefined) return;
    const response = await request(`${urlOf(address)}${path}`, {
      method,
      // A keepalive request needs no authentication.
      ...(body !== null && {
        headers: { "content-type": "application/json", authorization: `Bearer ${this.#options.token}` },
      }),
      body,
      signal,
      dispatcher: this.#notices,
    });
    await response.body.dump();
  }

  async close(): Promise<void> {
    await Promise.all([
      this.#agent.destroy(),
      this.#notices.destroy(),
      this.#wal.destroy(),
      this.#warming.destroy(),
    ]);
  }
}

/** Only a response with exactly "promised" counts as a promise. */
function parsePeerResponse(text: string): PeerResponse | null {
  let value: { readonly kind?: unknown; readonly because?: unknown } | null;
  try {
    value = JSON.parse(text) as typeof value;
  } catch {
    return null;
  }
  if (value?.kind === "promised") return { kind: "promised" };
  if (value?.kind === "refused" && typeof value.because === "string") {
    return { kind: "refused", because: value.because };
  }
  return null;
}
