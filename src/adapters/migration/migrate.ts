/**
 * Migrates all records of a topology to another control store, so that agents can never act on both.
 *
 * - MIGRATE-1. A lease is never in both stores at once. A compare-and-swap on exactly the copied revision
 *   removes it from the source, and only then is it written to the target. If its holder renews it first, the
 *   compare-and-swap fails and the migration is undone. A later renewal fails by LEASE-3, and an agent that
 *   finds no lease claims none (LEASE-2).
 * - MIGRATE-2. Both stores keep a transfer copy of a removed lease until it is in the target. So a kill, a power
 *   cut or the loss of either store loses nothing at any step, and the same command resumes.
 * - Both stores have a marker until the target is complete, and the source keeps it permanently. An agent
 *   that starts on a marked store refuses to act (`marker.ts`).
 * - MIGRATE-4. All records are read back and compared before the first lease is removed, and again before the
 *   target's marker is removed.
 * - MIGRATE-5. After an unknown outcome, the record is read again.
 *
 * The migration first checks that no agent is writing, for longer than a running agent is ever silent. Its
 * safety does not depend on that check.
 */
import { setTimeout as pause } from "node:timers/promises";
import { HoldfastError } from "../../core/model/error-code.ts";
import type { MemberName, Revision, StoreName } from "../../core/model/id.ts";
import { recordKeys } from "../../core/model/record.ts";
import type { SpanMs } from "../../core/model/time.ts";
import type { Store, StoredRecord } from "../../ports/store.ts";
import {
  type MigratingLease,
  type MigrationMarker,
  markerKey,
  migratingLeasePrefix,
  readMigratingLease,
  readMigrationMarker,
} from "./marker.ts";
import { type MoveFacts, type MovePlan, type MoveVerdict, planMove, type StoreSnapshot } from "./plan.ts";

export interface MoveOptions {
  readonly from: MigrationStore;
  readonly to: MigrationStore;
  readonly members: ReadonlyMap<StoreName, readonly MemberName[]>;
  /** How long both stores must be without a write: longer than a running agent is silent. */
  readonly quietMs: SpanMs;
  readonly dryRun: boolean;
  /** The id of this run, and of the move if it begins now. */
  readonly id: string;
  readonly wall: () => number;
  /** Reports one line of progress. */
  readonly reportProgress: (text: string) => void;
}

export interface MigrationStore {
  readonly name: string;
  /** Null if the store does not exist yet, because a dry run does not create it. */
  readonly store: Store | null;
}

export type MoveOutcome =
  { readonly kind: "moved" | "would-move"; readonly plan: MovePlan } | Exclude<MoveVerdict, { kind: "move" }>;

/** The time limit for one call of a store. */
const callTimeoutMs = 5000;
/** The most attempts for a write whose outcome stays unknown. */
const triesMax = 10;
/**
 * The distance between the revisions that leases get in the target and the last ones of the source. A seal on a disk that was
 * never reported names one of the latter, and could match a lease in the target. It counts only while its member is still
 * published: at most a lease and `redundancyWaitMs` before the end of the source, and as long after the start on the target.
 * That is 60 s at 2 revisions a second in `cautious`, and 10 s at 20 in `fast`.
 */
const revisionGap = 1000;
const writersMax = 16;

export async function migrate(options: MoveOptions): Promise<MoveOutcome> {
  const { reportProgress } = options;
  const first = planMove(await readFacts(options));
  if (first.kind !== "move") return first;
  if (!options.dryRun)
    reportProgress(
      `watching both stores for ${(options.quietMs / 1000).toFixed(1)} s, to make sure that no agent writes`,
    );
  const busy = await findActiveWriter(options);
  if (busy !== null) return { kind: "refused", because: [busy] };
  if (options.dryRun) return { kind: "would-move", plan: first.plan };

  const facts = await readFacts(options);
  const verdict = planMove(facts);
  if (verdict.kind !== "move") return verdict;
  const { plan } = verdict;
  const [from, to] = [storeOf(options.from), storeOf(options.to)];
  const marker: MigrationMarker = {
    schema: 1,
    id: plan.id ?? options.id,
    run: options.id,
    state: "leaving",
    other: options.to.name,
    at: options.wall(),
  };
  const arriving: MigrationMarker = { ...marker, state: "arriving", other: options.from.name };
  if (plan.from === "copy") {
    const marked = await setMarker(from, markerIn(facts.from)?.revision ?? 0, marker);
    await setMarker(to, markerIn(facts.to)?.revision ?? 0, arriving);
    reportProgress(`copying ${plan.others.size} records and ${plan.leases.length} leases`);
    await copy(from, to, plan, reportProgress);
    await raiseRevision(to, facts.from.revision, reportProgress);
    await verify(options.to, expected(plan));
    const changed = await removeLeases(from, plan, reportProgress);
    if (changed !== null) {
      const { kind, because } = await undo({ ...options, id: `${options.id}-undo` });
      const now = kind === "undone" ? because : `cannot undo the move: ${because}`;
      return { kind: "refused", because: [`${changed}; ${now}`] };
    }
    // The last moment for an undo. A command that has undone the move has rewritten the mark, so this write fails.
    await setMarker(from, marked, { ...marker, state: "left" });
  } else await verify(options.to, plan.others);
  await putLeases(to, plan, reportProgress);
  await finish(options.to, plan);
  reportProgress(`${options.to.name} is complete`);
  return { kind: "moved", plan };
}

