/** Inspects the members of an agent and their fencers regularly. For services see `probing.ts`. */

import type { AgentEventBody } from "../../core/machine/event.ts";
import { syncOverdueMs } from "../../core/model/database/storage.ts";
import { hasCertificates, ownCertificates } from "../../core/model/formats.ts";
import type { MemberName, StoreName } from "../../core/model/id.ts";
import type { MemberInspection } from "../../core/model/inspection.ts";
import { type LeaseRecord, recordKeys } from "../../core/model/record.ts";
import type { LikelySuccessor } from "../../core/model/session.ts";
import type { Topology } from "../../core/model/topology.ts";
import { type VersionInfo, version } from "../../core/model/version.ts";
import type { Loop, Runtime } from "../../runtime/runtime.ts";
import type { AgentParts, MemberParts } from "../parts.ts";
import { withGateObservation } from "./gate-observation.ts";

/** How often the agent inspects a member. */
export interface InspectionSchedule {
  readonly everyMs: number;
  /**
   * The interval once the member has not changed for `idleAfterMs`. A longer one saves CPU time, but delays
   * the detection of a hung member or a standby that stops streaming. An exit of PostgreSQL closes a
   * connection, which the agent notices at once.
   */
  readonly idleEveryMs: number;
}

const idleAfterMs = 5000;

export function inspectRound(
  parts: AgentParts,
  name: MemberName,
  unit: MemberParts,
  { everyMs, idleEveryMs }: InspectionSchedule,
  emit: (event: AgentEventBody) => void,
  runtime: Runtime,
): Loop {
  const complete = withGateObservation(name, unit.gate, parts.clock);
  let firedSeen = 0;
  let lastShape = "";
  let changedAt = parts.clock.now();
  const isIdle = () => idleAfterMs < parts.clock.now() - changedAt;
  const loop = runtime.every(
    `the inspection of ${name}`,
    () => (isIdle() ? idleEveryMs : everyMs),
    async () => {
      const startedAt = parts.clock.now();
      const seen = complete(await unit.database.inspect(Math.max(250, everyMs * 2)));
      const shape = shapeOf(seen);
      if (shape !== lastShape) changedAt = parts.clock.now();
      lastShape = shape;
      emit({ kind: "member-inspected", member: name, startedAt, seen });
      if (seen.state === "primary" || seen.state === "standby") return;
      // The state of the fencer shows whether the member crashed or was fenced.
      const fencer = await unit.fencer.state(250).catch(() => null);
      if (!fencer || fencer.firedEpoch === firedSeen) return;
      firedSeen = fencer.firedEpoch;
      emit({ kind: "fencer-fired", member: name, epoch: fencer.firedEpoch });
    },
  );
  return {
    wake() {
      changedAt = parts.clock.now();
      loop.wake();
    },
  };
}

/** The parts of an inspection that do not change in normal operation. */
function shapeOf(seen: MemberInspection): string {
  const replicas = seen.replicas.map(({ member, streaming }) => [member, streaming]);
  const replay = seen.replay?.heldBy ?? "";
  const storage = syncOverdueMs <= (seen.storage?.waitingMs ?? 0);
  return JSON.stringify({
    ...seen,
    position: 0,
    inserted: 0,
    backlog: seen.streaming ? undefined : seen.backlog,
    replicas,
    replay,
    storage,
    outdated: undefined,
  });
}

/** Whether a change in the store may affect members: a request, or a lease that was not merely renewed. */
export function createChangeFilter(): (event: AgentEventBody) => boolean {
  const epochs = new Map<string, number>();
  return (event) => {
    if (event.kind !== "record-changed") return false;
    const { key, record } = event;
    if (record === null || !key.startsWith(recordKeys.lease("")))
      return key.startsWith(recordKeys.request(""));
    const { epoch, phase, handover } = record as LeaseRecord;
    const isNew = epochs.get(key) !== epoch;
    epochs.set(key, epoch);
    return isNew || phase !== "committed" || handover !== null;
  };
}

