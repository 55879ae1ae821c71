/**
 * One request, sent as a careful client would: to the nearest edge first, then at once to the next, and never twice if that is
 * unsafe.
 */

import { Resolver } from "node:dns/promises";
import { Agent, request as httpRequest, type IncomingMessage } from "node:http";
import type { LookupFunction } from "node:net";
import { setTimeout as sleep } from "node:timers/promises";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import { jsonIfAny } from "../../host/files/json.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { FailedTry } from "./record.ts";

/** A location of clients with the edges that they know, nearest first, as DNS would return several addresses. */
export interface ClientLocation {
  readonly name: string;
  /** Scheme, host and port, such as `http://10.1.0.2:8000`. */
  readonly edges: readonly string[];
  /** `host:port` of the resolver for the edges' names. Absent: the edges have addresses. */
  readonly resolver?: string;
}

export interface ClientTimes {
  /**
   * Longest wait for the head of a response, and then again for its end, before the client tries the next edge. It doubles after
   * each try, because clients that all start again every second would keep a slow service down. The wait for a connection
   * doubles only after all edges were tried: an edge that has vanished must not use up the time of the others. For the same
   * reason, no wait grows beyond an edge's share of the remaining time, because a frozen edge still accepts connections.
   */
  readonly attemptTimeoutMs: SpanMs;
  /** Longest wait in total, from the instant at which the request was due. */
  readonly deadlineMs: SpanMs;
  /** Time for which a failed edge is tried last, because clients remember failures (RFC 8305 section 4). 0: not at all. */
  readonly avoidMs: SpanMs;
}

export interface ClientRequest {
  readonly method: "GET" | "POST";
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: string;
  /** Whether the request is safe to repeat. If not, the client stops after the first try that sent something. */
  readonly repeatable: boolean;
  readonly dueAt: InstantMs;
}

export interface ClientResult {
  readonly status: number;
  readonly headers: IncomingMessage["headers"];
  /** null: the body is not JSON. */
  readonly body: unknown;
  /** Why there is no response: `refused`, `reset`, `timeout` or `unreachable`; empty: there is one. */
  readonly failure: string;
  readonly edge: string;
  readonly tries: number;
  readonly lastTryAt: InstantMs;
  readonly doneAt: InstantMs;
}

const failedTriesMax = 200_000;
const bodyMaxBytes = 1 << 20;
/** Pause after all edges have failed, because refused connections would otherwise cause a busy loop. */
const roundPauseMs = 50;

export class Client {
  readonly failedTries: FailedTry[] = [];
  readonly #place: ClientLocation;
  readonly #times: ClientTimes;
  readonly #agents: ReadonlyMap<string, Agent>;
  readonly #avoidUntil = new Map<string, InstantMs>();