/**
 * Undoes a migration that has written no lease to the target yet. If `to.store` is null, the target is
 * unreachable and keeps its marker. Resolves with what was done, or why nothing was.
 */
export async function undo(
  options: Pick<MoveOptions, "from" | "to" | "id">,
): Promise<{ readonly kind: "undone" | "refused"; readonly because: string }> {
  const from = storeOf(options.from);
  const { records } = await snapshotOf(options.from);
  const found = records.find(({ key }) => key === markerKey);
  const marker = readMigrationMarker(found);
  if (!found || marker?.state !== "leaving")
    return {
      kind: "refused",
      because:
        marker?.state === "left"
          ? `${options.from.name} has already transferred its leases to ${marker.other}: move them back from there`
          : `there is no unfinished migration from ${options.from.name}`,
    };
  // MIGRATE-1: in `leaving`, no lease is in the target yet. This write changes the mark, so another run can no longer go on to
  // `left`.
  const marked = await setMarker(from, found.revision, { ...marker, run: options.id });
  const leaseCopies = records.filter(({ key }) => key.startsWith(migratingLeasePrefix));
  const leases = new Map<string, string>();
  for (const { key, value } of leaseCopies) {
    const leaseCopy = readMigratingLease(value);
    if (leaseCopy) leases.set(recordKeys.lease(key.slice(migratingLeasePrefix.length)), leaseCopy.value);
  }
  for (const { key, value } of records) if (key.startsWith("lease/")) leases.set(key, value);
  for (const [key, text] of leases) await renew(from, key, text);
  // The target comes first. While the source is marked, the same command can continue.
  if (options.to.store !== null) {
    const target = await snapshotOf(options.to);
    const arriving = markerIn(target);
    if (arriving && readMigrationMarker(arriving)?.id === marker.id) {
      const rest = target.records.filter(({ key }) => key !== markerKey);
      await runConcurrently(rest, (record) =>
        swapOrThrow(storeOf(options.to), record.key, record.revision, null),
      );
      await setMarker(storeOf(options.to), arriving.revision, null);
    }
  }
  await runConcurrently(leaseCopies, ({ key, revision }) => swapOrThrow(from, key, revision, null));
  await setMarker(from, marked, null);
  return {
    kind: "undone",
    because: `the migration is rolled back: start the agents with ${options.from.name}`,
  };
}

/**
 * Gives a lease a new revision, even if it was never taken out. A run that was suspended knows only the old revision, and can
 * no longer take the lease out (MIGRATE-1). `text`: the record, if it was taken out.
 */
async function renew(from: Store, key: string, text: string): Promise<void> {
  for (let tries = 0; tries < triesMax; tries += 1) {
    const now = await from.get(key, deadline());
    if ((await swap(from, key, now?.revision ?? 0, now?.value ?? text)) !== null) return;
  }
  throw new HoldfastError(
    "HOLDFAST_STORE_MOVE_FAILED",
    `another process keeps writing ${key}: stop all agents first`,
  );
}

/** MIGRATE-4: the records that the target must have besides mark and leases. */
function expected(plan: MovePlan): Map<string, string> {
  const wanted = new Map(plan.others);
  for (const { dataStore, revision, text } of plan.leases) {
    const leaseCopy: MigratingLease = { schema: 1, revision, value: text };
    wanted.set(migratingLeasePrefix + dataStore, JSON.stringify(leaseCopy));
  }
  return wanted;
}

/**
 * MIGRATE-2: writes transfer copies to both stores and everything else to the target, and removes records that
 * the source lacks.
 */
