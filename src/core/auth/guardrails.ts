/**
 * Evaluates guardrails, which decide whether a planned change may run now.
 *
 * - GUARD-1. Guardrails are checked together with roles, for every action of a request. A plan's steps are
 *   checked before it starts, and before they are rolled back or retried.
 * - GUARD-2. Guardrails never delay a failover approval, the end of a drain, or an automatic action other
 *   than a drill or a restart after a package update.
 * - GUARD-3. A refusal names the guardrail, its objection, and who may override it.
 */
import { type GuardedAction, type Guardrail, guardedActions } from "../model/access/guardrail.ts";
import type { Actor, Role, Subject } from "../model/access/users.ts";
import type { DataStoreView, StatusView } from "../model/status.ts";
import type { Topology } from "../model/topology.ts";
import type { Action } from "./rules.ts";

export interface PlannedAction {
  readonly act: Action;
  readonly on: Subject;
  /** The action only reverts an earlier one, such as a drain (GUARD-2). */
  readonly isEnd?: boolean;
}

export interface GuardFacts {
  readonly topology: Pick<Topology, "regions" | "services" | "dataStores" | "guardrails">;
  readonly view: StatusView;
  /** ISO 8601 in UTC, with milliseconds. */
  readonly now: string;
}

export interface GuardrailResult {
  readonly guardrail: Guardrail;
  readonly because: string;
}

/**
 * Checks every action against every guardrail, and returns null if none objects. The result lists all
 * objections and carries the strictest guardrail: a user who may override that one may override the others
 * too.
 */
export function checkGuardrails(acts: readonly PlannedAction[], facts: GuardFacts): GuardrailResult | null {
  const objections = (facts.topology.guardrails ?? [])
    .toSorted((a, b) => overridersOf(a).length - overridersOf(b).length)
    .flatMap((guardrail) => {
      const why = acts
        .filter((planned) => !planned.isEnd && appliesTo(guardrail, planned, facts))
        .map((planned) => whyRefused(guardrail, planned, facts))
        .find((reason) => reason !== null);
      return why
        ? [{ guardrail, because: `guardrail "${guardrail.name}" (${guardrail.about}): ${why}` }]
        : [];
    });
  const [strictest] = objections;
  return strictest ? { ...strictest, because: objections.map(({ because }) => because).join("; ") } : null;
}

/** Returns the roles that may override the guardrail, if any. */
export function overridersOf({ liftedBy }: Guardrail): readonly Role[] {
  return liftedBy === "approver" ? ["approver", "admin"] : liftedBy === "admin" ? ["admin"] : [];
}

/** Break-glass access needs no confirmation, because it is for times when no approver is reachable. */
export function isOverridden({ guardrail }: GuardrailResult, { how, confirmedAs }: Actor): boolean {
  const overriders = overridersOf(guardrail);
  return (
    overriders.length > 0 &&
    (how === "break-glass" || (confirmedAs !== undefined && overriders.includes(confirmedAs)))
  );
}

function appliesTo(
  { acts, regions, services, dataStores }: Guardrail,
  { act, on }: PlannedAction,
  { topology, view }: GuardFacts,
): boolean {
  const isGuarded =
    guardedActions.some((one) => one === act) && (acts.length === 0 || acts.includes(act as GuardedAction));
  if (!isGuarded) return false;
  const affectedServices =
    on.dataStore === undefined
      ? on.service === undefined
        ? []
        : [on.service]
      : topology.services.flatMap((one) =>
          one.dataStores.includes(on.dataStore as string) ? [one.name] : [],
        );
  // Moving a primary also affects the region that it leaves.
  const sourceRegion =
    act === "switchover" || act === "failback"
      ? view.dataStores.find(({ name }) => name === on.dataStore)?.primary?.region
      : undefined;
  const matches = (limits: readonly string[], named: readonly string[]) =>
    limits.length === 0 || named.length === 0 || named.some((name) => limits.includes(name));
  return (
    matches(
      regions,
      on.region === undefined ? [] : [on.region, ...(sourceRegion === undefined ? [] : [sourceRegion])],
    ) &&
    matches(services, affectedServices) &&
    matches(dataStores, on.dataStore === undefined ? [] : [on.dataStore])
  );
}

/** Returns the guardrail's objection, or null if the action passes. */
function whyRefused({ refuse }: Guardrail, { act, on }: PlannedAction, facts: GuardFacts): string | null {
  const { topology, view, now } = facts;
  switch (refuse.kind) {
    case "always":
      return "a second user must confirm it";
    case "between": {
      const [from, until] = [refuse.from, refuse.until].map((text) => text.replace("Z", "")) as [
        string,
        string,
      ];
      return from <= now && now < until
        ? `changes are frozen from ${refuse.from} until ${refuse.until}`
        : null;
    }
    case "fewerRegions": {
      // After a switchover, the old primary remains a standby. A region that is drained, restarted or
      // reseeded is temporarily no candidate.
      const excludedRegion = act === "switchover" || act === "failback" ? undefined : on.region;
      for (const store of view.dataStores) {
        if (on.dataStore !== undefined && store.name !== on.dataStore) continue;
        const remaining = failoverCandidateRegions(store, view, topology, excludedRegion);
        if (remaining.length < refuse.than)
          return `${remaining.length === 0 ? "no region" : remaining.join(" and ")} could take ${store.name} over afterwards, but at least ${refuse.than} must be able to`;
      }
      return null;
    }
    case "outside": {
      if (act !== "switchover" && act !== "failback") return null;
      const store = topology.dataStores.find(({ name }) => name === on.dataStore);
      const named =
        on.region === undefined ? (store?.members ?? []).map(({ region }) => region) : [on.region];
      const outside = topology.regions.find(
        ({ name, jurisdiction }) => named.includes(name) && !refuse.jurisdictions.includes(jurisdiction),
      );
      if (!outside) return null;
      const where = `${outside.name} is in ${outside.jurisdiction}`;
      return on.region === undefined ? `${where}, and could get the primary: name a region with --to` : where;
    }
    default:
      return refuse satisfies never;
  }
}

function failoverCandidateRegions(
  { members, primary }: DataStoreView,
  { regions }: StatusView,
  { dataStores }: GuardFacts["topology"],
  excludedRegion: string | undefined,
): readonly string[] {
  const promotableMembers = new Set(
    dataStores.flatMap((store) =>
      store.members.flatMap(({ name, promotable }) => (promotable ? [name] : [])),
    ),
  );
  const available = regions.filter(
    ({ name, agentAlive, drains = [] }) =>
      name !== excludedRegion &&
      agentAlive &&
      !drains.some(({ service, percent }) => service === null && percent === 100),
  );
  return available.flatMap(({ name }) =>
    name !== primary?.region &&
    members.some(
      (member) =>
        member.region === name && member.streaming && !member.damaged && promotableMembers.has(member.name),
    )
      ? [name]
      : [],
  );
}
