/** A client for an edge's admin listener: JSON over HTTP, a bearer token, a deadline for every call. */
import { urlOf } from "../../core/model/address.ts";
import type { Address } from "../../core/model/topology.ts";
import { Pool } from "../../host/network/undici.ts";
import type { Connector } from "../../host/trust/connector.ts";

/** The edge sent no valid response, so the outcome of the request is unknown. */
export class EdgeError extends Error {
  override readonly name = "EdgeError";
  readonly code: "HOLDFAST_EDGE_UNREACHABLE" | "HOLDFAST_EDGE_UNAUTHORIZED" | "HOLDFAST_EDGE_ANSWER";
  readonly retryable: boolean;

  constructor(code: EdgeError["code"], message: string, cause?: unknown) {
    super(message, { cause });
    this.code = code;
    this.retryable = code === "HOLDFAST_EDGE_UNREACHABLE";
  }
}

export interface EdgeClientOptions {
  readonly admin: Address;
  /** Read at each call, because it may change. */
  readonly token: string;
  /** Opens TLS connections. Without it, connections are unencrypted. */
  readonly connector?: Connector;
}

export interface AdminResponse {
  readonly status: number;
  readonly body: unknown;
}

export class AdminClient {
  readonly #origin: string;
  readonly #options: EdgeClientOptions;
  readonly #pool: Pool;

  constructor(options: EdgeClientOptions) {
    this.#origin = urlOf(options.admin);
    this.#options = options;
    const { connector } = options;
    this.#pool = new Pool(this.#origin, {
      connections: 4,
      ...(connector ? { connect: connector } : { connectTimeout: 1000 }),
    });
  }

  /** Rejects with `EdgeError`. Sends no body if `body` is undefined. */
  async call(
    method: "GET" | "POST" | "PUT",
    path: string,
    body: unknown,
    signal: AbortSignal,
  ): Promise<AdminResponse> {
    const { status, text } = await this.#request(method, path, body, signal);
    try {
      return { status, body: JSON.parse(text) as unknown };
    } catch (error) {
      const message = `the edge at ${this.#origin} answered ${method} ${path} with ${status} and no JSON`;
      throw new EdgeError("HOLDFAST_EDGE_ANSWER", message, error);
    }
  }

  /** Rejects with `EdgeError`. */
  async text(path: string, signal: AbortSignal): Promise<string> {
    return (await this.#request("GET", path, undefined, signal)).text;
  }

  async #request(
    method: string,
    path: string,
    body: unknown,
    signal: AbortSignal,
  ): Promise<{ readonly status: number; readonly text: string }> {
    let status: number;
    let text: string;
    try {
      const response = await this.#pool.request({
        method,
        path,
        headers: { authorization: `Bearer ${this.#options.token}`, "content-type": "application/json" },
        body: body === undefined ? null : JSON.stringify(body),
        signal,
      });
      status = response.statusCode;
      text = await response.body.text();
    } catch (error) {
      const message = `no answer from the edge at ${this.#origin} to ${method} ${path}: ${String(error)}`;
      throw new EdgeError("HOLDFAST_EDGE_UNREACHABLE", message, error);
    }
    if (status === 401)
      throw new EdgeError(
        "HOLDFAST_EDGE_UNAUTHORIZED",
        `the edge at ${this.#origin} rejected the admin token`,
      );
    if (status === 403)
      throw new EdgeError(
        "HOLDFAST_EDGE_UNAUTHORIZED",
        `the edge at ${this.#origin} refuses this agent: ${text.slice(0, 500)}`,
      );
    return { status, text };
  }

  close(): Promise<void> {
    return this.#pool.destroy();
  }
}