async function copy(
  from: Store,
  to: Store,
  plan: MovePlan,
  reportProgress: (text: string) => void,
): Promise<void> {
  const wanted = expected(plan);
  const source = byKey((await from.list("", deadline())).records);
  for (const [key, text] of wanted)
    if (key.startsWith(migratingLeasePrefix) && source.get(key)?.value !== text)
      await swapOrThrow(from, key, source.get(key)?.revision ?? 0, text);
  const target = byKey((await to.list("", deadline())).records);
  const writes = [...wanted].filter(([key, text]) => target.get(key)?.value !== text);
  const extra = [...target.values()].filter(({ key }) => key !== markerKey && !wanted.has(key));
  let done = 0;
  await runConcurrently(writes, async ([key, text]) => {
    await swapOrThrow(to, key, target.get(key)?.revision ?? 0, text);
    done += 1;
    if (done % 100 === 0) reportProgress(`copied ${done} of ${writes.length}`);
  });
  await runConcurrently(extra, ({ key, revision }) => swapOrThrow(to, key, revision, null));
}

/** Raises the target's revisions if they would soon reach the last ones of the source. */
async function raiseRevision(
  to: Store,
  beyond: Revision,
  reportProgress: (text: string) => void,
): Promise<void> {
  const { revision } = await to.list("", deadline());
  const missing = beyond - revision;
  if (missing < 0 || revisionGap < missing) return;
  reportProgress(`raising the revision of the new store from ${revision} beyond ${beyond}`);
  // Each step takes two writes, and leaves no record.
  await runConcurrently(Array.from({ length: Math.floor(missing / 2) + 1 }), async (_, index) => {
    const key = `migration/step/${index}`;
    const [step] = (await to.list(key, deadline())).records.filter((record) => record.key === key);
    await swapOrThrow(to, key, step?.revision ?? 0, "1");
    const made = await to.get(key, deadline());
    if (made) await swapOrThrow(to, key, made.revision, null);
  });
}

/** MIGRATE-1. Returns null when all leases are removed, or a message if one was renewed meanwhile. */
async function removeLeases(
  from: Store,
  plan: MovePlan,
  reportProgress: (text: string) => void,
): Promise<string | null> {
  for (const { dataStore, revision, standing, epoch, holder } of plan.leases) {
    if (!standing) continue;
    const taken = await swap(from, recordKeys.lease(dataStore), revision, null);
    if (taken === null)
      return `the lease of ${dataStore} changed during the migration: an agent is using it, or the migration was rolled back`;
    reportProgress(`removed from the old store: ${dataStore}, epoch ${epoch}, ${holder}`);
  }
  return null;
}

async function putLeases(to: Store, plan: MovePlan, reportProgress: (text: string) => void): Promise<void> {
  for (const { dataStore, text, epoch, holder } of plan.leases) {
    await swapOrThrow(to, recordKeys.lease(dataStore), 0, text);
    reportProgress(`written to the new store: ${dataStore}, epoch ${epoch}, ${holder}`);
  }
}

/** Checks MIGRATE-4, and then removes the mark, so that the target is a store like any other. */
async function finish(to: MigrationStore, plan: MovePlan): Promise<void> {
  const leases = plan.leases.map(({ dataStore, text }) => [recordKeys.lease(dataStore), text] as const);
  await verify(to, new Map([...plan.others, ...leases]));
  const { records } = await snapshotOf(to);
  const store = storeOf(to);
  await runConcurrently(
    records.filter(({ key }) => key.startsWith(migratingLeasePrefix)),
    ({ key, revision }) => swapOrThrow(store, key, revision, null),
  );
  await setMarker(store, markerIn(await snapshotOf(to))?.revision ?? 0, null);
}

async function verify(place: MigrationStore, wanted: ReadonlyMap<string, string>): Promise<void> {
  const found = byKey((await snapshotOf(place)).records);
  const wrong = [...wanted].filter(([key, text]) => found.get(key)?.value !== text).map(([key]) => key);
  // A resumed migration may already have written leases and removed their transfer copies.
  const isAllowed = (key: string) =>
    key === markerKey || key.startsWith(migratingLeasePrefix) || key.startsWith("lease/");
  const extra = [...found.keys()].filter((key) => !wanted.has(key) && !isAllowed(key));
  if (wrong.length === 0 && extra.length === 0) return;
  throw new HoldfastError(
    "HOLDFAST_STORE_MOVE_FAILED",
    `${place.name} returns records that differ from those written: ${[...wrong, ...extra].slice(0, 5).join(", ")}; another process is writing to that store`,
  );
}

