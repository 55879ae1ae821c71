/** The steps of `holdfast server store recover`. All progress is in the stores, so a second run continues the first. */
import { recordIn } from "../../agent/store/decode.ts";
import { hostOf, hostOfMember } from "../../core/model/hosts.ts";
import type { HostName } from "../../core/model/id.ts";
import { recoverCommand } from "../../core/model/pending-decision.ts";
import { describeNames } from "../../core/model/primitives/describe.ts";
import {
  type AgentRecord,
  awaitsPromotion,
  type LeaseRecord,
  type RequestRecord,
  recordKeys,
  splitKey,
} from "../../core/model/record.ts";
import type { DataStore, Topology } from "../../core/model/topology.ts";
import { isVoteQuorum, votersOf, votersOn } from "../../core/model/voters.ts";
import {
  candidatesOf,
  newestOf,
  type Recovery,
  recoveredAgent,
  recoveredLease,
  recoveredRequest,
  unsealedMembers,
} from "../../features/store-recovery/decisions.ts";
import { decodeRecovery, type Records, recordsOf } from "../../features/store-recovery/record.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Store } from "../../ports/store.ts";
import { sleep } from "../../runtime/waiting.ts";
import { updateRecord } from "../../runtime/writes.ts";
import { exit, fail } from "../exit.ts";
import type { StepVerb } from "../setup/print-step.ts";
import { describeLoss } from "./loss.ts";
import { describeSources, type WalSources } from "./sources.ts";

/** The host on which the command runs. */
export interface RecoveryHost {
  readonly name: HostName;
  readonly topology: Topology;
  readonly clock: Clock;
  /** Whether the command ran on two hosts at once, which stops the agents of both stores. */
  readonly isContested: boolean;
  /** For the dry run. If omitted, it does not say how far each source of WAL reaches. */
  readonly sources?: WalSources;
  print(verb: StepVerb, text: string): void;
  /** Returns the other hosts on which no process responds. */
  findSilent(): Promise<readonly HostName[]>;
  /** Returns the newest recovery that this host or a reachable member of etcd knows. */
  findRecovery(): Promise<Recovery | null>;
  /** Opens the store of a recovery, or the original one. Returns null if it has no quorum. */
  open(recovery: Recovery | null): Promise<Store | null>;
  /** Returns the best records that are left. `live` are those of a store that still responds. */
  salvage(live: Records | null): Promise<Records>;
  /** Replaces the store. Agents find the record `recovery` only once all others are there. */
  install(records: Records): Promise<void>;
}

export interface RecoveryOrder extends Pick<Recovery, "id" | "by" | "why"> {
  /** The hosts that are off, according to the operator. */
  readonly off: readonly HostName[];
  readonly isDryRun: boolean;
}

const callTimeoutMs = 5000;
const pollMs = 200;
/** A former primary first replays the WAL since its last checkpoint. */
const promotedWithinMs = 300_000;

