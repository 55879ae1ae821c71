/** The agent's HTTP API: health, metrics, status, requests, incidents, peers and events. */

import { createHash, randomBytes, timingSafeEqual } from "node:crypto";
import type { Server } from "node:http";
import { createAdaptorServer } from "@hono/node-server";
import { type Context, Hono } from "hono";
import { bodyLimit } from "hono/body-limit";
import { compress } from "hono/compress";
import { streamSSE } from "hono/streaming";
import { approvalRefusal } from "../../core/auth/rules.ts";
import { HoldfastError } from "../../core/model/error-code.ts";
import { originHeader } from "../../core/model/operations/operation.ts";
import { isSameRequest, type RequestRecord } from "../../core/model/record.ts";
import type { TopologyBody } from "../../core/model/rollout.ts";
import type { RequestBody } from "../../core/model/status.ts";
import type { Address } from "../../core/model/topology.ts";
import type { Access, AuthHandlers } from "../../features/auth/handlers.ts";
import type { Rollout, TopologyOutcome } from "../../features/rollout/controller.ts";
import { topologyBytesMax } from "../../features/rollout/record.ts";
import { listenOnAll } from "../../host/network/listen.ts";
import { localHost } from "../../host/network/nat.ts";
import { serveTlsAndPlain } from "../../host/trust/dual-protocol.ts";
import type { Clock } from "../../ports/clock.ts";
import {
  problem,
  problemResponse,
  type Refused,
  type RequestErrorCode,
  refusal,
} from "../../runtime/problem.ts";
import {
  bearerOf,
  createAccessMiddleware,
  type Guard,
  openAccess,
  ownerOfRequest,
  type ServeRoute,
} from "./access.ts";
import { serveAuthRoutes, serveCurrentUser } from "./auth-handlers.ts";
import type { ApiHandlers } from "./handlers.ts";
import { callerOf, type HostKeys } from "./host-keys.ts";
import { guardProcesses, type ProcessTrust } from "./process-guard.ts";
import { openApi, routes } from "./routes.ts";

export interface ApiOptions {
  readonly handlers: ApiHandlers;
  readonly clock: Clock;
  /**
   * The bearer token for all routes except health, metrics and the API description. Several are valid during
   * a rotation.
   */
  readonly token: string | (() => readonly string[]);
  readonly logger: (text: string, details: Readonly<Record<string, unknown>>) => void;
  /** Authorizes other users. If omitted, the token permits everything. */
  readonly access?: Access & AuthHandlers;
  /** Rolls out topologies to all regions. If omitted, those routes respond with 503. */
  readonly rollout?: Pick<Rollout, "view"> & {
    change(body: TopologyBody, signal: AbortSignal, owner: string): Promise<TopologyOutcome>;
  };
  /** The topology's guardrails, if it has any. */
  readonly guard?: Guard;
  /** Verifies the certificates of calling processes. If omitted, all connections are plain text. */
  readonly trust?: ProcessTrust;
  /** If omitted, all hosts have the same permissions, and nothing is issued to them. */
  readonly keys?: HostKeys;
  /** Handles requests that match no route, which is how the console is served. Returning null gives a 404. */
  readonly otherwise?: (request: Request) => Response | null | Promise<Response | null>;
}

export interface Api {
  /** Resolves with the bound address (port 0 selects a free port). Rejects with HOLDFAST_ADDRESS_UNUSABLE. */
  listen(address: Address): Promise<Address>;
  /**
   * Hands this address over to another API. Event subscribers are disconnected, so that they reconnect to it.
   */
  delegateTo(other: Pick<Api, "fetch">): void;
  /** Resolves within a second, even with event subscribers. */
  close(): Promise<void>;
  /** For tests: a request without a socket. */
  readonly fetch: (request: Request, env?: object) => Response | Promise<Response>;
}

/** A peer's request is about 150 bytes, and an operator's at most 1.5 KB. */
const bodyBytesMax = 16 * 1024;
/**
 * PagerDuty's acknowledgement webhook is up to 55 KB, and is not retried if rejected. The two tokens of a
 * login are up to 120 KB.
 */
