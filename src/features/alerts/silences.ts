/** Keeps the silences in the control store. An agent that cannot read them notifies as if there were none. */
import { z } from "zod";
import { recordKeys } from "../../core/model/record.ts";
import {
  describeScope,
  type Silence,
  type SilenceBody,
  type SilencesRecord,
} from "../../core/model/review/silence.ts";
import type { Topology } from "../../core/model/topology.ts";
import { allStoresOf } from "../../core/model/topology.ts";
import { readAs } from "../../host/files/read-as.ts";
import { watchRecords } from "../../runtime/records.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { failureOf } from "../../runtime/writes.ts";
import { silenceSchema } from "./routes.ts";

export interface Silences {
  /** The silences that have not ended. */
  active(): readonly Silence[];
  /** Starts, replaces or ends a silence. Resolves with an error message, or with an empty string once it is stored. */
  change(body: SilenceBody, signal: AbortSignal): Promise<string>;
}

const recordSchema = z.looseObject({ schema: z.literal(1), silences: z.array(silenceSchema) });
const silencesMax = 100;

export function watchSilences(runtime: Runtime, topology: Topology): Silences {
  const records = watchRecords<SilencesRecord>(
    runtime,
    recordKeys.silences,
    (text) => readAs<SilencesRecord>(recordSchema, text) ?? { schema: 1, silences: [] },
  );
  const activeIn = (record: SilencesRecord | undefined) =>
    (record?.silences ?? []).filter(({ until }) => runtime.clock.wall() < until);
  return {
    active: () => activeIn(records.seen.get(recordKeys.silences)?.record),
    async change({ forMs, ...silence }, signal) {
      const scope = describeScope(silence);
      const unknown = 0 < forMs ? unknownNameIn(silence, topology) : null;
      if (unknown !== null) return `the topology has no ${unknown}`;
      const added = 0 < forMs ? [{ ...silence, until: runtime.clock.wall() + forMs }] : [];
      const change = (record: SilencesRecord | undefined): SilencesRecord | string => {
        const before = activeIn(record);
        const others = before.filter((one) => describeScope(one) !== scope);
        if (forMs === 0 && others.length === before.length)
          return `there is no silence of ${scope}: "holdfast incident silence" lists the active ones`;
        if (silencesMax < others.length + added.length) return `there are already ${silencesMax} silences`;
        return { ...record, schema: 1, silences: [...others, ...added] };
      };
      return failureOf(await records.update(recordKeys.silences, change, signal));
    },
  };
}

function unknownNameIn(scope: Omit<Silence, "until">, topology: Topology): string | null {
  const declared = [
    ["service", scope.service, topology.services],
    ["data store", scope.dataStore, allStoresOf(topology)],
    ["region", scope.region, topology.regions],
  ] as const;
  const found = declared.find(([, name, all]) => name !== undefined && !all.some((one) => one.name === name));
  return found ? `${found[0]} ${found[1]}` : null;
}