/** Resolves with the recovery once the survivors have their primaries, or at once in a dry run. */
export async function recover(host: RecoveryHost, order: RecoveryOrder): Promise<Recovery> {
  const { topology, clock } = host;
  const [silent, { known, live }] = await Promise.all([host.findSilent(), readCurrentStore(host)]);
  const survivors = votersOf(topology).filter((name) => !silent.includes(name));
  const leases = servableBy(topology, survivors).map(({ name }) => live && leaseIn(live, name));
  if (leases.length === 0 && topology.dataStores.length > 0)
    refuse(
      "no host that responds has a member that may become primary. Start a database host, or restore from the archive: docs/guide/point-in-time-recovery.md",
    );
  const hasQuorum = (lease: LeaseRecord | null): lease is LeaseRecord =>
    lease !== null && isVoteQuorum(votersOn(lease, topology), (name) => survivors.includes(name));
  const isUsable = live !== null && leases.every(hasQuorum);
  const isResumed = isUsable && known?.survivors.join() === survivors.join();
  if (isUsable && !isResumed && !leases.some(awaitsPromotion))
    refuse(
      'the control store works, and a majority of the regions responds. To repair this host, run "holdfast join"; otherwise follow "holdfast status"',
    );
  requireStatement(order, silent);
  if (isResumed) {
    host.print("kept", `the control store that ${known.by} recovered on ${known.host}`);
    if (!order.isDryRun) await promoteSurvivors(host, known);
    return known;
  }

  const before = await host.salvage(live);
  const source = decodeRecovery(before[recordKeys.recovery]);
  const recovery: Recovery = {
    schema: 1,
    id: order.id,
    number: (newestOf([known, source])?.number ?? 0) + 1,
    host: host.name,
    survivors,
    by: order.by,
    why: order.why,
    at: clock.wall(),
  };
  if (known && !known.survivors.some((name) => survivors.includes(name)) && known.id !== source?.id)
    host.print(
      "risk",
      `${known.by} recovered the control store on ${known.host} at ${new Date(known.at).toISOString()}, and these records are from another store. Unless a surviving host has joined since, you lose every write accepted there`,
    );
  if (order.isDryRun) await printSources(host, before, survivors);
  for (const dataStore of topology.dataStores)
    host.print("risk", describeLoss(topology, dataStore, leaseIn(before, dataStore.name), survivors));
  for (const member of topology.dataStores.flatMap((one) => candidatesOf(topology, one, survivors))) {
    const report = decodedIn<AgentRecord>(before, recordKeys.agent(hostOf(member)))?.members[member.name];
    if (report?.incarnation === null)
      host.print(
        "risk",
        `${member.name} last reported no complete copy of the data, without which it cannot become primary`,
      );
  }
  if (order.isDryRun) return recovery;
  await host.install(recoveredRecords(topology, before, recovery));
  host.print("created", `a new control store for ${describeNames(survivors)}`);
  await promoteSurvivors(host, recovery);
  return recovery;
}

async function printSources(
  { sources, topology, print }: RecoveryHost,
  records: Records,
  survivors: readonly HostName[],
) {
  if (!sources) return;
  const lastReported = (host: HostName, member: string) =>
    decodedIn<AgentRecord>(records, recordKeys.agent(host))?.members[member]?.position ?? 0;
  const lines = await Promise.all(
    servableBy(topology, survivors).map((one) =>
      describeSources(sources, topology, one, survivors, lastReported),
    ),
  );
  for (const [verb, text] of lines.flat()) print(verb, text);
}

function servableBy(topology: Topology, survivors: readonly HostName[]): readonly DataStore[] {
  return topology.dataStores.filter((dataStore) => candidatesOf(topology, dataStore, survivors).length > 0);
}

async function readCurrentStore(host: RecoveryHost) {
  const known = await host.findRecovery();
  const store = host.isContested ? null : await host.open(known);
  const live = store && (await readAll(host, store));
  await store?.close();
  return { known: newestOf([known, decodeRecovery(live?.[recordKeys.recovery])]), live };
}

function readAll({ clock }: RecoveryHost, store: Store): Promise<Records | null> {
  return store.list("", clock.timeout(callTimeoutMs)).then(recordsOf, () => null);
}

function refuse(because: string): never {
  fail(`Nothing was changed: ${because}`, exit.refused);
}

/** Silence may be a partition, so the operator must name exactly the silent hosts. */
function requireStatement({ off, isDryRun }: RecoveryOrder, silent: readonly HostName[]): void {
  const responding = off.filter((name) => !silent.includes(name));
  if (responding.length > 0)
    refuse(
      `Holdfast or PostgreSQL still responds on ${describeNames(responding)}. Power off what you name in --confirm-off. To continue with all hosts that respond, run: ${recoverCommand(silent)}`,
    );
  if (!isDryRun && silent.some((name) => !off.includes(name)))
    refuse(
      `there is no response from ${describeNames(silent)}. A host that is only cut off may still accept writes, so make sure that each is powered off. Then run: ${recoverCommand(silent)}`,
    );
}

