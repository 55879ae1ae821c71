/** Handlers for the authentication and user routes. `access.ts` authorizes their requests. */

import { type Action, authorizeAction, confirmationRefusal, rules } from "../../core/auth/rules.ts";
import type { Actor } from "../../core/model/access/users.ts";
import type { Access, AuthHandlers } from "../../features/auth/handlers.ts";
import type { LoggedIn } from "../../features/auth/users.ts";
import { problemResponse, refusal } from "../../runtime/problem.ts";
import { bearerOf, type ConfirmedRequest, type ServeRoute } from "./access.ts";
import {
  clearSessionCookie,
  consoleUrlOf,
  consumeLoginCookie,
  sessionOf,
  setLoginCookie,
  setSessionCookie,
} from "./session-cookie.ts";

const linesMax = 1000;

/** The console asks for its user before anything else, also where the shared token is the only one. */
export function serveCurrentUser(serve: ServeRoute, access: Access): void {
  const permittedActions = (actor: Actor) =>
    (Object.keys(rules) as Action[]).filter((act) => {
      const { sharedToken } = access.people;
      const unscoped = { ...actor, grant: { ...actor.grant, services: [], regions: [] } };
      return authorizeAction(unscoped, act, {}, sharedToken, []).kind !== "refused";
    });

  serve("me", (c, { actor }) => {
    const found = access.identify(bearerOf(c) ?? sessionOf(c) ?? "");
    const until = found.kind === "known" ? found.until : null;
    const { name, how, grant } = actor;
    const lastLogoutAt = access.lastLogoutAt(name);
    return c.json({ name, how, ...grant, until, lastLogoutAt, may: permittedActions(actor) });
  });
}

/** `perform` dispatches an internal request on behalf of `actor`. */
export function serveAuthRoutes(
  serve: ServeRoute,
  access: Access & AuthHandlers,
  perform: (request: Request, actor: ConfirmedRequest["confirmed"]) => Response | Promise<Response>,
): void {
  serve("people", (c) => c.json(access.viewUsers()));
  serve("changePeople", async (c, { body: { by, ...change } }) => {
    const outcome = await access.changeUsers(change, by);
    return "code" in outcome ? problemResponse(outcome) : c.json(outcome);
  });
  serve("provider", (c) => {
    const { provider } = access.people;
    const { issuer, clientId } = provider ?? {};
    const providerInfo = provider && { issuer, clientId, hasSecret: access.clientSecret !== null };
    return c.json({ provider: providerInfo });
  });
  serve("login", async (c, { body }) => {
    try {
      if ("idToken" in body) return c.json(sessionBody(await access.login(body)));
      const { provider } = access.people;
      if (provider === null) return loginRefusal(true);
      const { endLogin } = await import("../../features/auth/browser-login.ts");
      const client = { ...provider, secret: access.clientSecret };
      return c.json(sessionBody(await access.login(await endLogin(client, body.back, body.answer, body))));
    } catch (error) {
      return refusal("HOLDFAST_REQUEST_UNAUTHENTICATED", (error as Error).message);
    }
  });
  serve("beginLogin", async (c) => {
    const { provider } = access.people;
    const redirectUri = consoleUrlOf(c);
    if (provider === null || redirectUri === null) return loginRefusal(provider === null);
    const { beginLogin } = await import("../../features/auth/browser-login.ts");
    try {
      const { url, secrets } = await beginLogin({ ...provider, secret: access.clientSecret }, redirectUri);
      setLoginCookie(c, secrets);
      return c.json({ url });
    } catch (error) {
      return refusal("HOLDFAST_REQUEST_UNAVAILABLE", (error as Error).message);
    }
  });
  serve("endLogin", async (c, { body }) => {
    const { provider } = access.people;
    const redirectUri = consoleUrlOf(c);
    if (provider === null || redirectUri === null) return loginRefusal(provider === null);
    const secrets = consumeLoginCookie(c);
    if (secrets === null)
      return refusal(
        "HOLDFAST_REQUEST_UNAUTHENTICATED",
        "this browser has not begun a login in the last 10 minutes",
      );
    const { endLogin } = await import("../../features/auth/browser-login.ts");
    try {
      const client = { ...provider, secret: access.clientSecret };
      const { token, session } = await access.login(
        await endLogin(client, redirectUri, body.answer, secrets),
      );
      setSessionCookie(c, token, session.until - session.at);
      const { name, grant, until } = session;
      return c.json({ name, ...grant, until });
    } catch (error) {
      return refusal("HOLDFAST_REQUEST_UNAUTHENTICATED", (error as Error).message);
    }
  });
  serve("logout", async (c) => {
    const found = access.identify(bearerOf(c) ?? sessionOf(c) ?? "");
    const problem = found.kind === "known" ? await access.logout(found.actor, found.sessionAt ?? 0) : null;
    clearSessionCookie(c);
    if (problem === null) return c.body(null, 204);
    const response = problemResponse(problem);
    return c.newResponse(response.body, response);
  });
  serve("confirm", async (c, { actor: confirmer }) => {
    const id = c.req.param("id") ?? "";
    let because = "";
    const taken = await access.takeProposal(id, (proposal) => {
      because = confirmationRefusal(confirmer, proposal, access.people, access.services);
      return because;
    });
    if ("code" in taken)
      return because === ""
        ? problemResponse(taken)
        : refusal(
            "HOLDFAST_REQUEST_FORBIDDEN",
            `rule "confirm" (${rules.confirm.means}): ${because} (PEOPLE-2)`,
          );
    const { by, how, grant, request } = taken;
    const { method, path, body } = request;
    const headers = { "content-type": "application/json", "idempotency-key": `proposal-${id}` };
    const replayed = new Request(new URL(path, c.req.url), { method, headers, body });
    return await perform(replayed, {
      name: by,
      how,
      grant,
      confirmedBy: confirmer.name,
      confirmedAs: confirmer.grant.role,
    });
  });
  serve("breakGlass", async (c, { body: { why, forMs }, claimedSender }) => {
    // The shared token identifies no user, so the claimed name is recorded with a marker.
    const opened = await access.breakGlass(`${claimedSender} (emergency access)`, why, forMs);
    return c.json(opened === null ? {} : sessionBody(opened));
  });
  serve("signEvidence", async (c, { body: { sums, n, hash } }) => {
    const signed = await access.signEvidence(sums, { n, hash });
    return "code" in signed ? problemResponse(signed) : c.json(signed);
  });
  serve("audit", async (c) => {
    const integerQuery = (name: string) => {
      const value = c.req.query(name);
      return value !== undefined && /^\d{1,15}$/.test(value) ? Number(value) : null;
    };
    const max = Math.max(1, Math.min(integerQuery("max") ?? linesMax, linesMax));
    return c.json(await access.audit(integerQuery("after"), max));
  });
}

function loginRefusal(isWithoutProvider: boolean): Response {
  return isWithoutProvider
    ? refusal("HOLDFAST_REQUEST_CONFLICT", "there is no identity provider")
    : refusal("HOLDFAST_REQUEST_FORBIDDEN", "only the console of this agent can start a browser login");
}

export type SessionBody = ReturnType<typeof sessionBody>;

function sessionBody({ token, session: { id, name, grant, until } }: LoggedIn) {
  return { token, id, name, ...grant, until };
}
