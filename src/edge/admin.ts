/**
 * The admin listener of an edge: it accepts routing tables and orders for the gates (the proxies in front of PostgreSQL), and
 * returns state and metrics. JSON over HTTP with a
 * bearer token.
 *
 * `/livez`, `/readyz` and `/metrics` need no token, because probes and Prometheus have none. They contain no secrets.
 */

import type { IncomingMessage, Server, ServerResponse } from "node:http";
import type { Socket } from "node:net";
import { z } from "zod";
import { edgeFaultMs } from "../core/model/review/fault.ts";
import type { SessionMoveSettings } from "../core/model/session.ts";
import type { Address } from "../core/model/topology.ts";
import type { WritesInFlight } from "../core/model/traffic/data-plane.ts";
import { monotonicNow } from "../host/monotonic.ts";
import { createServer } from "../host/network/http.ts";
import { serveTlsAndPlain } from "../host/trust/dual-protocol.ts";
import type { EdgeCertificate } from "./edge-certificate.ts";
import { type ProbedEdge, probeAuthority, respondToProbes } from "./links/link-probe.ts";
import { listen, stopServer } from "./listen.ts";
import type { Relay } from "./relay.ts";
import type { GateControl } from "./sql/gate/gate-control.ts";
import { openEnum } from "./table/open-enum.ts";
import type { ApplyOutcome, TableHolder } from "./table/table-holder.ts";
import { textOf } from "./table/table-loader.ts";
import type { Trust } from "./table/trust.ts";
import type { TimedFault } from "./upstreams/service-backend.ts";

/** This limit is ample: 1,000 services with three targets each take 0.7 MB. */
const bodyMaxBytes = 8 * 1024 * 1024;

export interface AdminContext extends ProbedEdge {
  readonly tables: TableHolder;
  readonly gates: ReadonlyMap<string, GateControl>;
  readonly trust: Trust;
  readonly certificate: EdgeCertificate;
  readonly relay: Relay;
  /** The services that this edge can serve now. */
  servableServices(): Promise<readonly string[]>;
  state(): Promise<unknown>;
  traffic(): Promise<unknown>;
  outcomes(): Promise<unknown>;
  writesInFlight(): Promise<WritesInFlight>;
  /** Stores the roles of a data store with their password hashes, as PostgreSQL keeps them (LOGIN-1). */
  setRoles(store: string, roleKeys: SessionMoveSettings): void;
  inject(fault: TimedFault): void;
  /** Resolves with whether every process has confirmed the purge. */
  purgeCache(service: string | null): Promise<boolean>;
  /** In the Prometheus text format. */
  metrics(): Promise<string>;
  countGateCommand(member: string, outcome: "obeyed" | "refused"): void;
  /** Why the edge is not ready; empty if it is ready. */
  notReadyReason(): string;
}

interface AdminResponse {
  readonly status: number;
  readonly body: unknown;
}

/** An instant in milliseconds. JSON has no infinity, so null stands for "never". */
const instant = z
  .number()
  .nullable()
  .transform((value) => value ?? Number.POSITIVE_INFINITY);

/** Unless a later order renews it, the gate holds traffic from `holdAt`, and closes its sessions at `cutAt`. */
const gateCommandSchema = z.object({
  member: z.string(),
  epoch: z.number().int().nonnegative(),
  // A mode of a newer version becomes `hold`: sessions stay open, and nothing passes until the next order that this version
  // knows.
  mode: openEnum(["open", "login", "hold", "closed"], "hold"),
  holdAt: instant,
  cutAt: instant,
  readsUntil: z.number().optional(),
  frozenAt: z.number().optional(),
  fencesAtHold: z.boolean().optional(),
  keepsLocks: z.boolean().optional(),
  locksAfter: z.number().optional(),
  lostRegions: z.array(z.string()).default([]),
});

const gateCommandsSchema = z.array(gateCommandSchema);

const readersCommandSchema = z.object({
  member: z.string(),
  epoch: z.number().int().nonnegative(),
  until: z.number(),
  leave: z.boolean(),
  fallback: z.object({ freshAt: z.number() }).optional(),
});

const positionRequest = z.object({
  member: z.string(),
  last: z
    .object({
      id: z.number(),
      position: z.object({ epoch: z.number(), lsn: z.number(), isPrimary: z.boolean() }).nullable(),
    })
    .nullable(),
});

const signedTrust = z.object({ trust: z.string(), keyId: z.string(), signature: z.string() });

const drainRequest = z.object({ member: z.string(), waitMs: z.number().min(0).max(60_000) });

const nextPrimary = z.object({
  member: z.string(),
  region: z.string(),
  gate: z.object({ host: z.string(), port: z.number() }),
});

const prepareRequest = z.object({ member: z.string(), next: nextPrimary });

const rolesRequest = z.object({
  dataStore: z.string(),
  storedKeys: z.record(z.string(), z.string()),
  serverKeys: z.record(z.string(), z.string()).default({}),
  isSynchronous: z.boolean().default(false),
  successor: nextPrimary.extend({ replaces: z.number() }).optional(),
});