/** A new cluster's roles are still being created. */
const rolesSoonMs = 1000;

/** The logins at a successor must be complete when the shortest lease has expired. */
const successorEveryMs = 200;

/**
 * Sends the region's data planes the roles with which they can log in for SQL clients. A standby has them too. A change of
 * `successorOf` is sent at once (PRELOGIN-4).
 */
export function rolesRound(
  { planes, members }: AgentParts,
  { dataStores }: Topology,
  everyMs: number,
  runtime: Runtime,
  successorOf: (store: StoreName) => LikelySuccessor | undefined = () => undefined,
): void {
  let areKnown = false;
  const loop = runtime.every(
    "sending SQL roles to the edges",
    () => (areKnown ? everyMs : rolesSoonMs),
    async () => {
      areKnown = true;
      for (const store of dataStores) {
        const unit = store.members.map(({ name }) => members.get(name)).find((one) => one !== undefined);
        const keys = await unit?.database.roleKeys(1000).catch(() => undefined);
        if (unit !== undefined && Object.keys(keys?.storedKeys ?? {}).length === 0) areKnown = false;
        if (keys === undefined || runtime.signal.aborted) continue;
        // With active-active replication, another region may not have the latest rows.
        const isSynchronous = store.replication === "synchronous" && !store.shared;
        const successor = isSynchronous ? successorOf(store.name) : undefined;
        await planes.sendRoleKeys(store.name, { ...keys, isSynchronous, successor }, runtime.signal);
      }
    },
  );
  let successors = "";
  runtime.every("watching for late renewals", successorEveryMs, () => {
    const before = successors;
    successors = dataStores.flatMap(({ name }) => successorOf(name)?.member ?? []).join();
    if (successors !== before) loop.wake();
  });
}

/** Corrects the data planes, and reads the versions of planes and fencers. */
export function neighboursRound(
  { planes, members, certificates, awaiting }: AgentParts,
  everyMs: number,
  emit: (event: AgentEventBody) => void,
  runtime: Runtime,
  roundTrips: () => Readonly<Record<string, number>> | undefined = () => undefined,
): Loop {
  const fencers: Record<string, VersionInfo> = {};
  let lastEmitted = JSON.stringify([{}, [], undefined]);
  let awaits: Readonly<Record<string, readonly string[]>> = {};
  let isReading = false;
  /** This is not awaited, because the disk of the host may hang, or have lost the file. */
  const readAwaits = async () => {
    if (isReading || !awaiting) return;
    isReading = true;
    awaits = await awaiting().catch(() => ({}));
    isReading = false;
  };
  return runtime.every("the check of the data planes", everyMs, async () => {
    void readAwaits();
    await planes.check(runtime.signal);
    // A plane of a region without an agent responds after the others, for which the machine waits.
    if (planes.ahead() > 0) emit({ kind: "table-applied", generation: planes.ahead() });
    for (const [name, { fencer }] of members) {
      const state = await fencer.state(250).catch(() => null);
      if (state) fencers[`fencer ${name}`] = { version: state.version, reads: state.reads };
    }
    const versions = Object.entries(planes.reportedVersions()).map(([name, versionInfo]) => {
      const fields = awaits[name.replace(/^edge /, "")];
      return [name, fields ? { ...versionInfo, awaits: fields } : versionInfo] as const;
    });
    const neighbours = {
      ...Object.fromEntries(versions),
      ...fencers,
      ...(certificates?.views().length && { [ownCertificates]: { version, reads: [hasCertificates] } }),
    };
    const silent = planes.silent();
    const roundTripMs = roundTrips();
    const text = JSON.stringify([neighbours, silent, roundTripMs]);
    if (text === lastEmitted || runtime.signal.aborted) return;
    lastEmitted = text;
    emit({
      kind: "neighbours-heard",
      neighbours,
      ...(silent.length > 0 && { silent }),
      ...(roundTripMs && { roundTripMs }),
    });
  });
}