  constructor(place: ClientLocation, times: ClientTimes) {
    this.#place = place;
    this.#times = times;
    const lookup = place.resolver === undefined ? {} : { lookup: lookupBy(place.resolver) };
    this.#agents = new Map(
      place.edges.map((edge) => [edge, new Agent({ keepAlive: true, maxFreeSockets: 64, ...lookup })]),
    );
  }

  async ask(ask: ClientRequest): Promise<ClientResult> {
    const deadline = ask.dueAt + this.#times.deadlineMs;
    let last: ClientResult | null = null;
    let withinMs = this.#times.attemptTimeoutMs;
    for (let tries = 0, connectMs = withinMs; ; connectMs = Math.min(withinMs, 2 * connectMs)) {
      for (const edge of this.#edges()) {
        const now = monotonicNow();
        if (last !== null && now >= deadline) return { ...last, doneAt: now };
        tries += 1;
        const shareMs = Math.max(this.#times.attemptTimeoutMs, (deadline - now) / this.#place.edges.length);
        const waits = { connectMs: Math.min(connectMs, shareMs), withinMs: Math.min(withinMs, shareMs) };
        const attempt = await this.#attempt(edge, ask, deadline, waits);
        last = { ...attempt, edge, tries, lastTryAt: now, doneAt: monotonicNow() };
        if (attempt.failure === "") return last;
        if (this.failedTries.length < failedTriesMax)
          this.failedTries.push({
            edge,
            isRead: ask.method === "GET",
            sentAt: attempt.sentAt,
            doneAt: last.doneAt,
          });
        if (attempt.failure === "timeout") withinMs *= 2;
        this.#avoidUntil.set(edge, monotonicNow() + this.#times.avoidMs);
        if (attempt.sentAt !== null && !ask.repeatable) return last;
      }
      await sleep(Math.max(0, Math.min(roundPauseMs, deadline - monotonicNow())));
    }
  }

  close(): void {
    for (const agent of this.#agents.values()) agent.destroy();
  }

  #edges(): readonly string[] {
    const now = monotonicNow();
    const avoided = (edge: string) => now < (this.#avoidUntil.get(edge) ?? 0);
    const { edges } = this.#place;
    return [...edges.filter((edge) => !avoided(edge)), ...edges.filter(avoided)];
  }

  #attempt(
    edge: string,
    ask: ClientRequest,
    deadline: InstantMs,
    { connectMs, withinMs }: Waits,
  ): Promise<Attempt> {
    const { promise, resolve } = Promise.withResolvers<Attempt>();
    const state: { sentAt: InstantMs | null; timer?: NodeJS.Timeout } = { sentAt: null };
    const failed = (failure: string) =>
      resolve({ failure, sentAt: state.sentAt, status: 0, headers: {}, body: null });
    const request = httpRequest(`${edge}${ask.path}`, {
      method: ask.method,
      headers: { ...ask.headers, "content-length": Buffer.byteLength(ask.body) },
      agent: this.#agents.get(edge),
    });
    let sinceAt = monotonicNow();
    const limit = () => {
      clearTimeout(state.timer);
      // A request that must not be repeated waits until the deadline once it is sent.
      const leftMs = Math.max(1, deadline - monotonicNow());
      const answerMs = ask.repeatable ? Math.max(1, sinceAt + withinMs - monotonicNow()) : leftMs;
      const ms = Math.min(leftMs, state.sentAt === null ? connectMs : answerMs);
      state.timer = setTimeout(() => {
        failed("timeout");
        request.destroy();
      }, ms);
    };
    request.on("socket", (socket) => {
      const connected = () => {
        state.sentAt = monotonicNow();
        limit();
      };
      if (socket.connecting) socket.once("connect", connected);
      else connected();
    });
    request.on("response", (response) => {
      sinceAt = monotonicNow();
      limit();
      const chunks: Buffer[] = [];
      let bytes = 0;
      response.on("data", (chunk: Buffer) => {
        bytes += chunk.length;
        if (bytes <= bodyMaxBytes) chunks.push(chunk);
      });
      response.on("end", () => {
        const { statusCode: status = 0, headers } = response;
        const body = bytes <= bodyMaxBytes ? parse(Buffer.concat(chunks)) : null;
        resolve({ failure: "", sentAt: state.sentAt, status, headers, body });
      });
      response.on("error", (error) => failed(classOf(error)));
    });
    request.on("error", (error) => failed(classOf(error)));
    limit();
    request.end(ask.body);
    return promise.finally(() => clearTimeout(state.timer));
  }
}

/** Without a cache, because the resolver decides how long an answer is valid. */
function lookupBy(server: string): LookupFunction {
  const resolver = new Resolver({ timeout: 500, tries: 3 });
  resolver.setServers([server]);
  return (name, _options, found) => {
    resolver.resolve4(name).then(
      // All addresses, because the client tries the next one if the first does not answer (RFC 8305).
      (addresses) =>
        found(
          null,
          addresses.map((address) => ({ address, family: 4 })),
        ),
      (error: NodeJS.ErrnoException) => found(error, []),
    );
  };
}

interface Waits {
  readonly connectMs: SpanMs;
  readonly withinMs: SpanMs;
}

interface Attempt {
  readonly failure: string;
  /** Since when bytes may have left this host; null if none did. */
  readonly sentAt: InstantMs | null;
  readonly status: number;
  readonly headers: IncomingMessage["headers"];
  readonly body: unknown;
}

function parse(body: Buffer): unknown {
  return jsonIfAny(body.toString("utf8"));
}

function classOf(error: Error): string {
  const code = "code" in error ? String(error.code) : "";
  switch (code) {
    case "ECONNREFUSED":
      return "refused";
    case "ECONNRESET":
    case "EPIPE":
      return "reset";
    case "ETIMEDOUT":
      return "timeout";
    case "EHOSTUNREACH":
    case "ENETUNREACH":
    case "EADDRNOTAVAIL":
      return "unreachable";
    default:
      return code === "" ? "reset" : code.toLowerCase();
  }
}
