/** The routes of the API: the one table that the server serves and `/v1/openapi.json` describes. */

import { setImmediate as nextTurn } from "node:timers/promises";
import { z } from "zod";
import type { Action } from "../../core/auth/rules.ts";
import { alertRoutes } from "../../features/alerts/routes.ts";
import { archiveRoutes } from "../../features/archive/routes.ts";
import { authRoutes } from "../../features/auth/routes.ts";
import { faultRoutes } from "../../features/drills/routes.ts";
import { majorUpgradeRoutes } from "../../features/major-upgrade/routes.ts";
import { operationRoutes } from "../../features/operations/routes.ts";
import { outcomeRoutes } from "../../features/outcomes/routes.ts";
import { planRoutes } from "../../features/plans/routes.ts";
import { rolloutRoutes } from "../../features/rollout/routes.ts";
import { secretsRoutes } from "../../features/secrets/routes.ts";
import { followingStateRoutes } from "../../features/singletons/routes.ts";
import { warmingRoutes } from "../../features/warming/routes.ts";
import { by, idempotencyKey, readRoute, writeRoute } from "../../runtime/routes.ts";
import {
  drainResponse,
  incidentResponse,
  incidentsResponse,
  levelResponse,
  liveResponse,
  peerResponse,
  problemDetails,
  readyResponse,
  requestResponse,
  routersResponse,
  sessionsResponse,
  walResponse,
} from "./responses.ts";
import { reviewRoutes } from "./review-routes.ts";
import {
  drainBodySchema,
  levelBodySchema,
  peerRequestSchema,
  requestBodySchema,
  sealNoticeSchema,
  walRequestSchema,
} from "./schema.ts";
import statusSchema from "./status.schema.json" with { type: "json" };

/** A query or header parameter that a route reads in addition to the common ones. */
interface Parameter {
  readonly in: "query" | "header";
  readonly name: string;
  readonly description: string;
  readonly schema: object;
}

export interface Route {
  readonly method: "get" | "post" | "put";
  /** As Hono writes it: `/v1/requests/:id`. */
  readonly path: string;
  readonly summary: string;
  /**
   * The actions of `core/auth/rules.ts` that a request may perform (DOOR-1). If empty, the route is public
   * and needs no token.
   */
  readonly needs: readonly Action[];
  readonly requestSchema: z.ZodType | null;
  readonly reads?: readonly Parameter[];
  readonly answers: Readonly<Record<number, string>>;
  /** The schema of a successful response, or null if it has no JSON body. */
  readonly responseSchema: z.ZodType | null;
  readonly contentType: string;
}

const json = "application/json";
const open = { ...readRoute, needs: [] } as const;

