/**
 * A change of primary as one trace that joins the regions: the agent that led it sends the steps, and every other agent from when to when
 * it heard of no primary. All find the ids by the epoch, without asking each other. Lines of the log have the same ids.
 */

import type { AgentState } from "../../core/machine/state.ts";
import { hostOfMember } from "../../core/model/hosts.ts";
import type { HostName, StoreName } from "../../core/model/id.ts";
import type { LeaseRecord } from "../../core/model/record.ts";
import type { InstantMs } from "../../core/model/time.ts";
import { type IncidentRecord, titleOf } from "../../core/review/incident.ts";
import { failoverFields, failoverIds } from "../../host/telemetry/failover-trace.ts";
import type { Span } from "../../host/telemetry/span-exporter.ts";
import type { ClockReadings } from "../../ports/clock.ts";
import type { Log } from "../../runtime/log.ts";

interface Seen {
  readonly record: LeaseRecord;
  readonly at: InstantMs;
}

/** Called with the state after each event. `push` is null: no collector wants spans. */
export function createFailoverSpans(
  clock: ClockReadings,
  push: ((span: Span) => void) | null,
  log: Log,
): (state: AgentState) => void {
  const leases = new Map<StoreName, Seen>();
  const lastLogged = new Map<StoreName, string>();

  return ({ self, topology, dataStores }) => {
    for (const [name, { lease, incident, dataStore }] of Object.entries(dataStores)) {
      const last = leases.get(name);
      if (lease?.record.phase === "committed" && lease.record !== last?.record) {
        leases.set(name, { record: lease.record, at: lease.seenAt });
        if (last && lease.record.epoch > last.record.epoch) {
          const { epoch, holder } = lease.record;
          const leadsHere = hostOfMember(dataStore, holder) === self;
          const part = leadsHere ? [] : [self];
          log("info", `${holder} is the primary of ${name}`, {
            ...failoverFields(topology.name, name, epoch, ...part),
          });
          if (!leadsHere)
            push?.(
              followed(topology.name, name, self, last, { record: lease.record, at: clock.now() }, clock),
            );
        }
      }
      const record = incident?.record;
      if (record?.status !== "declared" || lastLogged.get(name) === record.id) continue;
      lastLogged.set(name, record.id);
      log("info", titleOf(record), {
        ...failoverFields(topology.name, name, record.epoch),
        because: record.because,
      });
      for (const span of led(topology.name, record)) push?.(span);
    }
  };
}

function followed(
  topology: string,
  store: StoreName,
  self: HostName,
  last: Seen,
  now: Seen,
  clock: ClockReadings,
): Span {
  const { epoch, holder } = now.record;
  const sinceBoot = clock.wall() - clock.now();
  return {
    ...failoverIds(topology, store, epoch, self),
    parentId: failoverIds(topology, store, epoch).spanId,
    name: `${self} hears of ${holder}`,
    kind: "internal",
    beganAt: sinceBoot + last.at,
    endedAt: sinceBoot + now.at,
    attributes: { "holdfast.region": self, "holdfast.data_store": store, "holdfast.epoch": epoch },
  };
}

function led(topology: string, incident: IncidentRecord): readonly Span[] {
  const { dataStore: store, epoch, impactAt, writtenBy, because, steps, chronicle } = incident;
  const attributes = { "holdfast.region": writtenBy, "holdfast.data_store": store, "holdfast.epoch": epoch };
  const { traceId, spanId: root } = failoverIds(topology, store, epoch);
  // A step says when it was done; it began when the one before it was.
  const each = steps.map(({ at, name, outcome, because: why }, index): Span => {
    const beganAt = impactAt + (steps[index - 1]?.at ?? 0);
    return {
      ...failoverIds(topology, store, epoch, "step", index),
      parentId: root,
      name,
      kind: "internal",
      beganAt,
      endedAt: impactAt + at,
      attributes: { ...attributes, ...(why !== "" && { "holdfast.because": why }) },
      ...(outcome === "failed" && { error: why || "failed" }),
    };
  });
  const endedAt = impactAt + (chronicle.t8Mitigated ?? steps.at(-1)?.at ?? 0);
  return [
    {
      traceId,
      spanId: root,
      parentId: "",
      name: titleOf(incident),
      kind: "internal",
      beganAt: impactAt,
      endedAt,
      attributes: { ...attributes, "holdfast.because": because },
    },
    ...each,
  ];
}
