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
import { type Actor, noUsers, type Role, type UsersRecord } from "../../core/model/access/users.ts";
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
  people: noUsers,
  services: [],
  epochOf: () => 0,
  note: async () => undefined,
  propose: async () => "there is no record of users",
};

/**
 * Calls between agents are too frequent to audit. A confirmation is audited as the action that it confirms.
 */
const isWritten = (act: Action) => !("reads" in rules[act]) && act !== "process" && act !== "confirm";
/**
 * Rate-limits audit entries for refusals per user and action, so that a looping script cannot flood the log.
 */
const refusedEveryMs = 60_000;
const refusalsMax = 1000;

const unlimited = { services: [], regions: [] };

const shared: Actor = { name: "shared token", how: "shared-token", grant: { role: "admin", ...unlimited } };

/** The authorized request that a handler receives. */
export interface RequestContext<B> {
  /** The body, validated against the route's schema. Its `by` field is the sender (DOOR-2). */
  readonly body: B;
  readonly actor: Actor;
  /** The unverified sender from the original body. */
  readonly said: string;
}

/** Carries the actor of a request that the API replays internally after a second user confirmed it. */
export interface ConfirmedRequest {
  readonly confirmed?: Actor;
}

/** Registers a route's handler behind the access middleware. */
export type ServeRoute = <N extends RouteName>(
  name: N,
  answer: (c: Context, asking: RequestContext<BodyOf<N>>) => Response | Promise<Response>,
) => void;

export interface AccessMiddleware {
  /** Whether the request's token is still valid. Streaming responses check this periodically. */
  knows(c: Context): boolean;
  /** Runs `handler` if the sender is authorized. */
  pass<N extends RouteName>(
    c: Context,
    name: N,
    answer: (asking: RequestContext<BodyOf<N>>) => Response | Promise<Response>,
  ): Promise<Response>;
}

export interface Guard {
  /** Returns the request's own action, or the actions of its plan's steps. */
  does(asked: RequestedAction, body: unknown): readonly PlannedAction[];
  /** Returns the guardrails' objection to these actions, if any. */
  against(acts: readonly PlannedAction[]): GuardrailResult | null;
}

const unguarded: Guard = { does: () => [], against: () => null };

const noKey = () =>
  refusal("HOLDFAST_REQUEST_NO_KEY", "a witness cannot sign topologies, users, sessions or rotations");