export const routes = {
  live: {
    ...open,
    path: "/livez",
    responseSchema: liveResponse,
    summary: "Whether the agent is alive",
    answers: { 200: "the agent is alive" },
  },
  ready: {
    ...open,
    path: "/readyz",
    responseSchema: readyResponse,
    summary: "Whether the agent can take part in failover decisions",
    answers: { 200: "the agent is ready", 503: "the agent is not ready; the response gives the reason" },
  },
  metrics: {
    ...open,
    path: "/metrics",
    responseSchema: null,
    summary: "Prometheus metrics",
    contentType: "text/plain",
    answers: { 200: "text format 0.0.4" },
  },
  status: {
    ...readRoute,
    path: "/v1/status",
    responseSchema: z.lazy(() => z.fromJSONSchema(statusSchema as z.core.JSONSchema.JSONSchema)),
    summary: "Status of the whole installation, as this agent sees it",
    answers: { 200: "a StatusView" },
  },
  routers: {
    ...readRoute,
    path: "/v1/routers",
    responseSchema: routersResponse,
    summary: "The data planes of this region: their routing tables and capabilities",
    answers: { 200: "a RoutersView" },
  },
  purgeCache: {
    ...writeRoute,
    path: "/v1/cache/purge",
    responseSchema: z.array(z.looseObject({ edge: z.string(), isPurged: z.boolean(), because: z.string() })),
    summary: "Empty the response caches of this host's edges, for one service or all",
    needs: ["purge"],
    requestSchema: z.strictObject({ service: z.string().nullable().default(null), by }),
    answers: { 200: "the result of each edge", 422: "the topology has no such service" },
  },
  sessions: {
    ...readRoute,
    path: "/v1/sessions",
    responseSchema: sessionsResponse,
    summary: "PostgreSQL's clients in this region, with their own addresses",
    answers: { 200: "an array of MemberSessions" },
  },
  submit: {
    ...writeRoute,
    path: "/v1/requests",
    responseSchema: requestResponse,
    summary: "Request a switchover, failback, approval, mode change, reseed or restore",
    needs: ["switchover", "failback", "approve", "allow-data-loss", "reseed", "restart", "restore"],
    requestSchema: requestBodySchema,
    reads: [idempotencyKey("the request is processed")],
    answers: {
      200: "repeated Idempotency-Key: the outcome of the first request",
      202: "accepted; see the Location header",
      409: "refused: a rule forbids the request, or the epoch has changed",
      422: "the body is not a valid request",
      504: "the control store has not confirmed the request: send it again with the same Idempotency-Key",
    },
  },
  request: {
    ...readRoute,
    path: "/v1/requests/:id",
    responseSchema: requestResponse,
    summary: "The outcome of a request",
    answers: { 200: "a RequestRecord", 404: "no record has this id" },
  },
  level: {
    method: "put",
    path: "/v1/levels/:id",
    responseSchema: levelResponse,
    summary: "Set a degradation level for a service",
    needs: ["degrade"],
    requestSchema: levelBodySchema,
    contentType: json,
    answers: {
      200: "a LevelRecord: this level change and earlier ones",
      422: "no such service, no such level, or an invalid body",
      503: "the request could not be saved to the control store",
      504: "the control store has not confirmed the write",
    },
  },
  drain: {
    method: "put",
    path: "/v1/drains/:id",
    responseSchema: drainResponse,
    summary: "Drain a region, or stop draining it",
    needs: ["drain"],
    requestSchema: drainBodySchema,
    contentType: json,
    answers: {
      200: "a DrainRecord: this drain request and earlier ones",
      409: "refused: the other regions lack the capacity, or the region is in maintenance",
      422: "no such region or service, or an invalid body",
      503: "the request could not be saved to the control store",
      504: "the control store has not confirmed the write",
    },
  },
  ...alertRoutes,
  ...secretsRoutes,
  ...rolloutRoutes,
  incidents: {
    ...readRoute,
    path: "/v1/incidents",
    responseSchema: incidentsResponse,
    summary: "All incidents, the newest first",
    answers: { 200: "a list" },
  },
  incident: {
    ...readRoute,
    path: "/v1/incidents/:id",
    responseSchema: incidentResponse,
    summary: "One incident with its evidence",
    answers: { 200: "the incident", 404: "no record has this id" },
  },
  peer: {
    ...writeRoute,
    path: "/v1/peer",
    responseSchema: peerResponse,
    summary: "Another region's agent requests a promise not to vote on lease expiry (LEASE-6)",
    needs: ["process"],
    requestSchema: peerRequestSchema,
    answers: { 200: "a PeerAnswer", 422: "the body is not a valid promise request" },
  },
  seal: {
    ...writeRoute,
    path: "/v1/peer/seal",
    responseSchema: null,
    summary: "Another region's agent reports that its member is sealed, or has stopped being primary",
    needs: ["process"],
    requestSchema: sealNoticeSchema,
    answers: { 204: "accepted", 422: "the body is not a valid notification" },
  },
  wal: {
    ...writeRoute,
    path: "/v1/peer/wal",
    responseSchema: walResponse,
    summary: "Another region's agent reads the newest WAL from this region's WAL copy (PROOF-8)",
    needs: ["process"],
    requestSchema: walRequestSchema,
    answers: {
      200: "a WalChunk",
      404: "no WAL copy has this name",
      422: "the body is not a valid promise request",
    },
  },
  events: {
    ...readRoute,
    path: "/v1/events",
    responseSchema: null,
    summary: "The agent's events, as server-sent events",
    reads: [
      {
        in: "header",
        name: "Last-Event-ID",
        description: "resume the stream after this event",
        schema: { type: "string" },
      },
    ],
    contentType: "text/event-stream",
    answers: { 200: "a stream", 503: "too many listeners" },
  },
  ...reviewRoutes,
  ...outcomeRoutes,
  ...faultRoutes,
  ...archiveRoutes,
  ...majorUpgradeRoutes,
  ...warmingRoutes,
  ...followingStateRoutes,
  ...planRoutes,
  ...operationRoutes,
  ...authRoutes,
  openapi: {
    ...open,
    path: "/v1/openapi.json",
    responseSchema: null,
    summary: "This description",
    answers: { 200: "OpenAPI 3.1" },
  },
} as const satisfies Readonly<Record<string, Route>>;

