/**
 * Plans the next move between two control stores from their current contents, or lists everything that
 * prevents it.
 *
 * Some values depend on the revisions of a store, which the other store counts differently:
 *
 * - MOVABLE-1. Votes (`expired` in an agent's record) name the revision of a lease. In the other store, that
 *   number would mean another lease, so votes are not copied. Each agent votes again, a full lease after it
 *   has started (LEASE-2).
 * - MOVABLE-2. Seals name the revision of the last renewal. They lie on the members' disks, where the move
 *   cannot change them, so nothing is moved while one is reported. `revisionGap` in `migrate.ts` prevents a
 *   seal that was never reported from counting.
 * - MOVABLE-3. The `basis` of a lease is such a revision too, unless it is 0. Only leases with 0 are moved,
 *   and their basis in the new store is the revision that they get there. Seals for it are made there, and
 *   any renewal there makes them void.
 * - Epochs, positions, incarnations, generations, and everything on the disks of members and edges do not
 *   depend on revisions.
 */

import { z } from "zod";
import type { Epoch, MemberName, Revision, StoreName } from "../../core/model/id.ts";
import { splitKey } from "../../core/model/record.ts";
import { jsonIfAny } from "../../host/files/json.ts";
import type { StoredRecord } from "../../ports/store.ts";
import {
  type MigrationMarker,
  markerKey,
  migratingLeasePrefix,
  readMigratingLease,
  readMigrationMarker,
} from "./marker.ts";

export interface StoreSnapshot {
  /** The name of the store, for messages and for comparison: `etcd at http://a:2379`. */
  readonly place: string;
  readonly records: readonly StoredRecord[];
  readonly revision: Revision;
}

export interface MoveFacts {
  readonly from: StoreSnapshot;
  readonly to: StoreSnapshot;
  /** The members of each data store, according to the new topology. */
  readonly members: ReadonlyMap<StoreName, readonly MemberName[]>;
}

export interface MovePlan {
  /** The ID of the migration to resume, or null for a new one. */
  readonly id: string | null;
  /** `put`: all leases have left the source, and only the target has to be completed. */
  readonly from: "copy" | "put";
  /** Leases that are still in the source, and transfer copies of those already removed. */
  readonly leases: readonly MovingLease[];
  /** Key -> text of the records that the target needs besides the leases. */
  readonly others: ReadonlyMap<string, string>;
}

export interface MovingLease {
  readonly dataStore: StoreName;
  readonly epoch: Epoch;
  readonly holder: MemberName;
  readonly phase: string;
  readonly text: string;
  readonly revision: Revision;
  /** Whether the lease is still in the source. */
  readonly standing: boolean;
}

export type MoveVerdict =
  | { readonly kind: "move"; readonly plan: MovePlan }
  /** An earlier move between these two stores is complete. */
  | { readonly kind: "moved-before"; readonly because: string }
  | { readonly kind: "refused"; readonly because: readonly string[] };

const lease = z.looseObject({
  schema: z.literal(1),
  epoch: z.number().int().min(1),
  phase: z.enum(["claimed", "committed", "vacant", "released"]),
  holder: z.string(),
  basis: z.number().int(),
  primary: z.looseObject({}).nullable(),
  handover: z.looseObject({ to: z.string() }).nullable(),
});
const agent = z.looseObject({
  schema: z.literal(1),
  region: z.string(),
  expired: z.record(z.string(), z.number()),
  members: z.record(
    z.string(),
    z.looseObject({ seal: z.looseObject({}).nullable(), floor: z.number(), epoch: z.number() }),
  ),
});
const request = z.looseObject({ kind: z.string(), status: z.string(), dataStore: z.string().nullable() });

/** The advice to start over after everything has settled, the same for each cause. */
const settleAdvice = `start the agents on the old store, wait until "holdfast status" says that every standby streams, then stop them again, the primary's region last`;