const faultSchema = z.object({
  service: z.string(),
  fails: z.boolean(),
  percent: z.number().min(0).max(100),
  delayMs: z.number().min(0).max(10_000),
  forMs: z.number().min(0).max(edgeFaultMs),
});

const purgeRequest = z.object({ service: z.string().nullable() });

export class AdminServer {
  readonly #context: AdminContext;
  readonly #server: Server;
  readonly #probes = new Set<Socket>();

  constructor(context: AdminContext) {
    this.#context = context;
    this.#server = createServer({ requestTimeout: 30_000, keepAliveTimeout: 65_000 }, (request, response) => {
      void this.#serve(request, response);
    });
    this.#server.on("connect", (request, socket: Socket, earlyBytes) => {
      const isProbe = request.url === probeAuthority && this.#isPeer(request);
      if (!isProbe) return context.relay.tunnel(request, socket, earlyBytes, this.#hasLinkKey(request));
      this.#probes.add(socket.on("close", () => this.#probes.delete(socket)));
      socket.setNoDelay(true).on("error", () => socket.destroy());
      socket.write("HTTP/1.1 200 OK\r\n\r\n");
      respondToProbes(socket, context);
    });
    serveTlsAndPlain(this.#server, context.certificate.live);
  }

  listen(address: Address): Promise<Address> {
    return listen(this.#server, address, "admin");
  }

  close(graceMs: number): Promise<void> {
    for (const socket of this.#probes) socket.destroy();
    return stopServer(this.#server, graceMs);
  }

  /** Whether the request comes from an edge or agent of this topology (RELAY-3). */
  #isPeer(request: IncomingMessage): boolean {
    return this.#context.relay.refusalReason(request.socket) === "" || this.#hasLinkKey(request);
  }

  #hasLinkKey({ headers }: IncomingMessage): boolean {
    const { certificate, trust } = this.#context;
    return !certificate.live.isRequired && trust.isLinkKey(String(headers["x-holdfast-link-key"]));
  }

  async #serve(request: IncomingMessage, response: ServerResponse): Promise<void> {
    // Node omits the body of a response to HEAD.
    const route = `${request.method === "HEAD" ? "GET" : request.method} ${request.url}`;
    if (route === "GET /metrics") {
      const text = await this.#context.metrics();
      if (response.destroyed) return;
      response.writeHead(200, { "content-type": "text/plain; version=0.0.4; charset=utf-8" });
      response.end(text);
      return;
    }
    let result: AdminResponse;
    try {
      result = await this.#route(route, request);
    } catch (error) {
      result = { status: 400, body: { error: (error as Error).message } };
    }
    if (response.destroyed) return;
    const text = JSON.stringify(result.body);
    response.writeHead(result.status, { "content-type": "application/json", "cache-control": "no-store" });
    response.end(text);
  }

  async #route(route: string, request: IncomingMessage): Promise<AdminResponse> {
    if (route === "GET /livez") return { status: 200, body: { live: true } };
    if (route === "GET /readyz") {
      const because = this.#context.notReadyReason();
      const ready = because === "";
      return { status: ready ? 200 : 503, body: { ready, because } };
    }
    // Summaries of `/metrics`, which the agents of all regions read.
    if (route === "GET /v1/outcomes") return { status: 200, body: await this.#context.outcomes() };
    if (route === "GET /v1/writes") return { status: 200, body: await this.#context.writesInFlight() };
    // The relay accepts certificates instead of the token.
    if (route.startsWith("GET /v1/instances/")) return this.#context.relay.list(request);
    if (route === "GET /v1/serving" && this.#isPeer(request))
      return { status: 200, body: { services: await this.#context.servableServices() } };
    if (!this.#context.trust.isToken(request.headers.authorization))
      return { status: 401, body: { error: "the admin token is missing or wrong" } };
    const because = this.#context.certificate.refusalReason(request);
    if (because !== "") return { status: 403, body: { error: because } };
    switch (route) {
      case "GET /v1/table":
        return { status: 200, body: rawTable(this.#context.tables) };
      case "POST /v1/table":
        return tableResponse(await this.#context.tables.apply(await readBytes(request)));
      case "GET /v1/state":
        return { status: 200, body: await this.#context.state() };
      case "GET /v1/traffic":
        return { status: 200, body: await this.#context.traffic() };
      case "GET /v1/sessions":
        return {
          status: 200,
          body: Object.fromEntries(
            await Promise.all(
              [...this.#context.gates].map(async ([member, gate]) => [member, await gate.sessions()]),
            ),
          ),
        };
      case "PUT /v1/trust": {
        const because = await this.#context.trust.applyUpdate(await readJson(request, signedTrust));
        return { status: because === "" ? 200 : 409, body: { number: this.#context.trust.number, because } };
      }
      case "GET /v1/certificate":
        return { status: 200, body: this.#context.certificate.issuanceInfo };
      case "PUT /v1/certificate": {
        const { certificate, trust } = this.#context;
        const because = await certificate.applyUpdate(await readJson(request, signedTrust), trust.keys);
        return { status: because === "" ? 200 : 409, body: { because } };
      }
      case "POST /v1/gate":
        return this.#applyGateCommand(await readJson(request, gateCommandSchema));
      case "POST /v1/gates": {
        const orders = await readJson(request, gateCommandsSchema);
        return { status: 200, body: await Promise.all(orders.map((order) => this.#applyGateCommand(order))) };
      }
      case "POST /v1/gate/readers":
        return this.#withGate(await readJson(request, readersCommandSchema), async (gate, order) =>
          commandResult(await gate.orderReaders(order)),
        );
      case "POST /v1/gate/position":
        return this.#withGate(await readJson(request, positionRequest), async (gate, { last }) => ({
          id: await gate.positions.nextRequest(last),
        }));
      case "POST /v1/gate/drain":
        return this.#withGate(await readJson(request, drainRequest), async (gate, { waitMs }) => ({
          open: await gate.drain(waitMs),
        }));
      case "POST /v1/gate/prepare":
        return this.#withGate(await readJson(request, prepareRequest), async (gate, { next }) => ({
          // `told` is the number of sessions whose edges were notified of the next primary.
          told: await gate.prepareMoves(next),
        }));
      case "PUT /v1/fault": {
        const { forMs, ...fault } = await readJson(request, faultSchema);
        this.#context.inject({ ...fault, until: monotonicNow() + forMs });
        return { status: 200, body: { forMs } };
      }
      case "POST /v1/cache/purge": {
        const isPurged = await this.#context.purgeCache((await readJson(request, purgeRequest)).service);
        return { status: isPurged ? 200 : 504, body: { isPurged } };
      }
      case "POST /v1/roles": {
        const { dataStore, ...roleKeys } = await readJson(request, rolesRequest);
        this.#context.setRoles(dataStore, roleKeys);
        return { status: 200, body: { roles: Object.keys(roleKeys.storedKeys).length } };
      }
      default:
        return this.#evacuate(route, request);
    }
  }

  #applyGateCommand(order: z.infer<typeof gateCommandSchema>): Promise<AdminResponse> {
    return this.#withGate(order, async (gate) => {
      const refusal = await gate.order(order, order.lostRegions);
      this.#context.countGateCommand(order.member, refusal === "" ? "obeyed" : "refused");
      return commandResult(refusal);
    });
  }

  /** Runs a validated order on the member's gate, and maps the result to an HTTP response. */
  async #withGate<T extends { readonly member: string }>(
    order: T,
    apply: (gate: GateControl, order: T) => object | Promise<object>,
  ): Promise<AdminResponse> {
    const gate = this.#context.gates.get(order.member);
    if (!gate) return { status: 404, body: { error: `this edge has no gate for member ${order.member}` } };
    const body = await apply(gate, order);
    return { status: "obeyed" in body && !body.obeyed ? 409 : 200, body };
  }

  async #evacuate(route: string, request: IncomingMessage): Promise<AdminResponse> {
    const match = /^(POST|PUT) \/v1\/evacuate\/([^/?]+)$/.exec(route);
    if (!match) return { status: 404, body: { error: `there is no route ${route}` } };
    const region = decodeURIComponent(match[2] as string);
    if (match[1] === "POST") return tableResponse(await this.#context.tables.evacuate(region));
    return tableResponse(await this.#context.tables.storeEvacuation(region, await readBytes(request)));
  }
}

/** The signed table with all fields, also those that this version does not know, because the signature covers them. */
function rawTable({ signed, bytes }: TableHolder): unknown {
  return signed && JSON.parse(textOf(bytes));
}

/** `obeyed` is the API's name for "applied". `because` is the reason for a refusal, or empty. */
const commandResult = (because: string) => ({ obeyed: because === "", because });

function tableResponse(outcome: ApplyOutcome): AdminResponse {
  const status = { applied: 200, unchanged: 200, refused: 409, unknown: 504 }[outcome.kind];
  return { status, body: outcome };
}

async function readJson<T>(request: IncomingMessage, schema: z.ZodType<T>): Promise<T> {
  return schema.parse(JSON.parse(textOf(await readBytes(request))));
}

/** Reads the body into shared memory, so that another thread can read a big table without a copy. */
async function readBytes(request: IncomingMessage): Promise<Uint8Array> {
  const chunks: Buffer[] = [];
  let length = 0;
  for await (const chunk of request as AsyncIterable<Buffer>) {
    length += chunk.length;
    if (bodyMaxBytes < length) throw new Error(`the body may have at most ${bodyMaxBytes} bytes`);
    chunks.push(chunk);
  }
  const bytes = new Uint8Array(new SharedArrayBuffer(length));
  let at = 0;
  for (const chunk of chunks) {
    bytes.set(chunk, at);
    at += chunk.length;
  }
  return bytes;
}
