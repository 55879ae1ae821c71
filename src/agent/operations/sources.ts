/** Reads the open operations from the features' records (OPERATION-3). */

import type { AgentState } from "../../core/machine/state.ts";
import type { UpgradeRecord } from "../../core/model/database/major-upgrade.ts";
import type { Operation } from "../../core/model/operations/operation.ts";
import { isOpenRequest, type RequestRecord, splitKey } from "../../core/model/record.ts";
import type { FaultOrder } from "../../core/model/review/fault.ts";
import type { RolloutView } from "../../core/model/rollout.ts";
import type { Run } from "../../core/model/run.ts";
import { allStoresOf } from "../../core/model/topology.ts";
import { holdsOf } from "../../core/model/traffic/drain.ts";
import type { OperationSources } from "../../features/operations/controller.ts";
import {
  type Described,
  describeDrill,
  describeHold,
  describeRequest,
  describeRollout,
  describeRun,
  describeUpgrade,
} from "./descriptions.ts";

export interface FeatureRecords {
  readonly state: () => AgentState;
  readonly runs: () => readonly Run[];
  readonly upgrades: () => readonly UpgradeRecord[];
  readonly rollout: () => RolloutView | null;
  /** The number of the topology that this agent runs. */
  readonly runningNumber: () => number;
  readonly drills: () => readonly FaultOrder[];
  readonly isStoreLost: () => boolean;
  readonly digest: (text: string) => string;
}

export function identify({ digest }: Pick<FeatureRecords, "digest">, described: Described): Operation {
  return { id: digest(described.record).slice(0, 8), ...described };
}

export function operationSources(records: FeatureRecords): OperationSources {
  const holds = () => {
    const { topology, drains = {} } = records.state();
    return Object.values(drains).flatMap(({ record }) =>
      holdsOf(record.order).map((hold) => describeHold(topology, record, hold)),
    );
  };
  return {
    open() {
      const [state, rollout] = [records.state(), records.rollout()];
      return [
        ...Object.values(state.requests).flatMap(({ record }) =>
          isOpenRequest(record) && isOfKnownStore(state, record) ? describeRequest(state, record) : [],
        ),
        ...records.runs().flatMap((run) => (run.ended ? [] : describeRun(state.topology, run))),
        ...records
          .upgrades()
          .flatMap((upgrade) => (upgrade.phase === "done" ? [] : describeUpgrade(upgrade))),
        ...(rollout?.ended === null ? [describeRollout(rollout)] : []),
        // The next rollout would otherwise take the rejected topology as its base.
        ...(rollout?.ended?.how === "taken-back" &&
        rollout.problem === "" &&
        rollout.number === records.runningNumber()
          ? [{ ...describeRollout(rollout), progress: "rolling back", isCancellable: false }]
          : []),
        ...records.drills().flatMap((drill, index) => (index > 0 || drill.ended ? [] : describeDrill(drill))),
        ...holds(),
      ].map((described) => identify(records, described));
    },
    has(record) {
      const [prefix, name] = splitKey(record);
      const rollout = records.rollout();
      if (prefix === "request") return records.state().requests[name] !== undefined;
      if (prefix === "run") return records.runs().some(({ request }) => request === name);
      if (prefix === "upgrade") return records.upgrades().some(({ id }) => id === name);
      if (prefix === "fault") return records.drills().some(({ id }) => id === name);
      if (prefix === "topology") return rollout !== null && describeRollout(rollout).record === record;
      return holds().some((hold) => hold.record === record);
    },
    isCurrent: () => records.state().storeLoaded && !records.isStoreLost(),
  };
}

/** No agent finishes a request whose data store has left the topology. */
function isOfKnownStore({ topology }: AgentState, { dataStore }: RequestRecord): boolean {
  return allStoresOf(topology).some(({ name }) => name === dataStore);
}