export type RouteName = keyof typeof routes;

/** The body that a route takes, as its schema reads it. */
export type BodyOf<N extends RouteName> = (typeof routes)[N]["requestSchema"] extends infer S extends
  z.ZodType
  ? z.output<S>
  : null;

/** Responses may have more fields than are described. */
const described = (response: z.ZodType) => z.toJSONSchema(response, { io: "output" });

/** Describes one route in each turn of the event loop, because all of them take longer than an agent may pause. */
export async function openApi(): Promise<object> {
  const problemSchema = described(problemDetails);
  const paths: Record<string, Record<string, object>> = {};
  for (const [operationId, route] of Object.entries(routes) as [string, Route][]) {
    await nextTurn();
    const path = route.path.replace(/:(\w+)/g, "{$1}");
    const inPath = [...route.path.matchAll(/:(\w+)/g)].map(([, name]) => ({
      name,
      in: "path",
      required: true,
      schema: { type: "string" },
    }));
    const isOpen = route.needs.length === 0;
    const problems = {
      ...(!isOpen && {
        401: "no token, or a wrong one",
        403: "a rule forbids the action, or requires a second user",
      }),
      ...(route.requestSchema !== null && {
        413: "the body is too large",
        422: "the body does not match the schema",
      }),
      default: "the request failed; the response gives the reason",
    };
    const responses = Object.entries({ ...problems, ...route.answers }).map(([status, description]) => {
      if (status === "default" || Number(status) >= 400)
        return [status, { description, content: { "application/problem+json": { schema: problemSchema } } }];
      if (Number(status) === 204) return [status, { description }];
      const body = route.responseSchema === null ? {} : { schema: described(route.responseSchema) };
      return [status, { description, content: { [route.contentType]: body } }];
    });
    paths[path] = {
      ...paths[path],
      [route.method]: {
        operationId,
        summary: route.summary,
        parameters: [...inPath, ...(route.reads ?? [])],
        security: isOpen ? [] : [{ token: [] }],
        "x-holdfast-needs": route.needs,
        ...(route.requestSchema === null
          ? {}
          : {
              requestBody: {
                required: true,
                content: { [json]: { schema: z.toJSONSchema(route.requestSchema, { io: "input" }) } },
              },
            }),
        responses: Object.fromEntries(responses),
      },
    };
  }
  return {
    openapi: "3.1.0",
    info: {
      title: "Holdfast agent",
      version: "1",
      license: { name: "Apache-2.0", identifier: "Apache-2.0" },
    },
    components: { securitySchemes: { token: { type: "http", scheme: "bearer" } } },
    paths,
  };
}
