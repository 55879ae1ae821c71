/**
 * Why the hosts of a region may not be switched off now, from what an agent says.
 *
 * - Without the region every data store has a primary, and as many streaming standbys as commits wait for; one at least.
 * - Without it a majority of the agents is alive, since nobody takes over without one.
 * - Hosts of other regions in maintenance count as switched off: they may be at any moment.
 */
import type { RegionName } from "./id.ts";
import { copiesOf, type DataStoreView, type RegionView, type StatusView } from "./status.ts";
import { majorityOf } from "./voters.ts";

export interface Need {
  readonly because: string;
  /** True: it does not pass by itself. The topology has too few members. */
  readonly isLasting: boolean;
  /** True: a primary would go on without a copy, if a person allows that. */
  readonly isCopy?: true;
  /** The data store whose primary is in the region: a switchover removes this need. */
  readonly primaryOf?: string;
}

type Known = Pick<StatusView, "dataStores" | "regions">;

/** Empty: nothing needs it. Requests are not looked at: see `servedThere`. */
export function needsFor(view: Known, region: RegionName): readonly Need[] {
  const worked = view.regions.filter((one) => one.name !== region && isInMaintenance(one));
  const away = new Set([region, ...worked.map(({ name }) => name)]);
  const meanwhile =
    worked.length === 0
      ? ""
      : ` while ${worked.map(({ name }) => name).join(" and ")} ${worked.length === 1 ? "is" : "are"} in maintenance`;
  const voters = view.regions.filter(({ hasAgent }) => hasAgent !== false);
  const alive = voters.filter(({ name, agentAlive, isGone }) => !away.has(name) && agentAlive && !isGone);
  const needed = majorityOf(voters);
  const votes = voters.some(({ name }) => name === region) && alive.length < needed;
  return [
    ...view.dataStores.flatMap((store) => needOf(store, region, away, meanwhile)),
    ...(votes
      ? [
          {
            because: `${alive.length === 1 ? "1 agent" : `${alive.length} agents`} would be alive${meanwhile}, and no member takes over without ${needed}`,
            isLasting: voters.length - 1 < needed,
          },
        ]
      : []),
  ];
}

export function isInMaintenance({ drains = [] }: Pick<RegionView, "drains">): boolean {
  return drains.some(({ maintenance }) => maintenance !== undefined);
}

export function maintenanceOf({ regions }: Pick<StatusView, "regions">, region: RegionName) {
  return regions.find(({ name }) => name === region)?.drains?.find(({ maintenance }) => maintenance);
}

/** Nobody takes its writes; of data that every region writes: no region does. */
export function isUnserved(store: DataStoreView, { dataStores }: Pick<StatusView, "dataStores">): boolean {
  const parts =
    store.partOf === undefined ? [store] : dataStores.filter(({ partOf }) => partOf === store.partOf);
  return parts.every(({ primary }) => primary === null);
}

/** Data stores that are led from the region, and have to be led from another one before its hosts are switched off. */
export function ledIn({ dataStores }: Pick<StatusView, "dataStores">, region: RegionName) {
  return dataStores.filter(({ primary, partOf }) => primary?.region === region && partOf === undefined);
}

/** Why a primary that is in the region has no place to go; empty: all have, or the topology has none, which the switchover tells. */
export function whyNowhere({ dataStores, regions }: Known, region: RegionName): string {
  const worked = regions.filter(isInMaintenance).map(({ name }) => name);
  for (const { name, primary, members } of dataStores) {
    const others = new Set(members.map((member) => member.region).filter((one) => one !== region));
    const [first] = others;
    if (primary?.region === region && first !== undefined && [...others].every((one) => worked.includes(one)))
      return `${name} could only go to ${[...others].join(" or ")}, which ${others.size === 1 ? "is" : "are"} in maintenance: end that first, with "holdfast maintenance ${first} --end"`;
  }
  return "";
}

/** Services that get requests in the region. */
export function servedThere(
  { services }: Pick<StatusView, "services">,
  region: RegionName,
): readonly string[] {
  return services.filter(({ targets }) => targets.includes(region)).map(({ name }) => name);
}

function needOf(
  store: DataStoreView,
  region: RegionName,
  away: ReadonlySet<RegionName>,
  meanwhile: string,
): readonly Need[] {
  const { name, primary, durable, members, walCopy, partOf } = store;
  // The other regions take its writes.
  if (partOf !== undefined) return [];
  if (primary === null) return [{ because: `${name} has no primary`, isLasting: false }];
  if (primary.region === region)
    return [{ because: `the primary of ${name} is there`, isLasting: false, primaryOf: name }];
  if (away.has(primary.region))
    return [
      {
        because: `the primary of ${name} is in ${primary.region}, which is in maintenance`,
        isLasting: false,
      },
    ];
  const isAwaited = walCopy?.region === region && durable.standbys.includes(walCopy.name);
  if (!isAwaited && !members.some((member) => member.region === region)) return [];
  const elsewhere = copiesOf(store).filter(
    (member) => member.region !== region && member.name !== primary.member,
  );
  const whole = elsewhere.filter(
    (member) =>
      !away.has(member.region) &&
      member.streaming &&
      !member.damaged &&
      (durable.acknowledgements === 0 || durable.standbys.includes(member.name)),
  );
  const needed = Math.max(1, durable.acknowledgements);
  if (needed <= whole.length) return [];
  const left =
    whole.length === 0 ? "no standby" : `${whole.length} of ${needed} standbys that commits wait for`;
  return [
    {
      because: `${name} would have ${left}${elsewhere.some((member) => away.has(member.region)) ? meanwhile : ""}`,
      isLasting: elsewhere.length < needed,
      isCopy: true,
    },
  ];
}

/** Copies in the region that commits still wait for: without them nobody could take over for a moment. */
export function awaitedThere(
  { dataStores }: Pick<StatusView, "dataStores">,
  region: RegionName,
): readonly Need[] {
  // Asynchronous copies stay published while they are away.
  const waiting = dataStores.filter(({ durable }) => durable.acknowledgements > 0);
  return waiting.flatMap((store) =>
    copiesOf(store)
      .filter(({ name, region: of }) => of === region && store.durable.standbys.includes(name))
      .map(({ name }) => ({ because: `commits may still wait for ${name}`, isLasting: false })),
  );
}

/** Why a region whose hosts were off cannot take part again; empty: it can. */
export function whyNotBack(view: StatusView, region: RegionName): string {
  if (!isAlive(view, region)) return `the agent of ${region} is silent`;
  for (const { name, region: of, role, streaming } of view.dataStores.flatMap(copiesOf))
    if (of === region && role !== "primary" && !streaming) return `${name} does not stream yet`;
  const down = view.services.filter((service) => service.down?.some((place) => place.region === region));
  return down.length === 0 ? "" : `${down.map(({ name }) => name).join(", ")} does not answer there`;
}

/** A region without an agent is never heard. */
export function isAlive({ regions }: Pick<StatusView, "regions">, region: RegionName): boolean {
  const found = regions.find(({ name }) => name === region);
  return found?.hasAgent === false || found?.agentAlive === true;
}
