/** Calls other regions' agents directly. Connections stay open, so that a request costs one round trip. */
import { urlOf } from "../../core/model/address.ts";
import { HoldfastError } from "../../core/model/error-code.ts";
import type { RegionName } from "../../core/model/id.ts";
import type { Address } from "../../core/model/topology.ts";
import { describeNetworkError } from "../../host/network/failure.ts";
import { Agent } from "../../host/network/undici.ts";
import type { Connector } from "../../host/trust/connector.ts";
import type { PeerRequest, PeerResponse, Peers, SealNotice, WalRequest } from "../../ports/peers.ts";
import type { WalChunk } from "../../ports/wal-tail.ts";
import { connectWithinMs, request } from "./request.ts";

export interface PeersClientOptions {
  /** The addresses of the regions' agents. */
  readonly agents: Readonly<Record<RegionName, Address>>;
  readonly token: string;
  /** Opens connections over TLS. Without it, they use plain text. */
  readonly connector?: Connector;
}

/** Longer than the interval between an agent's requests, and shorter than the server's idle timeout. */
const keptMs = 60_000;

/**
 * The time limit for the requests that keep connections open. So a silent peer delays neither the next round to the others nor
 * later messages to itself.
 */
const nearWithinMs = 2000;

/** A response is about 100 bytes. */
const bodyBytesMax = 16 * 1024;
/** A piece of WAL has 4 MiB, written as base64. */
const walBytesMax = 8 * 1024 * 1024;

/** `ask` rejects with HOLDFAST_PEER_UNREACHABLE or HOLDFAST_PEER_ANSWER. In both cases, nothing was promised. */
export class PeersClient implements Peers {
  readonly #options: PeersClientOptions;
  readonly #agent: Agent;

  /** A separate connection for messages, so that a request for a promise never waits behind one. */
  readonly #told: Agent;

  readonly #wal: Agent;

  constructor(options: PeersClientOptions) {
    this.#options = options;
    const each = {
      keepAliveTimeout: keptMs,
      connect: options.connector ?? { timeout: connectWithinMs },
      headersTimeout: 0, // The caller's signal alone decides.
      bodyTimeout: 0,
      maxResponseSize: bodyBytesMax,
    };
    this.#agent = new Agent({ ...each, connections: 2 });
    this.#told = new Agent({ ...each, connections: 1, keepAliveMaxTimeout: keptMs });
    this.#wal = new Agent({ ...each, connections: 1, maxResponseSize: walBytesMax });
  }

  async ask(region: RegionName, question: PeerRequest, signal: AbortSignal): Promise<PeerResponse> {
    const address = this.#options.agents[region];
    const tried = `cannot query the agent of ${region}`;
    if (address === undefined) {
      throw new HoldfastError("HOLDFAST_PEER_UNREACHABLE", `${tried}: the topology has no such region`);
    }
    const url = `${urlOf(address)}/v1/peer`;
    let status: number;
    let text: string;
    try {
      const answer = await request(url, {
        method: "POST",
        headers: { "content-type": "application/json", authorization: `Bearer ${this.#options.token}` },
        body: JSON.stringify(question),
        signal,
        dispatcher: this.#agent,
      });
      status = answer.statusCode;
      text = await answer.body.text();
    } catch (error) {
      throw new HoldfastError(
        "HOLDFAST_PEER_UNREACHABLE",
        `${tried} at ${url}: ${describeNetworkError(error, null)}; it made no promise to extend the lease`,
        error,
      );
    }
    const answer = status === 200 ? parseAnswer(text) : null;
    if (answer !== null) return answer;
    throw new HoldfastError(
      "HOLDFAST_PEER_ANSWER",
      `${tried} at ${url}: status ${status}, ${text.slice(0, 300)}; it made no promise to extend the lease`,
    );
  }

  readWal(region: RegionName, question: WalRequest, signal: AbortSignal): Promise<WalChunk> {
    return this.#read(region, "wal", question, signal) as Promise<WalChunk>;
  }

  async readUpgradePiece(region: RegionName, piece: object, signal: AbortSignal): Promise<Buffer> {
    return (await this.#read(region, "upgrade-piece", piece, signal)).bytes;
  }

  async #read(
    region: RegionName,
    route: "wal" | "upgrade-piece",
    question: object,
    signal: AbortSignal,
  ): Promise<{ readonly bytes: Buffer }> {
    const address = this.#options.agents[region];
    const tried = `cannot read ${route === "wal" ? "WAL" : "the upgraded files"} from the agent of ${region}`;
    if (address === undefined)
      throw new HoldfastError("HOLDFAST_PEER_UNREACHABLE", `${tried}: the topology has no such region`);
    const answer = await request(`${urlOf(address)}/v1/peer/${route}`, {
      method: "POST",
      headers: { "content-type": "application/json", authorization: `Bearer ${this.#options.token}` },
      body: JSON.stringify(question),
      signal,
      dispatcher: this.#wal,
    }).catch((error: unknown) => {
      throw new HoldfastError(
        "HOLDFAST_PEER_UNREACHABLE",
        `${tried}: ${describeNetworkError(error, null)}`,
        error,
      );
    });
    const text = await answer.body.text();
    if (answer.statusCode !== 200)
      throw new HoldfastError(
        "HOLDFAST_PEER_ANSWER",
        `${tried}: status ${answer.statusCode}, ${text.slice(0, 300)}`,
      );
    const piece = JSON.parse(text) as { readonly bytes: string };
    return { ...piece, bytes: Buffer.from(piece.bytes, "base64") };
  }

  async tell(region: RegionName, notice: SealNotice, signal: AbortSignal): Promise<void> {
    await this.#near(region, "POST", "/v1/peer/seal", JSON.stringify(notice), signal);
  }

  async keepNear(signal: AbortSignal): Promise<void> {
    const others = Object.keys(this.#options.agents);
    const soon = AbortSignal.any([signal, AbortSignal.timeout(nearWithinMs)]);
    await Promise.allSettled(others.map((region) => this.#near(region, "GET", "/livez", null, soon)));
  }

  async #near(
    region: RegionName,
    method: "GET" | "POST",
    path: string,
    body: string | null,
    signal: AbortSignal,
  ): Promise<void> {
    const address = this.#options.agents[region];
    if (address === undefined) return;
    const answer = await request(`${urlOf(address)}${path}`, {
      method,
      // A keepalive request needs no authentication.
      ...(body !== null && {
        headers: { "content-type": "application/json", authorization: `Bearer ${this.#options.token}` },
      }),
      body,
      signal,
      dispatcher: this.#told,
    });
    await answer.body.dump();
  }

  async close(): Promise<void> {
    await Promise.all([this.#agent.destroy(), this.#told.destroy(), this.#wal.destroy()]);
  }
}

/** Only a response with exactly "promised" counts as a promise. */
function parseAnswer(text: string): PeerResponse | null {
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