const foreignBytesMax = 128 * 1024;
/** Each holds a socket and a queue. */
const listenersMax = 64;
/** Proxies close idle connections, often after 30 s. */
const keepAliveMs = 10_000;
/** Connections from other agents stay open between requests (`wiring/loops.ts` keeps them in use). */
const keptMs = 75_000;
/** A control store election takes 1 to 2 s, and the CLI must get the response within its 3 s timeout. */
const submitTimeoutMs = 2_500;
/** The time that in-flight requests get to finish. */
const closeGraceMs = 500;

/** Anyone may ask for the document, so it is built once. */
let openApiText: Promise<string> | undefined;

export function createApi(options: ApiOptions): Api {
  const { handlers, clock, logger } = options;
  /** The signal aborts with the request, or before the client times out. */
  const within = (c: Context) => clock.timeout(submitTimeoutMs, c.req.raw.signal);
  const closing = new AbortController();
  const { token } = options;
  const tokens = typeof token === "string" ? () => [token] : token;
  let listeners = 0;
  const app = new Hono();

  const access = options.access ?? openAccess;
  const middleware = createAccessMiddleware(
    clock,
    access,
    (given) => isOneOf(tokens(), given),
    options.guard,
    options.keys,
  );
  const serve: ServeRoute = (name, handle) => {
    const { method, path } = routes[name];
    app.on(method.toUpperCase(), path, (c) =>
      middleware.pass(c, name, (authorized) => handle(c, authorized)),
    );
  };

  if (options.trust) guardProcesses(app, options.trust, (c) => isOneOf(tokens(), bearerOf(c) ?? ""));

  const limited = (maxSize: number) =>
    bodyLimit({
      maxSize,
      onError: () => refusal("HOLDFAST_REQUEST_TOO_LARGE", `a body may have at most ${maxSize} bytes`),
    });
  const [few, foreign, many] = [
    limited(bodyBytesMax),
    limited(foreignBytesMax),
    limited(2 * topologyBytesMax),
  ];
  app.use((c, next) => {
    // The middleware builds a web stream for each body, which costs more than a peer's whole request.
    const { headers } = c.req.raw;
    const isSmall =
      Number(headers.get("content-length") ?? Number.NaN) <= Math.min(bodyBytesMax, foreignBytesMax);
    if (isSmall && !headers.has("transfer-encoding")) return next();
    const isForeign = c.req.path.startsWith("/alarm/") || c.req.path === routes.login.path;
    return (c.req.path === routes.changeTopology.path ? many : isForeign ? foreign : few)(c, next);
  });
  // An hour of samples.
  app.use(routes.recent.path, compress());
  app.use(routes.outcomeHistory.path, compress());
  serve("live", (c) => c.json({ live: true }));
  serve("ready", (c) => {
    const { ready, because, replay } = handlers.ready();
    if (ready) return c.json({ ready, ...(replay && { replay }) });
    return refusal("HOLDFAST_REQUEST_UNAVAILABLE", because);
  });
  serve("metrics", (c) => c.body(handlers.metrics(), 200, { "content-type": "text/plain; version=0.0.4" }));
  serve("openapi", async (c) => {
    openApiText ??= openApi().then((document) => JSON.stringify(document));
    return c.body(await openApiText, 200, { "content-type": "application/json" });
  });
  serve("status", (c) => c.json(handlers.status()));
  serve("recent", (c) => c.json(handlers.recent()));
  serve("outcomeHistory", (c) =>
    found(c, "service or data store", handlers.outcomeHistory(c.req.param("id") ?? "")),
  );
  serve("outcomeReport", (c, { body }) => c.json(handlers.outcomeReport(body.edges)));
  serve("actions", async (c) => c.json(await handlers.actions()));
  serve("outlook", (c) => c.json(handlers.outlook()));
  serve("checks", (c) => c.json(handlers.checks()));
  serve("routers", async (c) => c.json(await handlers.routers()));
  serve("purgeCache", async (c, { body: { service } }) => {
    const edges = await handlers.purgeCaches(service);
    return edges === null ? invalid(`the topology has no service ${service}`) : c.json(edges);
  });
  serve("sessions", async (c) => c.json(await handlers.sessions()));
  serve("submit", async (c, { body, actor }) => {
    const key = c.req.header("idempotency-key");
    if (key !== undefined && !isKey(key)) return invalid("Idempotency-Key: 1 to 255 printable characters");
    const outcome = await handlers.submit(requestId(key), body, within(c), ownerOfRequest(c, actor));
    if (outcome.kind === "refused") return problemResponse(outcome.problem);
    const { record, repeated } = outcome;
    if (repeated && !isRetryOf(record, body)) {
      return invalid(`Idempotency-Key: was used for another request (${record.kind}, ${record.id})`);
    }
    return c.json(record, repeated ? 200 : 202, { location: `/v1/requests/${record.id}` });
  });
  serve("request", async (c) => found(c, "request", await handlers.request(id(c))));
  serve("level", async (c, { body }) => reply(c, "record", await handlers.degrade(id(c), body, within(c))));
  serve("drain", async (c, { body, actor }) =>
    reply(c, "record", await handlers.drain(id(c), body, within(c), ownerOfRequest(c, actor))),
  );
  serve("queue", async (c, { body }) => c.json(await handlers.queue(body, within(c))));
  serve("cancelOperation", async (c, { body }) =>
    reply(c, "operation", await handlers.cancelOperation(id(c), body, within(c))),
  );
  serve("acknowledge", async (c, { body }) => done(c, await handlers.acknowledge(body.by, within(c))));
  serve("silence", async (c, { body }) => done(c, await handlers.silence(body, within(c))));
  serve("review", async (c) => found(c, "review", await handlers.review(id(c))));
  serve("changeReview", async (c, { body }) =>
    done(c, await handlers.changeReview(id(c), withRequestId(c, body), within(c))),
  );
  serve("settle", async (c, { body }) => done(c, await handlers.settle(id(c), body, within(c))));
  serve("lostVersions", async (c) => c.json(await handlers.lostVersions()));
  serve("settleVersion", async (c, { body }) => done(c, await handlers.settleVersion(id(c), body)));
  serve("drills", async (c) => c.json(await handlers.drills()));
  serve("fileDrill", async (c, { body: { by, ...drill } }) =>
    done(c, await handlers.fileDrill(drill, by, within(c))),
  );
  serve("requestBackup", async (c, { body }) =>
    done(c, (await handlers.requestBackup(body, within(c))) ?? ""),
  );
  serve("faults", (c) => c.json(handlers.faults()));
  serve("injectFault", async (c, { body, actor }) =>
    reply(c, "order", await handlers.injectFault(body, within(c), ownerOfRequest(c, actor))),
  );
  serve("stopFault", async (c, { body }) => reply(c, "order", await handlers.stopFault(body.by, within(c))));
  serve("readiness", async (c) => c.json(await handlers.readiness()));
  serve("trends", async (c) => c.json(await handlers.trends()));
  serve("plans", (c) => c.json(handlers.plans()));
  serve("checkPlans", async (c) => c.json(await handlers.checkPlans()));
  serve("runs", (c) => c.json(handlers.runs()));
  serve("run", (c) => found(c, "run", handlers.runs().find((run) => run.id === id(c)) ?? null));
  serve("startRun", async (c, { body, actor }) => {
    const key = c.req.header("idempotency-key");
    if (key !== undefined && !isKey(key)) return invalid("Idempotency-Key: 1 to 255 printable characters");
    return reply(
      c,
      "view",
      await handlers.startRun(requestId(key), body, within(c), ownerOfRequest(c, actor)),
    );
  });
  serve("answerRun", async (c, { body, actor }) => {
    const whyNot = ({ by }: { readonly by: string }) => approvalRefusal(actor, by, access.people);
    return reply(c, "view", await handlers.answerRun(id(c), withRequestId(c, body), whyNot, within(c)));
  });
  serve("tryNotifier", async (c, { body }) => {
    const because = await handlers.tryNotifier(id(c), body.by, c.req.raw.signal);
    return because === null ? found(c, "notifier", null) : done(c, because, "HOLDFAST_MESSAGE_NOT_TAKEN");
  });
  serve("secrets", async (c) => {
    const view = await handlers.secrets();
    const given = bearerOf(c) ?? "";
    const isTokenOld = isOneOf(tokens(), given) && !isOneOf(tokens().slice(0, 1), given);
    return c.json({ ...view, ...(isTokenOld && { isTokenOld }) });
  });
  serve("changeSecrets", async (c, { body, actor }) => {
    const outcome = await handlers.changeSecrets(body, within(c), ownerOfRequest(c, actor));
    if (outcome.kind === "refused") return problemResponse(outcome.problem);
    const { number, because } = outcome;
    return c.json({ number, because });
  });
  const noKeys = () => refusal("HOLDFAST_REQUEST_UNAVAILABLE", "this agent issues no certificates or keys");
  serve("issueCertificate", async (c, { body }) =>
    options.keys ? reply(c, "response", await options.keys.issueCertificate(body)) : noKeys(),
  );
  serve("hostSecrets", async (c, { body }) => {
    if (!options.keys) return noKeys();
    const caller = callerOf(c);
    if (caller?.role !== "agent")
      return refusal("HOLDFAST_REQUEST_PROCESS", "this route needs an agent's certificate");
    return reply(c, "response", await options.keys.secretsFor(caller.region, body.etcdCertificate));
  });
  const noRollout = () =>
    refusal("HOLDFAST_REQUEST_UNAVAILABLE", "this agent does not support topology rollouts");
  serve("topology", (c) => (options.rollout ? c.json(options.rollout.view()) : noRollout()));
  serve("changeTopology", async (c, { body, actor }) => {
    if (!options.rollout) return noRollout();
    // Only the CLI looks the number up for its user. Any other client has named the rollout.
    const order =
      "number" in body && c.req.header(originHeader) === undefined ? { ...body, isNamed: true } : body;
    return reply(c, "view", await options.rollout.change(order, c.req.raw.signal, ownerOfRequest(c, actor)));
  });
  serve("incidents", async (c) => c.json(await handlers.incidents()));
  serve("incident", async (c) => found(c, "incident", await handlers.incident(id(c))));
  serve("peer", async (c, { body }) => c.json(await handlers.peer(body)));
  serve("seal", (c, { body }) => {
    handlers.seal(body);
    return c.body(null, 204);
  });
  serve("majorUpgrades", (c) => c.json(handlers.majorUpgrades()));
  serve("upgradeMajor", async (c, { body, actor }) =>
    reply(c, "record", await handlers.upgradeMajor(body, within(c), ownerOfRequest(c, actor))),
  );
  serve("upgradePiece", async (c, { body }) => {
    const bytes = await handlers.upgradePiece(body.member, body.index);
    return found(c, "piece", bytes && { bytes: bytes.toString("base64") });
  });
  serve("hotPages", async (c, { body }) => c.json(await handlers.hotPages(body.member)));
  serve("refreshCopy", async (c, { body }) => c.json(await handlers.refreshCopy(body.member, body.name)));
  serve("topUpCache", async (c, { body }) => c.json(await handlers.topUpCache(body.member, body.request)));
  serve("wal", async (c, { body }) => {
    const piece = await handlers.wal(body, c.req.raw.signal);
    return found(c, "copy of the WAL", piece && { ...piece, bytes: piece.bytes.toString("base64") });
  });
  serveCurrentUser(serve, access);
  if (options.access)
    serveAuthRoutes(serve, options.access, (request, confirmed) => app.fetch(request, { confirmed }));
  serve("events", (c) => {
    if (listenersMax <= listeners) {
      const detail = `${listeners} clients are already subscribed to the events of this agent`;
      return problemResponse(problem("HOLDFAST_REQUEST_UNAVAILABLE", detail), { "retry-after": "5" });
    }
    listeners += 1;
    return streamSSE(c, async (stream) => {
      const gone = new AbortController();
      stream.onAbort(() => gone.abort());
      const signal = AbortSignal.any([closing.signal, gone.signal]);
      const keepAlive = () =>
        clock.after(keepAliveMs, () => {
          if (!middleware.isAuthenticated(c)) return gone.abort();
          void stream.write(": still here\n\n").catch(() => {});
          cancel = keepAlive();
        });
      let cancel = keepAlive();
      try {
        await stream.write(": welcome\n\n");
        for await (const event of handlers.events(signal, c.req.header("last-event-id") ?? null)) {
          if (signal.aborted || !middleware.isAuthenticated(c)) break;
          await stream.writeSSE({ id: event.id, event: event.kind, data: JSON.stringify(event.data) });
        }
      } finally {
        cancel();
        listeners -= 1;
      }
    });
  });
  app.notFound(async (c) => {
    const other = await options.otherwise?.(c.req.raw);
    return other ?? refusal("HOLDFAST_REQUEST_UNKNOWN", `${c.req.method} ${c.req.path} is not an API route`);
  });
  app.onError((error, c) => {
    logger("an API handler failed", { method: c.req.method, path: c.req.path, error: error.stack });
    return refusal("HOLDFAST_REQUEST_FAILED", `${c.req.method} ${c.req.path}: ${error.message}`);
  });

  let server: Server | null = null;
  let handle: Api["fetch"] = app.fetch;
  return {
    fetch: app.fetch,
    delegateTo(other) {
      handle = other.fetch;
      closing.abort();
    },
    async listen(address) {
      const created = createAdaptorServer({
        fetch: (request, env) => handle(request, env),
        // The default for requests without a Host header, such as a load balancer's HTTP/1.0 check of
        // `/readyz`.
        hostname: "localhost",
      }) as Server;
      // Legitimate clients send their headers at once. A slow client must not hold a socket.
      created.headersTimeout = 5_000;
      created.requestTimeout = 10_000;
      created.keepAliveTimeout = keptMs;
      if (options.trust) serveTlsAndPlain(created, options.trust.live);
      await bind(created, address);
      server = created;
      const { port } = created.address() as { port: number };
      return { host: address.host, port };
    },
    async close() {
      closing.abort();
      if (server === null) return;
      const closed = new Promise((done) => server?.close(done));
      server.closeIdleConnections();
      await closed.finally(clock.after(closeGraceMs, () => server?.closeAllConnections()));
    },
  };
}

