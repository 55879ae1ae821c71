/** What the loss of a primary's host, zone or region would cost now. */

import { assumptionsFor, recoveryFrom } from "../../core/config/analysis/recovery.ts";
import { effectiveProfile } from "../../core/lease/lease.ts";
import type { AgentState, DataStoreState } from "../../core/machine/state.ts";
import { failureScopes } from "../../core/model/hosts.ts";
import type { HostName } from "../../core/model/id.ts";
import type { DataStoreView, SurvivalView, TakeoverView } from "../../core/model/status.ts";
import { hasMultiHostRegion } from "../../core/model/survival.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { Topology } from "../../core/model/topology.ts";
import { takeoverOf } from "./served-by.ts";
import { withStoreQuorumCheck } from "./store-majority.ts";

export function viewSurvival(
  state: AgentState,
  store: DataStoreView,
  now: InstantMs,
  gone: readonly HostName[],
  silentStoreMembers: readonly string[],
): Pick<DataStoreView, "takeover" | "survival"> {
  if (store.primary === null) return {};
  const { topology } = state;
  const { dataStore, lease } = state.dataStores[store.name] as DataStoreState;
  const without = (lost: readonly HostName[]) =>
    withStoreQuorumCheck(takeoverOf(state, store, now, gone, lost), topology, lost, silentStoreMembers);
  const scopes = failureScopes(topology, store.primary);
  const takeover = withMissedRto(without(scopes[2].hosts), topology, store.name);
  if (!hasMultiHostRegion(dataStore) || dataStore.shared) return { takeover };
  const profile = effectiveProfile(lease?.record, topology.profile);
  const { recoverMs } = recoveryFrom("silence", { ...topology, profile }, assumptionsFor(topology.store));
  const survival = scopes.map(({ scope, name, hosts }): SurvivalView => {
    const outcome = withMissedRto(without(hosts), topology, store.name);
    // SURVIVE-4
    const waitMs = dataStore.survive && scope !== "region" && outcome.lossMaxMs ? profile.leaseMs : 0;
    return {
      scope,
      name,
      ...outcome,
      downtimeMs:
        outcome.needs === "nothing" ? Math.round(Math.max(recoverMs + waitMs, outcome.replayMs ?? 0)) : null,
    };
  });
  return { takeover, survival };
}

/** For a data store that no service declares. */
const defaultRtoMs: SpanMs = 60_000;

/** Replay continues while the failure is detected, so the two times do not add up. */
function withMissedRto(takeover: TakeoverView, { services }: Topology, store: string): TakeoverView {
  if (takeover.replayMs === undefined) return takeover;
  const rtos = services.flatMap(({ dataStores, objectives }) =>
    dataStores.includes(store) ? objectives.rtoMs : [],
  );
  const rtoMs = rtos.length === 0 ? defaultRtoMs : Math.min(...rtos);
  return rtoMs < takeover.replayMs ? { ...takeover, missedRtoMs: rtoMs } : takeover;
}