function decodedIn<R>(records: Records, key: string): R | null {
  return recordIn<R>({ key, value: records[key] ?? "", revision: 0 });
}

const leaseIn = (records: Records, name: string) => decodedIn<LeaseRecord>(records, recordKeys.lease(name));

export function recoveredRecords(topology: Topology, before: Records, recovery: Recovery): Records {
  const records: Record<string, string> = { ...before, [recordKeys.recovery]: JSON.stringify(recovery) };
  for (const key of Object.keys(before)) {
    const [kind] = splitKey(key);
    const agent = kind === "agent" && decodedIn<AgentRecord>(before, key);
    if (agent) records[key] = JSON.stringify(recoveredAgent(agent, recovery));
    const request = kind === "request" && decodedIn<RequestRecord>(before, key);
    if (request) records[key] = JSON.stringify(recoveredRequest(request));
  }
  for (const dataStore of topology.dataStores) {
    const lease = recoveredLease(topology, dataStore, leaseIn(before, dataStore.name), recovery);
    records[recordKeys.lease(dataStore.name)] = JSON.stringify(lease);
  }
  return records;
}

async function promoteSurvivors(host: RecoveryHost, recovery: Recovery): Promise<void> {
  const { topology, clock } = host;
  const pending = new Set(servableBy(topology, recovery.survivors));
  const deadline = clock.now() + promotedWithinMs;
  const printed = new Set<string>();
  let store: Store | null = null;
  try {
    for (; ; await sleep(clock, pollMs)) {
      store ??= await host.open(recovery);
      const records = store && (await readAll(host, store));
      const awaited = records ? [] : ["the new control store does not respond"];
      if (store && records)
        for (const dataStore of pending) {
          const reasons = await advancePromotion(host, store, records, dataStore, recovery);
          if (reasons.length === 0) pending.delete(dataStore);
          awaited.push(...reasons);
        }
      if (awaited.length === 0) return;
      if (deadline < clock.now())
        fail(
          `the recovery is not complete: ${awaited.join("; ")}. See the log and "holdfast status" on that host, and run this command again`,
          exit.unknown,
        );
      for (const text of awaited) {
        if (!printed.has(text)) host.print("waiting", text);
        printed.add(text);
      }
    }
  } finally {
    await store?.close();
  }
}

/** Forces the failover when it is due (RECOVERY-3). Returns what the data store still waits for. */
async function advancePromotion(
  { clock, print }: RecoveryHost,
  store: Store,
  records: Records,
  dataStore: DataStore,
  recovery: Recovery,
): Promise<readonly string[]> {
  const { name } = dataStore;
  const lease = leaseIn(records, name);
  if (lease?.phase === "released") return [];
  if (lease?.phase === "committed") {
    print(
      "started",
      `${lease.holder} on ${hostOfMember(dataStore, lease.holder)} is the primary of ${name}, in epoch ${lease.epoch}`,
    );
    if (dataStore.archive) print("found", lease.because);
    return [];
  }
  const promoting = [`a member of ${name} must become primary`];
  if (lease?.phase !== "vacant" || !awaitsPromotion(lease)) return promoting;
  const request: RequestRecord = {
    schema: 1,
    id: `${recovery.id}-${name}`,
    kind: "allow-data-loss",
    dataStore: name,
    toRegion: null,
    ifEpoch: lease.epoch,
    by: recovery.by,
    why: recovery.why,
    at: clock.wall(),
    status: "pending",
    detail: "",
  };
  const key = recordKeys.request(request.id);
  if (decodedIn<RequestRecord>(records, key)?.status === "pending") return promoting;
  const unsealed = unsealedMembers(dataStore, lease, recovery, (host) =>
    decodedIn(records, recordKeys.agent(host)),
  );
  if (unsealed.length > 0) return unsealed;
  // The next round reads the outcome.
  await updateRecord({ clock, store }, key, () => request);
  return promoting;
}