/** Describes an agent or record that still changes either store, or returns null. */
async function findActiveWriter({ from, to, quietMs }: MoveOptions): Promise<string | null> {
  const places = [from, to];
  const before = await Promise.all(places.map(snapshotOf));
  const until = performance.now() + quietMs;
  while (performance.now() < until) {
    await pause(Math.min(250, quietMs));
    const now = await Promise.all(places.map(snapshotOf));
    for (const [index, place] of places.entries()) {
      const key = firstChange(before[index] as StoreSnapshot, now[index] as StoreSnapshot);
      if (key === null) continue;
      const [kind, name] = [key.slice(0, key.indexOf("/")), key.slice(key.indexOf("/") + 1)];
      return kind === "agent"
        ? `the agent of ${name} still writes to ${place.name}: stop all agents first, the one in the primary's region last`
        : `${key} was just written to ${place.name}: stop all agents first, the one in the primary's region last`;
    }
  }
  return null;
}

function firstChange(before: StoreSnapshot, now: StoreSnapshot): string | null {
  const [old, found] = [byKey(before.records), byKey(now.records)];
  const changed = now.records.filter(({ key, revision }) => old.get(key)?.revision !== revision);
  const beats = changed.find(({ key }) => key.startsWith("agent/")) ?? changed[0];
  return beats?.key ?? before.records.find(({ key }) => !found.has(key))?.key ?? null;
}

async function readFacts({ from, to, members }: MoveOptions): Promise<MoveFacts> {
  const [source, target] = await Promise.all([snapshotOf(from), snapshotOf(to)]);
  return { from: source, to: target, members };
}

async function snapshotOf({ name, store }: MigrationStore): Promise<StoreSnapshot> {
  if (store === null) return { place: name, records: [], revision: 0 };
  return { place: name, ...(await store.list("", deadline())) };
}

function markerIn(snapshot: StoreSnapshot): StoredRecord | undefined {
  return snapshot.records.find(({ key }) => key === markerKey);
}

function setMarker(store: Store, expect: Revision, marker: MigrationMarker | null): Promise<Revision> {
  return swapOrThrow(store, markerKey, expect, marker && JSON.stringify(marker));
}

/**
 * Returns null if another process has written the record. A record that already has the new value counts as a
 * success, because an earlier attempt may have written it.
 */
async function swap(
  store: Store,
  key: string,
  expect: Revision,
  value: string | null,
): Promise<Revision | null> {
  let because = "";
  for (let tries = 0; tries < triesMax; tries += 1) {
    const outcome = await store.compareAndSwap(key, expect, value, deadline());
    if (outcome.kind === "succeeded") return outcome.revision;
    if (outcome.kind === "conflict")
      return (outcome.current?.value ?? null) === value ? (outcome.current?.revision ?? 0) : null;
    // MIGRATE-5: repeated against the same revision, so at most one of the attempts can succeed (TRAP-8).
    because = outcome.because;
    await pause(100);
  }
  throw new HoldfastError("HOLDFAST_STORE_MOVE_UNKNOWN", because);
}

async function swapOrThrow(
  store: Store,
  key: string,
  expect: Revision,
  value: string | null,
): Promise<Revision> {
  const revision = await swap(store, key, expect, value);
  if (revision !== null) return revision;
  throw new HoldfastError(
    "HOLDFAST_STORE_MOVE_FAILED",
    `${key} was written by another process in the meantime`,
  );
}

/** Runs a few tasks at once, and waits for all of them even if one fails, so that none continues after this returns. */
async function runConcurrently<T>(
  items: readonly T[],
  action: (item: T, index: number) => Promise<unknown>,
): Promise<void> {
  const queue = items.entries();
  const work = async () => {
    for (const [index, item] of queue) await action(item, index);
  };
  const settled = await Promise.allSettled(Array.from({ length: writersMax }, work));
  const failed = settled.find((one) => one.status === "rejected");
  if (failed) throw failed.reason;
}

function storeOf({ name, store }: MigrationStore): Store {
  if (store) return store;
  throw new HoldfastError("HOLDFAST_STORE_UNREACHABLE", `${name} is not open`);
}

function byKey(records: readonly StoredRecord[]): Map<string, StoredRecord> {
  return new Map(records.map((record) => [record.key, record]));
}

function deadline(): AbortSignal {
  return AbortSignal.timeout(callTimeoutMs);
}
