/** Translates a routing table into HAProxy's slot states and map entries. */
import type { RoutingTable, ServiceRoute, Target } from "../../core/model/routing.ts";
import { groupKey, type Instance } from "../../core/model/traffic/instances.ts";
import { weightedServersOf } from "./instance-slots.ts";
import { backendOf, groupOf, type HaproxyLayout, type Slot, slotsOf } from "./layout.ts";

/** HAProxy's own weights: 0 to 256. */
export type SlotState =
  | { readonly kind: "ready"; readonly weight: number; readonly instance?: Instance }
  /** `cut`: ends its current connections too. */
  | { readonly kind: "maint"; readonly cut: boolean };

export interface DesiredState {
  readonly slots: ReadonlyMap<Slot, SlotState>;
  readonly entries: ReadonlyMap<string, string>;
}

/** The targets of a service in the order in which the core would try them. */
export type OrderTargets = (table: RoutingTable, service: ServiceRoute) => readonly Target[];

/** Places the instances of a target in its slots. */
export type AssignSlots = (target: Target, slots: readonly Slot[]) => ReadonlyMap<Slot, Instance>;

/** Returns the desired state, or an error message if this HAProxy cannot serve the table. */
export function desiredStateOf(
  layout: HaproxyLayout,
  table: RoutingTable,
  order: OrderTargets,
  assign: AssignSlots = () => new Map(),
): DesiredState | string {
  const all = slotsOf(layout);
  const slots = new Map<Slot, SlotState>(
    all.map((slot) => {
      const state = table.regions[slot.target.region];
      return [slot, { kind: "maint", cut: state === "fenced" || state === "forbidden" }];
    }),
  );
  const entries = new Map([
    ["epoch", String(table.epoch)],
    ["generation", String(table.generation)],
    ["digest", table.digest],
  ]);
  for (const { name } of layout.services) entries.set(`service/${name}`, "off");
  for (const { name, routes } of layout.services) if (routes) entries.set(`routed/${name}`, "yes");
  for (const [name, service] of Object.entries(table.services)) {
    const own = all.filter(({ backend }) => backend === backendOf(name));
    if (own.length === 0) return `this HAProxy is not configured for the service ${name}`;
    const ordered = order(table, service);
    const weights = weightsOf(ordered);
    const slotsFor = (target: Target) => own.filter((slot) => isSame(slot.target, target));
    const assigned = new Map<Target, ReadonlyMap<Slot, Instance>>();
    for (const target of ordered) {
      const [slot] = slotsFor(target);
      const url = target.instances?.[0]?.url ?? target.url;
      if (!slot) return `this HAProxy has no slot for ${url} of the service ${name}`;
      if (target.instances) assigned.set(target, assign(target, slotsFor(target)));
      else slots.set(slot, { kind: "ready", weight: weights.get(target) ?? 1 });
    }
    for (const [slot, state] of instanceStates(weights, assigned, slotsFor)) slots.set(slot, state);
    // A configuration from before the service became internal does not read its entry, and so serves no client instead of all.
    entries.set(
      `${service.isInternal ? "internal" : "service"}/${name}`,
      ordered.length > 0 ? service.mode : "off",
    );
    const first = ordered.find((target) => assigned.get(target)?.size !== 0);
    // With `none` HAProxy chooses by weight.
    const takesAll = first !== undefined && first.keeps === undefined;
    entries.set(`first/${name}`, takesAll ? groupOf(slotsFor(first)[0] as Slot) : "none");
    if (!takesAll) entries.set(`fallback/${name}`, first ? groupOf(slotsFor(first)[0] as Slot) : "none");
    const lots = takesAll ? weightedServersOf(assigned.get(first) ?? new Map()) : [];
    for (const [lot, server] of lots.entries()) entries.set(`lot/${name}/${lot}`, server);
  }
  return { slots, entries };
}

function isSame(one: Target, other: Target): boolean {
  return one.instances || other.instances ? groupKey(one) === groupKey(other) : one.url === other.url;
}

/** Divides the weight of each target among its instances, and scales the weights of the whole service to HAProxy's range. */
function instanceStates(
  weights: ReadonlyMap<Target, number>,
  assigned: ReadonlyMap<Target, ReadonlyMap<Slot, Instance>>,
  slotsFor: (target: Target) => readonly Slot[],
): readonly (readonly [Slot, SlotState])[] {
  if (assigned.size === 0) return [];
  const shares = [...weights].flatMap(
    ([target, weight]): { slot: Slot; share: number; instance?: Instance }[] => {
      const instances = assigned.get(target);
      if (!instances) return [{ slot: slotsFor(target)[0] as Slot, share: weight }];
      const total = [...instances.values()].reduce((sum, one) => sum + one.weight, 0);
      return [...instances].map(([slot, instance]) => ({
        slot,
        share: (weight * instance.weight) / total,
        instance,
      }));
    },
  );
  const most = Math.max(...shares.map(({ share }) => share));
  return shares.map(({ slot, share, ...rest }) => [
    slot,
    { kind: "ready", weight: Math.max(1, Math.round((256 * share) / most)), ...rest },
  ]);
}

/** A first target that is drained in part keeps its share, and the others divide the rest by their weights. */
function weightsOf(ordered: readonly Target[]): ReadonlyMap<Target, number> {
  const [first, ...others] = ordered;
  const keeps = first?.keeps;
  const rest = others.reduce((sum, { weight }) => sum + weight, 0);
  const shareOf = (target: Target) => {
    if (keeps === undefined || others.length === 0) return target.weight;
    return 100 * (target === first ? keeps : ((1 - keeps) * target.weight) / rest);
  };
  return new Map(
    ordered.map((target) => [target, Math.max(1, Math.min(256, Math.round(shareOf(target))))] as const),
  );
}
