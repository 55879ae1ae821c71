/**
 * The built-in plans for leaving a region and returning to it, computed from the topology and the current
 * status.
 */

import type { ExternalStore } from "../../../core/model/database/external.ts";
import type { PastDuration, PlanStep, StepAction } from "../../../core/model/plan.ts";
import { lostBySwitchover } from "../../../core/model/planned-change.ts";
import { describeNames } from "../../../core/model/primitives/describe.ts";
import { isAlive } from "../../../core/model/shutdown-blockers.ts";
import { otherHealthyRegions, type StatusView } from "../../../core/model/status.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import type { DataStore, Topology } from "../../../core/model/topology.ts";

export interface PlanFacts {
  readonly topology: Topology;
  readonly view: StatusView;
  /** `switchover/orders-db` -> how long it took before. */
  readonly past: Readonly<Record<string, PastDuration>>;
  /** Returns why a region cannot be drained now, or an empty string if it can. */
  readonly whyNoDrain: (region: string) => string;
  /**
   * Returns what degrades because the other regions lack capacity, or null if nothing does. Omitted if
   * unknown.
   */
  readonly shortageWithout?: (region: string) => string | null;
}

type Bare = Omit<PlanStep, "after">;

/** The last step of each plan: it ends when customers are served, not when everything was ordered. */
const servedStep: Bare = { id: "served", act: { kind: "wait", for: { kind: "served" } } };
/** Waiting does not fix wrong data. This only allows a new primary time to respond. */
const checkWithinMs: SpanMs = 20_000;

/** Returns the steps that verify each plan and failover: the data checks, then that clients are served. */
export function verificationSteps({ dataStores }: Topology): readonly Bare[] {
  // The parts of an active-active data store have the same checks.
  const stores = new Map(dataStores.map(({ name, shared, checks = {} }) => [shared?.of ?? name, checks]));
  const checks = [...stores].flatMap(([dataStore, all]) =>
    Object.entries(all).map(
      ([name, check]): Bare => ({
        id: `${dataStore}.${name}`,
        withinMs: checkWithinMs,
        act: { kind: "wait", for: { kind: "rows", dataStore, ...check } },
      }),
    ),
  );
  return [...checks, servedStep];
}

/** Traffic moves first, so that in-flight requests finish next to their data. */
export function leaveSteps({ topology, view }: PlanFacts, region: string): readonly PlanStep[] {
  // A data store whose home is this region stays in the plan after it has moved. Its step is then done.
  const stores = byImportance(topology).filter(
    (store) => primaryRegionOf(view, store.name) === region || homeOf(store) === region,
  );
  return inSequence([
    ...(serves(topology, region) ? [{ id: "requests", act: { kind: "drain", region } } as const] : []),
    ...stores.flatMap(({ name: dataStore }): readonly Bare[] => {
      const needs = view.dataStores.find(({ name }) => name === dataStore)?.takeover?.needs;
      const taken: StepAction =
        needs === "approval"
          ? { kind: "approve", dataStore, from: region }
          : { kind: "wait", for: { kind: "led-elsewhere", dataStore, from: region } };
      const act: StepAction = { kind: "switchover", dataStore, from: region, toRegion: null };
      return [
        { id: dataStore, act, only: "planned" },
        { id: `${dataStore}-taken-over`, act: taken, only: "unplanned" },
      ];
    }),
    ...verificationSteps(topology),
  ]);
}

export function leaveEffects({ view, shortageWithout }: PlanFacts, region: string): readonly string[] {
  const hosts =
    "its hosts may still be needed for standbys and votes: before you switch them off, run " +
    `"holdfast maintenance ${region} --begin --reason 'WHY'"`;
  const short = shortageWithout?.(region) ?? null;
  return [
    ...requestEffects(view, region),
    ...(short === null ? [] : [short]),
    ...view.dataStores.flatMap((store) => {
      if (primaryRegionOf(view, store.name) !== region || store.partOf !== undefined) return [];
      const to = store.takeover?.text ?? "no other region is known to be able to take over";
      return [`writes to ${store.name} pause for a moment: ${to}`, ...lostBySwitchover(store)];
    }),
    ...(isAlive(view, region) ? [hosts] : []),
  ];
}

