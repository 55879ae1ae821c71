/**
 * The API's access middleware. It authenticates, authorizes and audits each request, so handlers need no
 * checks of their own.
 *
 * - DOOR-1. A route names the actions that its requests can perform. A route that names none is public.
 * - DOOR-2. The sender named in a body is used only with the shared token, and is marked as unverified.
 * - Users' actions, including refused ones, are audited before the response is sent.
 */

import type { Context } from "hono";
import {
  type GuardrailResult,
  isOverridden,
  overridersOf,
  type PlannedAction,
} from "../../core/auth/guardrails.ts";
import {
  type Action,
  type Authorization,
  authorizeAction,
  confirmersFor,
  rules,
} from "../../core/auth/rules.ts";
import {
  type Actor,
  lastLogoutHeader,
  noUsers,
  type Role,
  type UsersRecord,
} from "../../core/model/access/users.ts";
import { originHeader } from "../../core/model/operations/operation.ts";
import type { Access } from "../../features/auth/handlers.ts";
import type { Identified } from "../../features/auth/users.ts";
import type { AuditNote } from "../../ports/audit.ts";
import type { Clock } from "../../ports/clock.ts";
import { problem, problemResponse, refusal } from "../../runtime/problem.ts";
import { actionOf, type RequestedAction } from "./actions.ts";
import { parseBody } from "./body.ts";
import { callerOf, type HostKeys, loginRoutes, sharedTokenRefusal, signedActions } from "./host-keys.ts";
import type { BodyOf, RouteName } from "./routes.ts";
import { type Route, routes } from "./routes.ts";
import { sessionOf } from "./session-cookie.ts";

/** Only the regions' shared token is valid, and allows everything. */
export const openAccess: Access = {
  identify: () => ({ kind: "unknown", because: "the bearer token does not match the agent's token" }),
  lastLogoutAt: () => 0,
  people: noUsers,
  services: [],
  epochOf: () => 0,
  note: async () => undefined,
  propose: async () => "there is no record of users",
};

/**
 * Calls between agents are too frequent to audit. A confirmation is audited as the action that it confirms.
 */
const isAudited = (act: Action) => !("reads" in rules[act]) && act !== "process" && act !== "confirm";
/**
 * Rate-limits audit entries for refusals per user and action, so that a looping script cannot flood the log.
 */
const refusedEveryMs = 60_000;
const refusalsMax = 1000;

const unlimited = { services: [], regions: [] };

const sharedTokenActor: Actor = {
  name: "shared token",
  how: "shared-token",
  grant: { role: "admin", ...unlimited },
};

/** The authorized request that a handler receives. */
export interface RequestContext<B> {
  /** The body, validated against the route's schema. Its `by` field is the sender (DOOR-2). */
  readonly body: B;
  readonly actor: Actor;
  /** The unverified sender from the original body. */
  readonly claimedSender: string;
}

/** Who owns the operation that a request starts: an account, or the origin that a client with the shared token reports. */
export function ownerOfRequest(c: Context, actor: Actor): string {
  return actor.how === "shared-token" ? (c.req.header(originHeader) ?? "").slice(0, 200) : actor.name;
}

/** Carries the actor of a request that the API replays internally after a second user confirmed it. */
export interface ConfirmedRequest {
  readonly confirmed?: Actor;
}

/** Registers a route's handler behind the access middleware. */
export type ServeRoute = <N extends RouteName>(
  name: N,
  handler: (c: Context, request: RequestContext<BodyOf<N>>) => Response | Promise<Response>,
) => void;

export interface AccessMiddleware {
  /** Whether the request's token is still valid. Streaming responses check this before each message. */
  isAuthenticated(c: Context): boolean;
  /** Runs `handler` if the sender is authorized. */
  pass<N extends RouteName>(
    c: Context,
    name: N,
    handler: (request: RequestContext<BodyOf<N>>) => Response | Promise<Response>,
  ): Promise<Response>;
}

export interface Guard {
  /** Returns the request's own action, or the actions of its plan's steps. */
  actionsOf(requested: RequestedAction, body: unknown): readonly PlannedAction[];
  /** Returns the guardrails' objection to these actions, if any. */
  checkGuardrails(actions: readonly PlannedAction[]): GuardrailResult | null;
}

const unguarded: Guard = { actionsOf: () => [], checkGuardrails: () => null };

const noKey = () =>
  refusal("HOLDFAST_REQUEST_NO_KEY", "a witness cannot sign topologies, users, sessions or rotations");