export function planMove(facts: MoveFacts): MoveVerdict {
  const { from, to } = facts;
  const [leaving, arriving] = [markerOf(from), markerOf(to)];
  const before = checkMarkers(facts, leaving, arriving);
  if (before !== null) return before;

  const because: string[] = [];
  const leases = new Map<StoreName, MovingLease>();
  const others = new Map<string, string>();
  for (const record of from.records) {
    const [kind, name] = splitKey(record.key);
    if (record.key === markerKey) continue;
    if (record.key.startsWith(migratingLeasePrefix)) {
      if (!leaving) continue;
      const dataStore = record.key.slice(migratingLeasePrefix.length);
      const leaseCopy = readMigratingLease(record.value);
      if (leaseCopy === null) because.push(`${record.key} in ${from.place} cannot be read`);
      // A lease in the source takes precedence, because it may have been renewed since it was copied.
      else if (!leases.has(dataStore))
        addLease(facts, { ...leaseCopy, dataStore, standing: false }, leases, because);
    } else if (kind === "lease")
      addLease(
        facts,
        { dataStore: name, value: record.value, revision: record.revision, standing: true },
        leases,
        because,
      );
    else others.set(record.key, kind === "agent" ? withoutVotes(record, because) : record.value);
    if (kind === "request") because.push(...checkRunningRequest(record));
  }
  if (leases.size === 0 && because.length === 0)
    because.push(
      `${from.place} has no lease of this topology, so there is nothing to move: start the agents on the new store`,
    );
  because.push(...checkTarget(facts, leases, arriving));
  if (because.length > 0) return { kind: "refused", because };
  return {
    kind: "move",
    plan: {
      id: leaving?.id ?? null,
      from: leaving?.state === "left" ? "put" : "copy",
      leases: [...leases.values()],
      others,
    },
  };
}

/** Returns null if the markers of both stores allow the migration. */
function checkMarkers(
  facts: MoveFacts,
  leaving: MigrationMarker | null,
  arriving: MigrationMarker | null,
): MoveVerdict | null {
  const { from, to } = facts;
  const refuse = (because: string): MoveVerdict => ({ kind: "refused", because: [because] });
  if (leaving?.state === "arriving")
    return refuse(
      `a migration from ${leaving.other} to ${from.place} is not finished: finish it first with the same command`,
    );
  if (arriving?.state === "leaving")
    return refuse(
      `a migration from ${to.place} to ${arriving.other} is not finished: finish it first, or roll it back with --undo`,
    );
  // Whether an earlier move was undone while this store was unreachable. No lease of it can have arrived here.
  const wasUndone =
    !leaving && arriving?.other === from.place && !to.records.some(({ key }) => key.startsWith("lease/"));
  if (arriving?.state === "arriving" && arriving.id !== leaving?.id && !wasUndone)
    return refuse(
      `a different migration, from ${arriving.other} to ${to.place}, is not finished: finish it first with the same command`,
    );
  if (!leaving || arriving?.id === leaving.id) return null;
  if (leaving.other !== to.place)
    return refuse(
      `${from.place} ${leaving.state === "left" ? "was moved to" : "is being moved to"} ${leaving.other}, not to ${to.place}${leaving.state === "left" ? "" : "; finish that, or roll it back with --undo"}`,
    );
  if (leaving.state === "leaving") return null;
  const arrived = epochsOf(to);
  const missing = [...transferCopyEpochs(from)].filter(([name, epoch]) => (arrived.get(name) ?? 0) < epoch);
  if (missing.length === 0)
    return {
      kind: "moved-before",
      because: `everything in ${from.place} was moved to ${to.place} on ${new Date(leaving.at).toISOString()}`,
    };
  return refuse(
    `${from.place} was moved to ${to.place}, which has since lost records: it lacks ${missing.map(([name, epoch]) => `epoch ${epoch} of ${name}`).join(", ")}; restore a copy of ${to.place}`,
  );
}

function addLease(
  facts: MoveFacts,
  found: Pick<MovingLease, "dataStore" | "revision" | "standing"> & { readonly value: string },
  leases: Map<StoreName, MovingLease>,
  because: string[],
): void {
  const { dataStore, value, revision, standing } = found;
  const where = `the lease of ${dataStore}`;
  const known = facts.members.get(dataStore);
  const parsed = lease.safeParse(jsonIfAny(value));
  if (!parsed.success) return void because.push(`${where} is unreadable: ${parsed.error.issues[0]?.message}`);
  const { epoch, phase, holder, basis, primary, handover } = parsed.data;
  leases.set(dataStore, { dataStore, epoch, phase, holder, text: value, revision, standing });
  // A released lease has no primary, and its data store may have left the topology.
  if (phase === "released") return;
  if (!known?.includes(holder))
    because.push(
      known
        ? `${where} is held by ${holder}, which is not one of its members in this topology: name the right topology files`
        : `${where} is in ${facts.from.place}, and this topology has no such data store: name the right topology files`,
    );
  if (!standing) return;
  if (phase === "claimed")
    because.push(
      `${holder} has claimed epoch ${epoch} of ${dataStore} and is not its primary yet: the change of primary is incomplete; ${settleAdvice}`,
    );
  else if (primary === null) because.push(`${dataStore} has never had a primary: ${settleAdvice}`);
  // MOVABLE-3.
  else if (basis !== 0)
    because.push(
      `${where} was released after a fault, and the seals of its standbys refer to revisions of ${facts.from.place}: ${settleAdvice}`,
    );
  if (handover !== null) because.push(`${dataStore} is being handed over to ${handover.to}: ${settleAdvice}`);
}