export function returnSteps({ topology }: PlanFacts, region: string): readonly PlanStep[] {
  return inSequence([
    { id: "back", act: { kind: "wait", for: { kind: "back", region } } },
    ...(serves(topology, region) ? [{ id: "requests", act: { kind: "undrain", region } } as const] : []),
    ...homeStores(topology, region).map((dataStore) => ({
      id: dataStore,
      act: { kind: "failback", dataStore, toRegion: region } as const,
    })),
    ...verificationSteps(topology),
  ]);
}

export function returnEffects({ topology, view }: PlanFacts, region: string): readonly string[] {
  const names = homeStores(topology, region);
  if (names.length === 0)
    return [`${region} is not the home region of any primary: the current primaries stay where they are`];
  return [
    `writes to ${describeNames(names)} pause for a moment`,
    ...view.dataStores.filter(({ name }) => names.includes(name)).flatMap(lostBySwitchover),
  ];
}

/** In an unattended drill, no operator checks that the new region serves clients. */
const servedThereWithinMs: SpanMs = 60_000;

/** The drill is unattended, so a failure while moving away is rolled back. */
export function drillSteps(facts: PlanFacts): readonly PlanStep[] {
  const stores = storesWithPrimary(facts);
  return inSequence([
    ...stores.map(({ dataStore, from }) => ({
      id: dataStore,
      otherwise: "undo" as const,
      act: { kind: "switchover", dataStore, from, toRegion: null } as const,
    })),
    { ...servedStep, id: "served-there", withinMs: servedThereWithinMs, otherwise: "undo" },
    ...stores.map(({ dataStore, from }) => ({
      id: `${dataStore}-back`,
      act: { kind: "failback", dataStore, toRegion: from } as const,
    })),
    ...verificationSteps(facts.topology),
  ]);
}

export function drillEffects(facts: PlanFacts): readonly string[] {
  return [
    ...storesWithPrimary(facts).map(
      ({ dataStore, from }) => `writes to ${dataStore} pause twice: the primary leaves ${from} and returns`,
    ),
    ...facts.view.dataStores.flatMap(lostBySwitchover),
  ];
}

function storesWithPrimary({ topology, view }: PlanFacts) {
  return byImportance(topology).flatMap(({ name: dataStore }) => {
    const from = primaryRegionOf(view, dataStore);
    return from === undefined ? [] : [{ dataStore, from }];
  });
}

export function inSequence<Step extends Bare>(steps: readonly Step[]): readonly (Step & PlanStep)[] {
  return steps.map((step, at) => ({
    ...step,
    after: steps.slice(Math.max(0, at - 1), at).map(({ id }) => id),
  }));
}

export function serves({ regions }: Topology, region: string): boolean {
  return regions.some(({ name, role }) => name === region && role !== "witness");
}

/** Returns the last known region, because an unresponsive primary is still the one to replace. */
export function primaryRegionOf({ dataStores }: StatusView, dataStore: string): string | undefined {
  return dataStores.find(({ name }) => name === dataStore)?.primary?.region;
}

/** Returns the region that `holdfast failback` would choose. */
export function homeOf({ members }: DataStore | ExternalStore): string | undefined {
  return members.find((member) => !("promotable" in member) || member.promotable)?.region;
}

function homeStores(topology: Topology, region: string): readonly string[] {
  return byImportance(topology).flatMap((store) => (homeOf(store) === region ? [store.name] : []));
}

/**
 * Sorts the data stores of the most important services first. Omits active-active ones, which have a primary
 * in every region.
 */
function byImportance({ dataStores, externalStores = [], services }: Topology) {
  const tierOf = ({ name }: DataStore | ExternalStore) =>
    Math.min(...services.flatMap((one) => (one.dataStores.includes(name) ? [one.tier] : [])));
  const stores = [...dataStores.filter(({ shared }) => !shared), ...externalStores];
  return stores.toSorted((a, b) => (tierOf(a) === tierOf(b) ? 0 : tierOf(a) - tierOf(b)));
}

function requestEffects({ services }: StatusView, region: string): readonly string[] {
  const here = services.filter(({ targets }) => targets.includes(region));
  const moving = here.filter((service) => otherHealthyRegions(service, region).length > 0);
  const staying = here.filter((service) => !moving.includes(service)).map(({ name }) => name);
  const to = new Set(moving.flatMap((service) => otherHealthyRegions(service, region)));
  return [
    ...(moving.length > 0
      ? [`requests to ${describeNames(moving.map(({ name }) => name))} go to ${describeNames([...to])}`]
      : []),
    ...(staying.length > 0
      ? [`no other region serves ${describeNames(staying)}: its requests stay in ${region}`]
      : []),
  ];
}