export function createAccessMiddleware(
  clock: Clock,
  access: Access,
  isSharedToken: (token: string) => boolean,
  guard: Guard = unguarded,
  keys?: HostKeys,
): AccessMiddleware {
  const refusals = new Map<string, number>();

  const authenticate = (c: Context): Identified => {
    const { confirmed } = (c.env ?? {}) as ConfirmedRequest;
    if (confirmed) return { kind: "known", actor: confirmed, until: null };
    const token = bearerOf(c);
    if (token === undefined) {
      // COOKIE-1
      const session = sessionOf(c);
      if (session !== undefined) return access.identify(session);
      return { kind: "unknown", because: "the request has no bearer token" };
    }
    if (isSharedToken(token)) return { kind: "known", actor: sharedTokenActor, until: null };
    const found = access.identify(token);
    const knownLogoutAt = Number(c.req.header(lastLogoutHeader) ?? Number.POSITIVE_INFINITY);
    return found.kind === "known" && knownLogoutAt < access.lastLogoutAt(found.actor.name)
      ? { kind: "unknown", because: `${found.actor.name} has logged out` }
      : found;
  };

  const authorize = (actor: Actor, { act, on }: Pick<RequestedAction, "act" | "on">): Authorization =>
    authorizeAction(actor, act, on, access.people.sharedToken, access.services);

  const writeAuditEntry = async (
    actor: Actor,
    requested: RequestedAction,
    body: unknown,
    more: Partial<AuditNote>,
  ) => {
    const { act, on, did } = requested;
    const { by, why = "" } = (body ?? {}) as { readonly by?: string; readonly why?: string };
    await access.note({
      who: actor.name,
      how: actor.how,
      act: did,
      on: on.dataStore ?? on.service ?? on.region ?? "",
      outcome: "done",
      why,
      epoch: on.dataStore === undefined ? 0 : access.epochOf(on.dataStore),
      ...more,
      evidence: {
        rule: act,
        ...(actor.how === "shared-token" && by !== undefined && { says: by }),
        ...(actor.confirmedBy !== undefined && { confirmedBy: actor.confirmedBy }),
        ...more.evidence,
      },
    });
  };

  const refuse = async (actor: Actor, requested: RequestedAction, body: unknown, because: string) => {
    const key = `${actor.name} ${requested.act}`;
    const now = clock.now();
    if (refusedEveryMs <= now - (refusals.get(key) ?? Number.NEGATIVE_INFINITY)) {
      if (refusalsMax <= refusals.size) refusals.clear();
      refusals.set(key, now);
      await writeAuditEntry(actor, requested, body, { outcome: "refused", evidence: { because } });
    }
    return refusal("HOLDFAST_REQUEST_FORBIDDEN", because);
  };

  const propose = async (
    c: Context,
    actor: Actor,
    requested: RequestedAction,
    body: unknown,
    because: string,
    needs?: readonly Role[],
  ) => {
    if (keys?.canSign() === false) return noKey();
    const { why = "" } = (body ?? {}) as { readonly why?: string };
    const proposal = await access.propose({
      act: requested.did,
      on: requested.on,
      by: actor.name,
      how: actor.how,
      grant: actor.grant,
      why,
      ...(needs && { needs }),
      request: { method: c.req.method, path: c.req.path, body: JSON.stringify(body) },
    });
    if (typeof proposal === "string")
      return refusal("HOLDFAST_REQUEST_UNAVAILABLE", `${because}, but ${proposal}`);
    await writeAuditEntry(actor, requested, body, {
      id: `asked/${proposal.id}`,
      outcome: "asked",
      evidence: { proposal: proposal.id },
    });
    const names = confirmersFor(access.people, actor.name, needs);
    const who =
      names.length > 0
        ? names.slice(0, 5).join(" or ")
        : `another ${(needs ?? ["approver", "admin"]).join(" or ")}`;
    return refusal(
      "HOLDFAST_REQUEST_NEEDS_SECOND",
      `${because}. ${who} can run "holdfast auth confirm ${proposal.id}" until ${new Date(proposal.until).toISOString()}`,
    );
  };

  /** DOOR-2 */
  const requestContext = <B>(body: unknown, actor: Actor): RequestContext<B> => {
    const { by: claimedSender } = (body ?? {}) as { readonly by?: unknown };
    if (typeof claimedSender !== "string") return { body: body as B, actor, claimedSender: "" };
    return {
      body: { ...(body as object), by: senderName(claimedSender, actor, access.people) } as B,
      actor,
      claimedSender,
    };
  };

  return {
    isAuthenticated: (c) => authenticate(c).kind === "known",
    async pass(c, name, handler) {
      const { needs, requestSchema }: Route = routes[name];
      if (loginRoutes.has(name) && keys?.canSign() === false) return noKey();
      if (needs.length === 0) {
        const parsed = await parseBody(c, requestSchema);
        return parsed.kind === "refused"
          ? problemResponse(parsed.problem)
          : await handler(requestContext(parsed.value, sharedTokenActor));
      }
      const found = authenticate(c);
      if (found.kind === "unknown")
        return problemResponse(
          problem("HOLDFAST_REQUEST_UNAUTHENTICATED", `${c.req.path}: ${found.because}`),
          { "www-authenticate": `Bearer realm="holdfast"` },
        );
      const { actor } = found;
      const parsed = await parseBody(c, requestSchema);
      if (parsed.kind === "refused") {
        // Only a sender who is authorized for one of the route's actions sees validation errors.
        const results = needs.map((act) =>
          authorize({ ...actor, grant: { ...actor.grant, ...unlimited } }, { act, on: {} }),
        );
        const refused = results.every(({ kind }) => kind === "refused") ? results[0] : undefined;
        if (refused?.kind !== "refused") return problemResponse(parsed.problem);
        return refusal("HOLDFAST_REQUEST_FORBIDDEN", refused.because);
      }
      const body = parsed.value;
      const id = c.req.param("id") ?? "";
      const requested = actionOf(name, needs, id, body, access.people);
      const authorization = authorize(actor, requested);
      if (authorization.kind === "refused")
        return await refuse(actor, requested, body, authorization.because);
      const wrongHost =
        keys && actor.how === "shared-token" && sharedTokenRefusal(keys, callerOf(c), name, requested.act);
      if (wrongHost) return await refuse(actor, requested, body, wrongHost);
      if (signedActions.has(requested.act) && keys?.canSign() === false) return noKey();
      if (authorization.kind === "needs-second")
        return await propose(c, actor, requested, body, authorization.because);
      const actions = isAudited(requested.act) ? guard.actionsOf(requested, body) : [];
      // PEOPLE-3: a plan does nothing that its starter may not do.
      for (const step of actions) {
        const found = authorize(actor, step);
        if (found.kind === "refused") return await refuse(actor, requested, body, found.because);
      }
      const objection = guard.checkGuardrails(actions);
      // GUARD-3
      if (objection && !isOverridden(objection, actor)) {
        const overriders = overridersOf(objection.guardrail);
        const { because } = objection;
        // GUARD-2. No confirmation is awaited: the client ends the maintenance without the failback instead.
        if (requested.maintenance === "end")
          return await refuse(actor, requested, body, `${because}. Run "holdfast failback" separately`);
        if (overriders.length === 0)
          return await refuse(actor, requested, body, `${because}. No role may override it`);
        if (actor.how !== "shared-token")
          return await propose(c, actor, requested, body, because, overriders);
        const how = `${overriders.join(" or ")} may override it for a user with an account; otherwise use "holdfast auth break-glass"`;
        return await refuse(actor, requested, body, `${because}. ${how}`);
      }
      const response = await handler(requestContext(body, actor));
      if (!isAudited(requested.act)) return response;
      const outcome = response.ok ? "done" : response.status === 504 ? "unknown" : null;
      // Only this route deduplicates by the key. On other routes, a reused key would hide a second action
      // from the audit log.
      const key = name === "submit" ? c.req.header("idempotency-key") : undefined;
      if (outcome !== null)
        await writeAuditEntry(actor, requested, body, {
          outcome,
          ...(objection && { evidence: { lifted: objection.guardrail.name } }),
          ...(key !== undefined && { id: `${name}/${key}/${outcome}` }),
        });
      return response;
    },
  };
}

/** Returns the sender's name for stored records. */
function senderName(claimedSender: string, actor: Actor, users: UsersRecord): string {
  if (actor.how === "shared-token") {
    // Without accounts, the name cannot be mistaken for that of an account.
    const hasNoUsers = users.accounts.length === 0 && users.provider === null;
    return hasNoUsers ? claimedSender : `${claimedSender} (shared token)`;
  }
  return actor.confirmedBy === undefined ? actor.name : `${actor.name}, confirmed by ${actor.confirmedBy}`;
}

export function bearerOf(c: Context): string | undefined {
  return /^Bearer ([!-~]+)$/i.exec(c.req.header("authorization") ?? "")?.[1];
}
