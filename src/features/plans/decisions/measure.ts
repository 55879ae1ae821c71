/**
 * Decides from an agent's status whether a step is done: before it starts, afterwards, and when its outcome
 * is unknown.
 */

import { hostOf } from "../../../core/model/hosts.ts";
import type { Condition, DrainAction, StepAction } from "../../../core/model/plan.ts";
import { hostScope, isInScope, regionOfScope, type Scope, scopeView } from "../../../core/model/scope.ts";
import { isUnserved, notReadyReason } from "../../../core/model/shutdown-blockers.ts";
import { type DrainView, isBlocked, type StatusView } from "../../../core/model/status.ts";
import { drainName } from "../../../core/model/traffic/drain.ts";

/** Returns an empty string if the action is done, or null if the status does not show that. */
export function whyNotDone(act: StepAction, view: StatusView): string | null {
  switch (act.kind) {
    case "drain": {
      const { percent = 100, version } = act;
      const drain = drainOf(view, act);
      return drain?.percent === percent && drain.version === version
        ? whyNotRouted(view, act)
        : `${percent} % of the requests are not routed ${version === undefined ? `out of ${act.region}` : `to version ${version}`}`;
    }
    case "undrain":
      if (isDrained(act, view)) return `${act.region} is drained`;
      // After maintenance, an edge that is late does not keep the primaries from returning.
      return act.maintenance ? "" : whyNotRouted(view, act);
    case "switchover":
      return primaryProblem(view, act.dataStore, act.toRegion, act.from);
    case "approve":
      return primaryProblem(view, act.dataStore, null, act.from);
    case "failback":
      return primaryProblem(view, act.dataStore, act.toMember ?? act.toRegion, null);
    case "degrade": {
      const level = view.services.find(({ name }) => name === act.service)?.level;
      return level === act.level ? "" : `${act.service} is at level ${level ?? "unknown"}`;
    }
    case "wait":
      return unmetReason(act.for, view);
    case "command":
    case "request":
    case "person":
    case "approval":
      return null;
    default:
      return act satisfies never;
  }
}

/** Returns an empty string if the condition holds, or null if the status does not show that. */
export function unmetReason(condition: Condition, view: StatusView): string | null {
  switch (condition.kind) {
    case "led-elsewhere":
      return primaryProblem(view, condition.dataStore, null, condition.from);
    case "back":
      return notReadyReason(view, condition.region);
    case "served":
      return whyNotServed(view);
    case "whole":
      return redundancyProblem(view, condition.besides);
    case "copies": {
      const store = view.dataStores.find(({ name }) => name === condition.dataStore);
      if (!store?.primary) return `${condition.dataStore} has no primary`;
      const standbys = store.members.filter(({ name }) => name !== store.primary?.member);
      const away = standbys.find(({ streaming }) => !streaming);
      if (away) return `${away.name} does not stream`;
      const most = condition.lagBytesMax ?? Number.POSITIVE_INFINITY;
      const late = standbys.find(({ lagBytes }) => most < (lagBytes ?? Number.POSITIVE_INFINITY));
      return late ? `${late.name} is ${late.lagBytes ?? "an unknown number of"} bytes behind` : "";
    }
    case "rows":
      return primaryHostsOf(view, condition.dataStore).length === 0
        ? `${condition.dataStore} has no primary`
        : null;
    case "journey":
    case "prometheus":
    case "sound":
      return null;
    default:
      return condition satisfies never;
  }
}

/** Returns why a rollout step must wait. Returns an empty string if it need not, and for other steps. */
export function whyPaused(act: StepAction, view: StatusView): string {
  const isShift = act.kind === "drain" && act.version !== undefined;
  const tried = isShift ? act : act.kind === "wait" && act.for.kind === "sound" ? act.for : null;
  const drain = tried && drainOf(view, tried);
  return drain?.isPaused
    ? `the step is waiting: version ${drain.version} gets no requests while a region of ${drain.service} is lost or drained`
    : "";
}

/** `to` is a region or a member. Null means anywhere outside `from`. */
function primaryProblem(view: StatusView, dataStore: string, to: string | null, from: Scope | null): string {
  const store = view.dataStores.find(({ name }) => name === dataStore);
  const primary = store?.phase === "committed" && !store.frozen ? store.primary : null;
  if (!primary) return `${dataStore} has no primary that accepts writes`;
  const isGood =
    to === null ? !isInScope(from ?? "", primary) : to === primary.region || to === primary.member;
  return isGood ? "" : `${dataStore} has its primary in ${primary.region}`;
}

/** Returns the hosts with a primary. An active-active data store has several. */
export function primaryHostsOf({ dataStores }: StatusView, dataStore: string): readonly string[] {
  return dataStores.flatMap(({ name, partOf, primary }) =>
    primary && (name === dataStore || partOf === dataStore) ? [hostOf(primary)] : [],
  );
}

type Drained = Pick<DrainAction, "region" | "service">;

export function isDrained(drained: Drained, view: StatusView): boolean {
  return drainOf(view, drained) !== undefined;
}

function drainOf(view: StatusView, { region, service }: Drained): DrainView | undefined {
  const drains = scopeView(view, region)?.drains ?? [];
  return drains.find((drain) => drain.service === (service ?? null));
}

/** Agents publish a table that follows an order at once, and count where it has arrived. */
function whyNotRouted(view: StatusView, drained: Drained): string {
  const { region, service = null } = drained;
  const { drains = {}, waitsFor = [] } = view.routing ?? {};
  if (view.routing === null || drains[drainName({ region, service })] !== drainOf(view, drained)?.number)
    return "no routing table includes the change yet";
  // The edges of the drained hosts may be down, and then receive no requests.
  const late = waitsFor.filter((hostName) => {
    const location = { region: regionOfScope(hostScope(view, hostName)), hostName };
    return !isInScope(region, location);
  });
  return late.length === 0 ? "" : `edges or routers in ${late.join(" and ")} have not applied the change yet`;
}

/** A canary runs only while all other regions are available to take all traffic. */
function redundancyProblem({ regions, dataStores }: StatusView, besides: string): string {
  for (const { name, agentAlive, hasAgent, drains = [] } of regions) {
    if (!agentAlive && hasAgent !== false) return `the agent of ${name} is silent`;
    // A version that gets all requests is no longer a canary.
    if (name !== besides && drains.some(({ version, percent }) => version === undefined || percent < 100))
      return drains.some(({ version }) => version === undefined)
        ? `${name} is drained`
        : `${name} is running a canary version`;
  }
  const withoutPrimary = dataStores.find(({ primary, phase }) => primary === null && phase !== "released");
  return withoutPrimary ? `${withoutPrimary.name} has no primary` : "";
}

function whyNotServed(view: StatusView): string {
  const { dataStores, services, journeys = [] } = view;
  const withoutPrimary = dataStores.find(
    (store) => store.phase !== "released" && (isUnserved(store, view) || isBlocked(store)),
  );
  if (withoutPrimary) return `writes to ${withoutPrimary.name} are not served`;
  const down = services.find(({ isDown }) => isDown);
  if (down) return `${down.name} responds in no region`;
  const failing = journeys.find(({ failed }) => failed > 0);
  return failing ? `the synthetic check ${failing.name} of ${failing.service} fails: ${failing.problem}` : "";
}
