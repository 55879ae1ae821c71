/** Remembers the latest change of primary of each data store, from the incidents in the control store. */
import type { AgentState } from "../../core/machine/state.ts";
import type { MemberName, StoreName } from "../../core/model/id.ts";
import { hasUnloggedTables } from "../../core/model/member-diagnostic.ts";
import { recordKeys } from "../../core/model/record.ts";
import type { DataStoreView } from "../../core/model/status.ts";
import type { IncidentRecord } from "../../core/review/incident.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { recordIn } from "../store/decode.ts";

/** Returns a function that adds `lastMove` to the view of a data store. */
export function watchLastMoves({ listeners }: Runtime, state: () => AgentState) {
  const latest = new Map<StoreName, IncidentRecord>();
  listeners.add((stored) => {
    const incident = stored.key.startsWith(recordKeys.incident("")) ? recordIn<IncidentRecord>(stored) : null;
    if (incident && (latest.get(incident.dataStore)?.epoch ?? 0) <= incident.epoch)
      latest.set(incident.dataStore, incident);
  });
  return (store: DataStoreView): DataStoreView => {
    const incident = latest.get(store.name);
    if (incident?.epoch !== store.epoch || incident.from === null || store.primary === null) return store;
    const { from, to, kind, isRestore, impactAt, chronicle, epochBefore } = incident;
    const regionOf = (member: MemberName) =>
      store.members.find(({ name }) => name === member)?.region ?? member;
    const isWithinRegion = from !== to && regionOf(from) === regionOf(to);
    const lossAt = state().dataStores[store.name]?.lease?.record.lossAt ?? 0;
    // The new primary has the same unlogged tables, without their rows.
    const hasUnlogged = hasUnloggedTables(store);
    const lastMove = {
      kind: isRestore ? "restore" : kind === "failover" ? kind : "switchover",
      from: isWithinRegion ? from : regionOf(from),
      to: isWithinRegion ? to : regionOf(to),
      at: impactAt + (chronicle.t5Writable ?? chronicle.t3Decided ?? 0),
      mayHaveLostWrites: store.external?.mayHaveLostWrites ?? (epochBefore < lossAt || hasUnlogged),
      ...(incident.stateLoss && { stateLoss: incident.stateLoss }),
    } as const;
    return { ...store, lastMove };
  };
}