export function createAccessMiddleware(
  clock: Clock,
  access: Access,
  isShared: (token: string) => boolean,
  guard: Guard = unguarded,
  keys?: HostKeys,
): AccessMiddleware {
  const refusals = new Map<string, number>();

  const whoAsks = (c: Context): Identified => {
    const { confirmed } = (c.env ?? {}) as ConfirmedRequest;
    if (confirmed) return { kind: "known", actor: confirmed, until: null };
    const token = bearerOf(c);
    if (token === undefined) {
      // COOKIE-1
      const session = sessionOf(c);
      if (session !== undefined) return access.identify(session);
      return { kind: "unknown", because: "the request has no bearer token" };
    }
    return isShared(token) ? { kind: "known", actor: shared, until: null } : access.identify(token);
  };

  const judge = (actor: Actor, { act, on }: Pick<RequestedAction, "act" | "on">): Authorization =>
    authorizeAction(actor, act, on, access.people.sharedToken, access.services);

  const note = async (actor: Actor, asked: RequestedAction, body: unknown, more: Partial<AuditNote>) => {
    const { act, on, did } = asked;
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

  const refuse = async (actor: Actor, asked: RequestedAction, body: unknown, because: string) => {
    const key = `${actor.name} ${asked.act}`;
    const now = clock.now();
    if (refusedEveryMs <= now - (refusals.get(key) ?? Number.NEGATIVE_INFINITY)) {
      if (refusalsMax <= refusals.size) refusals.clear();
      refusals.set(key, now);
      await note(actor, asked, body, { outcome: "refused", evidence: { because } });
    }
    return refusal("HOLDFAST_REQUEST_FORBIDDEN", because);
  };

  const propose = async (
    c: Context,
    actor: Actor,
    asked: RequestedAction,
    body: unknown,
    because: string,
    needs?: readonly Role[],
  ) => {
    if (keys?.canSign() === false) return noKey();
    const { why = "" } = (body ?? {}) as { readonly why?: string };
    const made = await access.propose({
      act: asked.did,
      on: asked.on,
      by: actor.name,
      how: actor.how,
      grant: actor.grant,
      why,
      ...(needs && { needs }),
      request: { method: c.req.method, path: c.req.path, body: JSON.stringify(body) },
    });
    if (typeof made === "string") return refusal("HOLDFAST_REQUEST_UNAVAILABLE", `${because}, but ${made}`);
    await note(actor, asked, body, {
      id: `asked/${made.id}`,
      outcome: "asked",
      evidence: { proposal: made.id },
    });
    const names = confirmersFor(access.people, actor.name, needs);
    const who =
      names.length > 0
        ? names.slice(0, 5).join(" or ")
        : `another ${(needs ?? ["approver", "admin"]).join(" or ")}`;
    return refusal(
      "HOLDFAST_REQUEST_NEEDS_SECOND",
      `${because}. ${who} can run "holdfast auth confirm ${made.id}" until ${new Date(made.until).toISOString()}`,
    );
  };

  /** DOOR-2 */
  const askingOf = <B>(body: unknown, actor: Actor): RequestContext<B> => {
    const { by: said } = (body ?? {}) as { readonly by?: unknown };
    if (typeof said !== "string") return { body: body as B, actor, said: "" };
    return { body: { ...(body as object), by: nameFor(said, actor, access.people) } as B, actor, said };
  };

  return {
    knows: (c) => whoAsks(c).kind === "known",
    async pass(c, name, answer) {
      const { needs, takes }: Route = routes[name];
      if (loginRoutes.has(name) && keys?.canSign() === false) return noKey();
      if (needs.length === 0) {
        const read = await parseBody(c, takes);
        return read.kind === "refused"
          ? problemResponse(read.problem)
          : await answer(askingOf(read.value, shared));
      }
      const found = whoAsks(c);
      if (found.kind === "unknown")
        return problemResponse(
          problem("HOLDFAST_REQUEST_UNAUTHENTICATED", `${c.req.path}: ${found.because}`),
          { "www-authenticate": `Bearer realm="holdfast"` },
        );
      const { actor } = found;
      const read = await parseBody(c, takes);
      if (read.kind === "refused") {
        // Only a sender who is authorized for one of the route's actions sees validation errors.
        const each = needs.map((act) =>
          judge({ ...actor, grant: { ...actor.grant, ...unlimited } }, { act, on: {} }),
        );
        const refused = each.every(({ kind }) => kind === "refused") ? each[0] : undefined;
        if (refused?.kind !== "refused") return problemResponse(read.problem);
        return refusal("HOLDFAST_REQUEST_FORBIDDEN", refused.because);
      }
      const body = read.value;
      const id = c.req.param("id") ?? "";
      const asked = actionOf(name, needs, id, body, access.people);
      const judgement = judge(actor, asked);
      if (judgement.kind === "refused") return await refuse(actor, asked, body, judgement.because);
      const wrongHost =
        keys && actor.how === "shared-token" && sharedTokenRefusal(keys, callerOf(c), name, asked.act);
      if (wrongHost) return await refuse(actor, asked, body, wrongHost);
      if (signedActions.has(asked.act) && keys?.canSign() === false) return noKey();
      if (judgement.kind === "needs-second") return await propose(c, actor, asked, body, judgement.because);
      const acts = isWritten(asked.act) ? guard.does(asked, body) : [];
      // PEOPLE-3: a plan does nothing that its starter may not do.
      for (const step of acts) {
        const found = judge(actor, step);
        if (found.kind === "refused") return await refuse(actor, asked, body, found.because);
      }
      const guarded = guard.against(acts);
      // Each step of a maintenance needs its own confirmation, except its end (GUARD-2). After this refusal,
      // clients request the steps individually.
      if (guarded && asked.isMaintenancePlan)
        return await refuse(actor, asked, body, `${guarded.because}. Its steps must be requested one by one`);
      // GUARD-3
      if (guarded && !isOverridden(guarded, actor)) {
        const lifters = overridersOf(guarded.guardrail);
        const { because } = guarded;
        if (lifters.length === 0)
          return await refuse(actor, asked, body, `${because}. No role may override it`);
        if (actor.how !== "shared-token") return await propose(c, actor, asked, body, because, lifters);
        const how = `${lifters.join(" or ")} may override it for a user with an account; otherwise use "holdfast auth break-glass"`;
        return await refuse(actor, asked, body, `${because}. ${how}`);
      }
      const response = await answer(askingOf(body, actor));
      if (!isWritten(asked.act)) return response;
      const outcome = response.ok ? "done" : response.status === 504 ? "unknown" : null;
      // Only this route deduplicates by the key. On other routes, a reused key would hide a second action
      // from the audit log.
      const key = name === "submit" ? c.req.header("idempotency-key") : undefined;
      if (outcome !== null)
        await note(actor, asked, body, {
          outcome,
          ...(guarded && { evidence: { lifted: guarded.guardrail.name } }),
          ...(key !== undefined && { id: `${name}/${key}/${outcome}` }),
        });
      return response;
    },
  };
}

/** Returns the sender's name for stored records. */
function nameFor(said: string, actor: Actor, people: UsersRecord): string {
  if (actor.how === "shared-token") {
    // Without accounts, the name cannot be mistaken for that of an account.
    const isAlone = people.accounts.length === 0 && people.provider === null;
    return isAlone ? said : `${said} (shared token)`;
  }
  return actor.confirmedBy === undefined ? actor.name : `${actor.name}, confirmed by ${actor.confirmedBy}`;
}

export function bearerOf(c: Context): string | undefined {
  return /^Bearer ([!-~]+)$/i.exec(c.req.header("authorization") ?? "")?.[1];
}