const isKey = (text: string) => /^[!-~]{1,255}$/.test(text);

/** Responds with one field of the outcome, or with its problem. */
function reply<K extends string>(c: Context, field: K, outcome: Refused | Record<NoInfer<K>, object>) {
  return "problem" in outcome ? problemResponse(outcome.problem) : c.json<object>(outcome[field]);
}

/** Derives the ID from the idempotency key, so that a key identifies the same request on every agent. */
function requestId(key: string | undefined): string {
  if (key === undefined) return randomBytes(8).toString("hex");
  return createHash("sha256").update(key).digest("hex").slice(0, 16);
}

/** The body is part of the ID, so a key that is reused for another change does not hide that change. */
function withRequestId<B extends object>(c: Context, body: B): B & { readonly request?: string } {
  const key = c.req.header("idempotency-key");
  return key === undefined ? body : { ...body, request: requestId(`${key} ${JSON.stringify(body)}`) };
}

function isRetryOf(record: RequestRecord, body: RequestBody): boolean {
  return (
    isSameRequest(record, body) &&
    (body.ifEpoch === 0 ||
      record.ifEpoch === body.ifEpoch ||
      // A restart that outlives a failover goes on in the next epoch (`core/machine/restart-request.ts`).
      (record.kind === "restart" && body.ifEpoch < record.ifEpoch))
  );
}

