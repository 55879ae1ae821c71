/**
 * Sticky sessions: a cookie set by the edge keeps a user on the instance that first served them.
 * - STICKY-1. With cookie affinity, the edge sets its routing cookie whenever the service sets the session cookie. A hash of
 *   the session id could not identify the region that created the session.
 * - STICKY-2. During a canary the edge sets the cookie for every user of the region, so that none alternates between two
 *   versions.
 * - STICKY-3. The cookie chooses only among healthy targets that may serve the request. If its instance is gone, another
 *   instance in the same region is preferred.
 * - STICKY-4. Each session has a position from 0 to 1, and a partly drained region retains those below its share (`keeps`). The
 *   position follows from the session id, except that the cookie carries it for a session admitted during the drain.
 */
import type { Target } from "../../core/model/routing.ts";
import { affinityKey, attributesOfSetCookie } from "../../core/traffic/affinity.ts";
import { hashOf } from "../../core/traffic/rendezvous.ts";
import type { TargetPicker } from "../upstreams/target-picker.ts";
import type { Upstream } from "../upstreams/upstream.ts";
import type { ExchangeScope } from "./exchange-context.ts";

/** `key` is the hash of the request's affinity key. Returns null if no cookie applies. */
export function stickyUpstream(
  scope: ExchangeScope,
  picker: TargetPicker,
  key: number | null,
): Upstream | null {
  const { rules, versions } = scope.backend;
  const hasSession = rules.affinity?.kind === "cookie" && key !== null;
  if (!hasSession && (versions === null || key !== null)) return null;
  const [region, instance] = cookieOf(scope)?.split(".") ?? [];
  const isRetained = ({ keeps: retainedShare }: Target) =>
    retainedShare === undefined || key === null || positionOf(scope, key) < retainedShare;
  // STICKY-3
  const inRegion = picker.healthy.filter(({ target }) => target.region === region && isRetained(target));
  const sameInstance = inRegion.find(({ target }) => instanceOf(scope, target.url) === instance);
  const stable = hasSession ? inRegion.filter(({ target }) => !target.isTrial) : [];
  return (sameInstance ?? stable[(key ?? 0) % stable.length])?.upstream ?? null;
}

/** Adds the routing cookie to the response headers when needed. */
export function setRouteCookie(scope: ExchangeScope, { region, url }: Upstream, headers: string[]): void {
  const { rules, versions, name } = scope.backend;
  if (rules.affinity?.kind !== "cookie" && versions === null) return;
  const value = `${region}.${instanceOf(scope, url)}`;
  // STICKY-1: the route cookie lasts as long as the session's cookie, and is deleted with it.
  const sessionAttributes =
    rules.affinity?.kind === "cookie" ? attributesOfSetCookie(headers, rules.affinity.name) : null;
  const session = rules.affinity && affinityKey(rules.affinity, attributesOf(scope));
  // STICKY-2
  const isNew = session === null && versions?.has(url) && cookieOf(scope) !== value;
  const attributes = sessionAttributes ?? (isNew ? "; Path=/; HttpOnly; SameSite=Lax" : null);
  if (attributes === null) return;
  const position = sessionAttributes === null ? "" : positionField(scope, region, session);
  headers.push("set-cookie", `${cookieNameOf(name)}=${value}${position}${attributes}`);
}

/** STICKY-4. A session whose cookie is renewed keeps its position, so that a growing drain still moves it. */
function positionField(scope: ExchangeScope, region: string, session: string | null): string {
  const retainedShare = scope.backend.route.targets.find((target) => target.region === region)?.keeps;
  if (retainedShare === undefined) return "";
  const position = session === null ? 1 : positionOf(scope, hashOf(session));
  return `.${Math.floor(positions * (position < retainedShare ? position : retainedShare * Math.random()))}`;
}

function positionOf(scope: ExchangeScope, key: number): number {
  const inCookie = Number(cookieOf(scope)?.split(".")[2]);
  return 0 <= inCookie ? inCookie / positions : key / 2 ** 32;
}

const positions = 1024;
const cookieNameOf = (service: string) => `holdfast-route-${service}`;

function attributesOf({ request }: ExchangeScope) {
  return { headers: request.upstream.headers, client: request.client };
}

function cookieOf(scope: ExchangeScope): string | null {
  return affinityKey({ kind: "cookie", name: cookieNameOf(scope.backend.name) }, attributesOf(scope));
}

/** The instance id includes the version, because the next canary may run at the same address. */
function instanceOf({ backend }: ExchangeScope, url: string): string {
  return hashOf(`${url} ${backend.versions?.get(url) ?? ""}`).toString(36);
}
