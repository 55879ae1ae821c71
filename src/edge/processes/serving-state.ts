/** The state of an edge for operators, and how the states of several processes are merged. */

import { mergeTraffic, type ServiceTraffic } from "../../core/model/traffic/traffic-failover.ts";

export interface ServingState {
  /** The number of requests in the hold queue. */
  readonly held: number;
  /** The data stores whose primary does not accept sessions from this edge. */
  readonly writersFailing: readonly string[];
  readonly services: readonly {
    readonly name: string;
    readonly active: number;
    /** Retries in flight. */
    readonly repeating: number;
    /** Unsafe requests that are at an instance. */
    readonly writing: number;
    /** The degradation level in effect. */
    readonly level: number;
    /** The degradation level that the edge has set by itself. */
    readonly automatic: number;
  }[];
  readonly upstreams: readonly {
    readonly url: string;
    readonly region: string;
    /** Whether at least one process ejects the upstream. */
    readonly ejected: boolean;
    readonly inFlight: number;
    readonly limit: number;
  }[];
  readonly stores: readonly {
    readonly name: string;
    readonly sessions: number;
    /** The lowest epoch that any process uses. */
    readonly epoch: number;
    readonly writer: string | null;
  }[];
  /** Why the SQL listeners differ from the configuration; empty if they match. */
  readonly sqlListenError: string;
  readonly certificates: unknown;
  readonly traffic: readonly ServiceTraffic[];
}

/** Merges the workers' states: sums the counts, and takes the worst of the values that each worker determines separately. */
export function mergeStates(states: readonly ServingState[]): ServingState {
  const groupsOf = <T>(
    select: (state: ServingState) => readonly T[],
    key: (item: T) => string,
  ): readonly T[][] => {
    const groups = Map.groupBy(states.flatMap(select), key);
    return [...groups.values()];
  };
  const sum = <T>(group: readonly T[], select: (item: T) => number) =>
    group.reduce((total, item) => total + select(item), 0);
  return {
    held: sum(states, ({ held }) => held),
    writersFailing: [...new Set(states.flatMap(({ writersFailing }) => writersFailing))],
    services: groupsOf(
      ({ services }) => services,
      ({ name }) => name,
    ).map((group) => ({
      name: (group[0] as { name: string }).name,
      active: sum(group, ({ active }) => active),
      repeating: sum(group, ({ repeating }) => repeating),
      writing: sum(group, ({ writing }) => writing),
      level: Math.max(...group.map(({ level }) => level)),
      automatic: Math.max(...group.map(({ automatic }) => automatic)),
    })),
    upstreams: groupsOf(
      ({ upstreams }) => upstreams,
      ({ region, url }) => `${region} ${url}`,
    ).map((group) => ({
      ...(group[0] as ServingState["upstreams"][number]),
      ejected: group.some(({ ejected }) => ejected),
      inFlight: sum(group, ({ inFlight }) => inFlight),
      limit: sum(group, ({ limit }) => limit),
    })),
    stores: groupsOf(
      ({ stores }) => stores,
      ({ name }) => name,
    ).map((group) => ({
      ...group.reduce((oldest, item) => (item.epoch < oldest.epoch ? item : oldest)),
      sessions: sum(group, ({ sessions }) => sessions),
    })),
    sqlListenError: states.find((state) => state.sqlListenError !== "")?.sqlListenError ?? "",
    certificates: states[0]?.certificates ?? [],
    traffic: mergeTraffic(states.flatMap(({ traffic }) => traffic)),
  };
}
