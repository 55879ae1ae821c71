/** Counts what the edges of this region are asked for, hour by hour, and keeps it in the control store for all regions. */

import { z } from "zod";
import { hostOf, hostsOf } from "../../core/model/hosts.ts";
import type { HostName, StoreName } from "../../core/model/id.ts";
import { livenessOf } from "../../core/model/liveness.ts";
import { recordKeys } from "../../core/model/record.ts";
import type { StatusView } from "../../core/model/status.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { Edge, Topology } from "../../core/model/topology.ts";
import type { DemandHour, DemandRecord } from "../../core/model/traffic/demand.ts";
import { version } from "../../core/model/version.ts";
import { edgesManagedBy } from "../../core/model/voters.ts";
import {
  type EdgeCounts,
  growthOf,
  isWorthRecording,
  ratesBetween,
  replicationLoad,
  steadyCounts,
  sustainedDemand,
  withSample,
} from "../../core/review/demand.ts";
import { readAs } from "../../host/files/read-as.ts";
import { storeTimeoutMs, updateRecord } from "../../runtime/writes.ts";
import type { AgentParts } from "../parts.ts";

export interface Demand {
  /** Of all regions. */
  all(): Promise<readonly DemandRecord[]>;
  /** What copies in a region have to receive and to hold; null: not measured yet. */
  replicationLoadIn(host: HostName): Promise<ReturnType<typeof replicationLoad>>;
  /** Counts once more. */
  collect(): Promise<void>;
}

export const countEveryMs: SpanMs = 10_000;

const rates = z.record(z.string(), z.number());
export const demandRecord = z.looseObject({
  schema: z.literal(1),
  runs: z.looseObject({ version: z.string(), topology: z.string(), since: z.number() }),
  holds: rates,
  holdCapacity: z.number().optional(),
  hours: z.array(
    z.looseObject({
      at: z.number(),
      away: z.string().optional(),
      asked: z.number(),
      carried: rates,
      wrote: rates,
      overloaded: z.array(z.string()).optional(),
    }),
  ),
  changedAt: z.array(z.number()).optional(),
  days: z.array(z.looseObject({ at: z.number(), asked: z.number(), holds: rates })).optional(),
});

type Parts = Pick<AgentParts, "store" | "clock" | "planes" | "members">;

/** What was counted since the start of who counts it. */
interface Counted {
  readonly at: InstantMs;
  readonly edges: EdgeCounts;
  /** Data stores that are led from here -> end of their WAL. */
  readonly wal: Readonly<Record<StoreName, number>>;
}

/** Nothing if some may not be measured: an error would be in the log of PostgreSQL each time, and a part would say too little. */
const sizeQuery = `SELECT sum(pg_database_size(oid)) FROM pg_database
  WHERE (SELECT bool_and(has_database_privilege(oid, 'connect')) FROM pg_database)`;

export function createDemand(
  topology: Topology,
  host: HostName,
  parts: Parts,
  view: () => Pick<StatusView, "dataStores" | "regions" | "traffic">,
): Demand {
  const { store, clock, planes, members } = parts;
  const others = new Set(edgesLeftToFirstHost(topology, host).map(({ name }) => name));
  // Not when it is first written, a minute later: what was proven meanwhile was proven with this.
  const runs = { version, topology: topology.digest, since: clock.wall() };
  let last: Counted | null = null;
  let written: DemandHour | null = null;
  let counts: readonly DemandHour[] = [];

  const ledHere = () => view().dataStores.filter(({ primary }) => primary && hostOf(primary) === host);
  const count = async (): Promise<Counted> => {
    const { planes: each } = await planes.view(clock.timeout(storeTimeoutMs));
    const wal = ledHere().map(({ name, primary, members: all }) => {
      const { position = 0 } = all.find((member) => member.name === primary?.member) ?? {};
      return [name, position] as const;
    });
    return {
      at: clock.now(),
      edges: new Map(
        each.flatMap(({ name, counts }) => (counts && !others.has(name) ? [[name, counts]] : [])),
      ),
      wal: Object.fromEntries(wal),
    };
  };
  /** What cannot be measured now keeps the figure of before. */
  const sizes = async (): Promise<Readonly<Record<StoreName, number>>> => {
    const each = ledHere().map(async ({ name, primary }) => {
      const database = members.get(primary?.member ?? "")?.database;
      const bytes = await database
        ?.queryScalar({ database: null, query: sizeQuery }, storeTimeoutMs)
        .catch(() => "");
      return bytes ? [[name, Number(bytes)] as const] : [];
    });
    return Object.fromEntries((await Promise.all(each)).flat());
  };

  const keysWithEdges = new Set(
    hostsOf(topology)
      .filter(
        ({ name }) => edgesLeftToFirstHost(topology, name).length < edgesManagedBy(topology, name).length,
      )
      .map(({ name }) => recordKeys.demand(name)),
  );
  const all = async () => {
    const { records } = await store.list(recordKeys.demand(""), clock.timeout(storeTimeoutMs));
    return records.flatMap(({ key, value }) => {
      const record = readAs<DemandRecord>(demandRecord, value);
      if (!record) return [];
      // A record outlives its host and its edges, whose capacity then limits nothing.
      const { holdCapacity: _, ...history } = record;
      return keysWithEdges.has(key) ? record : history;
    });
  };

  return {
    all,
    async replicationLoadIn(joining) {
      const held = topology.dataStores.filter((one) =>
        one.members.some((member) => hostOf(member) === joining),
      );
      return replicationLoad(
        await all(),
        held.map(({ name }) => name),
      );
    },
    async collect() {
      const [before, now] = [last, await count()];
      last = now;
      if (before === null || now.at - before.at < countEveryMs / 2) return;
      const gone = view().regions.filter((one) => livenessOf(one) === "silent" || one.drains?.length);
      const overloaded = [
        ...new Set((view().traffic?.overloaded ?? []).flatMap(({ served }) => Object.keys(served))),
      ];
      const newest = {
        ...(0 < overloaded.length && { overloaded }),
        at: clock.wall(),
        ...(gone.length > 0 && { away: gone.map(({ name }) => name).join() }),
        ...ratesBetween(before.edges, now.edges, now.at - before.at),
        wrote: growthOf(before.wal, now.wal, now.at - before.at),
      };
      counts = [...counts, newest].slice(-steadyCounts);
      const hour = sustainedDemand(counts, newest);
      if (written !== null && !isWorthRecording(hour, written)) return;
      const bytes = await sizes();
      const capacities = [...now.edges.values()].flatMap(({ holdCapacity }) => holdCapacity ?? []);
      const outcome = await updateRecord(parts, recordKeys.demand(host), (found) => ({
        ...withSample(readAs<DemandRecord>(demandRecord, found?.value ?? ""), runs, hour, bytes),
        ...(0 < capacities.length && { holdCapacity: Math.min(...capacities) }),
      }));
      if (outcome.kind === "succeeded") written = outcome.record.hours.at(-1) ?? null;
    },
  };
}

/** Every agent manages the edges of regions without one, but only the first host counts them. */
function edgesLeftToFirstHost(topology: Topology, host: HostName): readonly Edge[] {
  if (hostsOf(topology)[0]?.name === host) return [];
  return edgesManagedBy(topology, host).filter((edge) => hostOf(edge) !== host);
}
