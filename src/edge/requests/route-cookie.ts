/**
 * Sticky sessions: a cookie set by the edge keeps a user on the instance that first served them.
 * - STICKY-1. With cookie affinity, the edge sets its routing cookie whenever the service sets the session cookie. A hash of
 *   the session id could not identify the region that created the session.
 * - STICKY-2. During a canary the edge sets the cookie for every user of the region, so that none alternates between two
 *   versions.
 * - STICKY-3. The cookie chooses only among healthy targets that may serve the request. If its instance is gone, another
 *   instance in the same region is preferred.
 */
import type { Target } from "../../core/model/routing.ts";
import { affinityKey, attributesOfSetCookie } from "../../core/traffic/affinity.ts";
import { hashOf } from "../../core/traffic/rendezvous.ts";
import type { TargetPicker } from "../upstreams/target-picker.ts";
import type { Upstream } from "../upstreams/upstream.ts";
import type { ExchangeScope } from "./exchange-context.ts";

/** `key`: the hash of the request's affinity key. null: no cookie applies. */
export function stickyUpstream(
  scope: ExchangeScope,
  picker: TargetPicker,
  key: number | null,
): Upstream | null {
  const { rules, versions } = scope.plan;
  const hasSession = rules.affinity?.kind === "cookie" && key !== null;
  if (!hasSession && (versions === null || key !== null)) return null;
  const [region, instance] = cookieOf(scope)?.split(".") ?? [];
  // A partly drained region retains the fraction `keeps` of its sessions.
  const stays = ({ keeps = 1 }: Target) => (key ?? 0) / 2 ** 32 < keeps;
  // STICKY-3
  const inRegion = picker.healthy.filter(({ target }) => target.region === region && stays(target));
  const same = inRegion.find(({ target }) => instanceOf(scope, target.url) === instance);
  const stable = hasSession ? inRegion.filter(({ target }) => !target.isTrial) : [];
  return (same ?? stable[(key ?? 0) % stable.length])?.who ?? null;
}

/** Adds the routing cookie to the response headers when needed. */
export function setRouteCookie(scope: ExchangeScope, { region, url }: Upstream, headers: string[]): void {
  const { rules, versions, name } = scope.plan;
  if (rules.affinity?.kind !== "cookie" && versions === null) return;
  const value = `${region}.${instanceOf(scope, url)}`;
  // STICKY-1: it lasts as long as the session's cookie, and is deleted with it.
  const sessionAttributes =
    rules.affinity?.kind === "cookie" ? attributesOfSetCookie(headers, rules.affinity.name) : null;
  const isKeyed = rules.affinity !== null && affinityKey(rules.affinity, attributesOf(scope)) !== null;
  // STICKY-2
  const isNew = !isKeyed && versions?.has(url) && cookieOf(scope) !== value;
  const attributes = sessionAttributes ?? (isNew ? "; Path=/; HttpOnly; SameSite=Lax" : null);
  if (attributes !== null) headers.push("set-cookie", `${cookieNameOf(name)}=${value}${attributes}`);
}

const cookieNameOf = (service: string) => `holdfast-route-${service}`;

function attributesOf({ request }: ExchangeScope) {
  return { headers: request.upstream.headers, client: request.client };
}

function cookieOf(scope: ExchangeScope): string | null {
  return affinityKey({ kind: "cookie", name: cookieNameOf(scope.plan.name) }, attributesOf(scope));
}

/** The instance id includes the version, because the next canary may run at the same address. */
function instanceOf({ plan }: ExchangeScope, url: string): string {
  return hashOf(`${url} ${plan.versions?.get(url) ?? ""}`).toString(36);
}