/** MOVABLE-1, MOVABLE-2. */
function withoutVotes(record: StoredRecord, because: string[]): string {
  const parsed = agent.safeParse(jsonIfAny(record.value));
  if (!parsed.success) {
    because.push(`${record.key} is unreadable: ${parsed.error.issues[0]?.message}`);
    return record.value;
  }
  for (const [member, report] of Object.entries(parsed.data.members))
    if (report.seal !== null)
      because.push(
        `${member} is sealed (an election is in progress, or was interrupted): its seal refers to revisions of the old store; ${settleAdvice}`,
      );
  return JSON.stringify({ ...(jsonIfAny(record.value) as object), expired: {} });
}

function checkRunningRequest(record: StoredRecord): readonly string[] {
  const parsed = request.safeParse(jsonIfAny(record.value));
  if (!parsed.success || parsed.data.status !== "running") return [];
  const { kind, dataStore } = parsed.data;
  return [`a ${kind}${dataStore ? ` of ${dataStore}` : ""} is in progress (${record.key}): ${settleAdvice}`];
}

/**
 * Reports why the target must not be overwritten: epochs must never go down, and records that are not known to have moved away
 * must stay.
 */
function checkTarget(
  { from, to, members }: MoveFacts,
  leases: ReadonlyMap<StoreName, MovingLease>,
  arriving: MigrationMarker | null,
): readonly string[] {
  const because: string[] = [];
  const known = epochsOf(to);
  for (const [name, epoch] of floorsOf(to, members)) known.set(name, Math.max(epoch, known.get(name) ?? 0));
  for (const [name, epoch] of known) {
    const sourceEpoch = leases.get(name)?.epoch ?? 0;
    if (sourceEpoch < epoch)
      because.push(
        `${to.place} knows epoch ${epoch} of ${name}, ${from.place} knows ${sourceEpoch === 0 ? "none" : `epoch ${sourceEpoch}`}: an epoch must never decrease; the newer records are in ${to.place}`,
      );
  }
  if (arriving !== null || because.length > 0) return because;
  const own = to.records.map(({ key }) => key).filter((key) => !/^(agent\/|routing$)/.test(key));
  if (own.length > 0)
    because.push(
      `${to.place} holds records of a topology of this name that were never moved away (${own.slice(0, 3).join(", ")}${own.length > 3 ? ", ..." : ""}): make sure that they are not needed and remove them, or give the topology an empty store`,
    );
  return because;
}

/** The highest known epoch of each data store, from its leases and from leases that were moved away. */
function epochsOf(snapshot: StoreSnapshot): Map<StoreName, Epoch> {
  const epochs = transferCopyEpochs(snapshot);
  for (const record of snapshot.records) {
    const [kind, name] = splitKey(record.key);
    if (kind === "lease") raise(epochs, name, record.value);
  }
  return epochs;
}

/** The floors on the members' own disks, as their agents reported them. */
function floorsOf(snapshot: StoreSnapshot, members: MoveFacts["members"]): Map<StoreName, Epoch> {
  const floors = new Map<StoreName, Epoch>();
  for (const record of snapshot.records) {
    if (splitKey(record.key)[0] !== "agent") continue;
    const parsed = agent.safeParse(jsonIfAny(record.value));
    for (const [member, { floor }] of Object.entries(parsed.data?.members ?? {}))
      for (const [name, names] of members)
        if (names.includes(member)) floors.set(name, Math.max(floor, floors.get(name) ?? 0));
  }
  return floors;
}

function transferCopyEpochs(snapshot: StoreSnapshot): Map<StoreName, Epoch> {
  const epochs = new Map<StoreName, Epoch>();
  for (const { key, value } of snapshot.records)
    if (key.startsWith(migratingLeasePrefix))
      raise(epochs, key.slice(migratingLeasePrefix.length), readMigratingLease(value)?.value ?? "");
  return epochs;
}

function raise(epochs: Map<StoreName, Epoch>, name: StoreName, text: string): void {
  const parsed = lease.safeParse(jsonIfAny(text));
  if (parsed.success) epochs.set(name, Math.max(parsed.data.epoch, epochs.get(name) ?? 0));
}

function markerOf(snapshot: StoreSnapshot): MigrationMarker | null {
  return readMigrationMarker(snapshot.records.find(({ key }) => key === markerKey));
}