function invalid(detail: string): Response {
  return refusal("HOLDFAST_REQUEST_INVALID", detail);
}

/** `because` is the reason for a refusal, or an empty string on success. */
function done(c: Context, because: string, code: RequestErrorCode = "HOLDFAST_REQUEST_CONFLICT"): Response {
  return because === "" ? c.body(null, 204) : refusal(code, because);
}

function id(c: Context): string {
  return c.req.param("id") ?? "";
}

function found(c: Context, what: string, value: unknown): Response {
  if (value !== null && value !== undefined) return c.json(value as object);
  return refusal("HOLDFAST_REQUEST_UNKNOWN", `there is no ${what} ${id(c)}`);
}

/** Compares in constant time. */
function isOneOf(tokens: readonly string[], given: string): boolean {
  const sum = (text: string) => createHash("sha256").update(text).digest();
  const found = sum(given);
  return tokens.map((token) => timingSafeEqual(found, sum(token))).includes(true);
}

function bind(server: Server, address: Address): Promise<void> {
  const [host, port] = [localHost(address.host), address.port];
  return listenOnAll(server, address).catch((error: NodeJS.ErrnoException) => {
    const why = error.code === "EADDRINUSE" ? "another process listens there" : error.message;
    throw new HoldfastError("HOLDFAST_ADDRESS_UNUSABLE", `cannot listen on ${host}:${port}: ${why}`, error);
  });
}
