/**
 * Preserves logical replication slots across a change of primary, so that their consumers continue and miss no change.
 *
 * The slots are synchronized to standbys: by PostgreSQL 17 and later, otherwise by Holdfast (`logical-slot-sync.ts`). That needs
 * the settings below and physical slots (`slot-plan.ts`). Both exist only while the primary has a logical slot, so other
 * clusters have no overhead.
 *
 * - SLOT-2. On PostgreSQL 17 and later, the primary sends a change to a consumer only after the synchronous standbys have it
 *   (`slotSettings`). So a consumer is never ahead of the next primary.
 * - SLOT-3. The primary publishes its slot names and its epoch in the database. A former primary drops its own slots with
 *   those names, because they block synchronization, and keeps all others.
 *
 * A former primary may have slots that the new one lacks. On PostgreSQL 15 they are dropped: a standby cannot serve them, and
 * their WAL would fill its disk. On 16 a consumer can finish reading them there.
 */

import type { Epoch } from "../../../core/model/id.ts";
import type { MemberDiagnostic } from "../../../core/model/member-diagnostic.ts";
import type { InstantMs } from "../../../core/model/time.ts";
import { BoundedMap } from "../../../host/bounded.ts";
import type { Upstream } from "../../../ports/database.ts";
import { BackgroundTask } from "../background-task.ts";
import type { Server } from "../server/server.ts";
import type { PreparedQuery } from "../server/session.ts";
import { archiveSlot, databaseIn, slotOf } from "../server/settings/slot-settings.ts";
import type { MemberFileState } from "../server/storage/member-file.ts";
import { inactiveSlotDiagnostic } from "./inactive-slots.ts";
import { LogicalSlotSync } from "./logical-slot-sync.ts";
import {
  primaryOfEpoch,
  publishSlots,
  readPublishedInAgentDatabase,
  readPublishedSlots,
} from "./published-slots.ts";
import { SlotFailoverFlags } from "./slot-failover-flag.ts";
import {
  changeSlots,
  type IdleSlots,
  planPrimarySlots,
  planSlotCleanup,
  planStandbySlots,
  type Slot,
  slotRoleOf,
} from "./slot-plan.ts";
import { UserPhysicalSlots, userPhysicalSlots } from "./user-physical-slots.ts";

interface SlotsRow {
  readonly version: number;
  readonly standby: boolean;
  /** Whether the WAL receiver is streaming. */
  readonly follows: boolean;
  readonly isLogical: boolean;
  readonly slots: readonly Slot[] | null;
}

const slotsQuery: PreparedQuery = {
  name: "slots",
  text: `
  select current_setting('server_version_num')::int as version, pg_is_in_recovery() as standby,
    exists (select from pg_stat_wal_receiver where status = 'streaming') as follows,
    current_setting('wal_level') = 'logical' as "isLogical",
    (select json_agg(json_build_object('name', slot_name, 'isLogical', slot_type = 'logical', 'isActive', active, 'pid', active_pid,
        'restartLsn', restart_lsn, 'status', wal_status, 'failover', to_jsonb(s) -> 'failover',
        'synced', to_jsonb(s) -> 'synced') order by slot_name)
      from pg_replication_slots as s where not temporary) as slots`,
};

/** The first version with logical decoding on standbys, and with `pg_log_standby_snapshot`. */
const standbyDecodingVersion = 160_000;
const nativeSyncVersion = 170_000;
/** The most names in an agent's record and in messages. Further slots are only counted. */
const namesMax = 10;

const pollEveryMs = 3000;
/** The faster polling interval while slots are synchronized after their creation or a promotion, for at most `fastPollForMs`. */
const fastPollEveryMs = 1000;
const fastPollForMs = 30_000;
/** A standby must reconnect to use its slot. This delay avoids doing so while a new primary's first commits wait for it. */
const useSlotAfterMs = 2000;
/** How long the agent speeds up synchronization after a slot is created or a standby is promoted. */
const snapshotsForMs = 120_000;
/** A standby that did not stream for this long may lack rows that its synchronized slots need. Its physical slot keeps them longer. */
const interruptedAfterMs = 20_000;
/** A new primary has published its slot names within this time. */
const publishedWithinMs = 5000;
/** Staggers the restarts of standbys. */
const restartStaggerMs = 5000;
/** Prevents a restart loop for a slot that the standby cannot synchronize. */
const copyRetryAfterMs = 300_000;

/** Matches a subscription's table synchronization slots. They exist only during the initial copy, which restarts if interrupted. */
const isTableSyncSlot = (name: string) => /^pg_\d+_sync_\d+_\d+$/.test(name);

/** Slot state that is valid for one epoch only. */
interface EpochState {
  readonly epoch: Epoch;
  readonly since: InstantMs;
  idle: IdleSlots;
  /** The primary's logical slot names, and when they last changed; null if it has none. */
  primarySlots: { readonly names: string; readonly since: InstantMs } | null;
  /** All logical slots that the primary has had in this epoch. */
  readonly seenOnPrimary: Set<string>;
  /** Since when this standby has lacked slots that it could copy. */
  missingSince: InstantMs | null;
}

const initialState = (epoch: Epoch, since: InstantMs): EpochState => ({
  epoch,
  since,
  idle: new Map(),
  primarySlots: null,
  seenOnPrimary: new Set(),
  missingSince: null,
});

export class Slots {
  readonly #server: Server;
  readonly #now: () => InstantMs;
  readonly #closing = new AbortController();
  readonly #logicalSync: LogicalSlotSync;
  readonly #userSlots: UserPhysicalSlots;
  readonly #failoverFlags: SlotFailoverFlags;
  #state = initialState(0, 0);
  readonly #task: BackgroundTask;
  /** When this standby stopped streaming, or null while it streams. */
  #interruptedAt: InstantMs | null = null;
  /** Slot -> when this standby last restarted to copy it. */
  readonly #copiedAt = new BoundedMap<string, InstantMs>(1000);
  #lastError: string | undefined;
  /** The names of the local logical slots at the last poll. */
  #localNames: readonly string[] = [];
  /** On a standby: the slot names that the primary last published. A local slot with such a name is synchronized from it. */
  #publishedNames: readonly string[] = [];
  /** Names of slots that were dropped here because a failover had made them useless. */
  droppedAfterFailover: readonly string[] = [];
  /** On a primary: a diagnostic about an inactive slot that retains much WAL. */
  inactiveSlotDiagnostic: MemberDiagnostic | null = null;
  /** The primary's slots that are fully synchronized to this standby, or null if this member synchronizes none. */
  syncedSlots: readonly string[] | null = null;
  /** The slot to write to the role file, and the database through which a standby synchronizes slots; null if no change is needed. */
  pendingSlotSettings: { readonly epoch: Epoch; readonly slot: string; readonly database: string } | null =
    null;
  /** The slots that a restart of this standby would copy, or null if there are none. */
  pendingSlotCopy: { readonly upstream: Upstream; readonly names: readonly string[] } | null = null;

  constructor(server: Server, now: () => InstantMs = () => performance.now()) {
    this.#task = new BackgroundTask(now);
    this.#server = server;
    this.#logicalSync = new LogicalSlotSync(server);
    this.#userSlots = new UserPhysicalSlots(server);
    this.#failoverFlags = new SlotFailoverFlags(server, this.#closing.signal);
    this.#now = now;
  }

  /** The member's logical slots, except those that it synchronizes from the primary. */
  get localLogicalSlots(): readonly string[] {
    return this.#localNames.filter((name) => !this.#publishedNames.includes(name));
  }

  /** Called with each inspection, and works in the background. `epoch` is the member's current epoch, or 0 if it has none. */
  refresh(
    { epoch, role }: Pick<MemberFileState, "epoch" | "role">,
    isStreaming: boolean,
    timeoutMs: number,
  ): void {
    const now = this.#now();
    if (isStreaming && this.#interruptedAt !== null && interruptedAfterMs < now - this.#interruptedAt)
      this.#resetCopies();
    this.#interruptedAt = isStreaming ? null : (this.#interruptedAt ?? now);
    if (epoch !== this.#state.epoch) {
      this.#state = initialState(epoch, now);
      this.pendingSlotSettings = this.pendingSlotCopy = null;
      this.#userSlots.reset();
      // A sealed standby may be the next primary, and one that is being promoted has not finalized its synchronized slots yet.
      if (epoch !== 0 && role !== "primary") this.#resetCopies();
    }
    const state = this.#state;
    const pollsFast = state.primarySlots !== null && now - state.primarySlots.since < fastPollForMs;
    this.#task.run(pollsFast ? fastPollEveryMs : pollEveryMs, () =>
      this.#reconcile(state, timeoutMs).catch((error: unknown) => this.#logError(error)),
    );
  }

  /** A promotion would now drop the agent's copies, so the report must not name them any longer. */
  #resetCopies(): void {
    this.syncedSlots &&= this.syncedSlots.filter((name) => !this.#server.synchronizedSlots.has(name));
    this.#logicalSync.reset();
  }

  /** Logs each reason once, such as a limit or a missing privilege. Errors of a server that stops or is busy are expected. */
  #logError(error: unknown): void {
    const { code, message } = error as { readonly code?: unknown; readonly message?: string };
    const isRefusal = typeof code === "string" && /^(22|42501|53|0A|55000)/.test(code);
    if (!isRefusal || message === this.#lastError) return;
    this.#lastError = message;
    this.#server.log(`standbys cannot keep copies of logical replication slots: ${message}`);
  }

  close(): void {
    this.#closing.abort(new Error("the agent is closing its connections to the member"));
  }

  async #reconcile(state: EpochState, timeoutMs: number): Promise<void> {
    const [row] = await this.#server.monitoringQuery<SlotsRow>(slotsQuery, timeoutMs);
    if (row === undefined) return;
    const slots = (row.slots ?? []).filter(({ name }) => name !== archiveSlot && !isTableSyncSlot(name));
    // On a primary `synced` only says that the slot was synchronized before the promotion.
    const localSlots = slots.filter(
      ({ isLogical, synced }) => isLogical && (!row.standby || synced !== true),
    );
    this.#localNames = localSlots.map(({ name }) => name).slice(0, namesMax);
    if (!row.standby) this.droppedAfterFailover = this.#publishedNames = [];
    this.inactiveSlotDiagnostic = row.standby ? null : inactiveSlotDiagnostic(this.#server, slots);
    const role = slotRoleOf(state.epoch, row.standby, row.follows);
    switch (role) {
      case "primary":
        if (row.isLogical) await this.#reconcilePrimary(state, slots, row.version);
        return this.#publish(state.epoch, slots);
      case "streaming":
        return this.#reconcileStandby(state, slots, row);
      case "detached":
        return;
      default:
        return role satisfies never;
    }
  }

  async #reconcilePrimary(state: EpochState, slots: readonly Slot[], version: number): Promise<void> {
    this.syncedSlots = null;
    const logical = slots.filter(({ isLogical }) => isLogical);
    const primarySlots = this.#trackPrimarySlots(state, logical);
    if (primarySlots === null) return this.#dropStandbySlots(state, slots);
    const peerSlots = this.#peerSlots();
    if (nativeSyncVersion <= version && peerSlots.length > 0)
      void this.#failoverFlags.enableNext(logical).catch((error: unknown) => this.#logError(error));
    const now = this.#now();
    const { changes, idle, awaited } = planPrimarySlots(slots, peerSlots, state.idle, now);
    state.idle = idle;
    await changeSlots(this.#server, changes);
    if (nativeSyncVersion <= version) this.#setSynchronizedStandbySlots(state, awaited);
    // A slot is synchronized once it has passed a running-transactions record, which PostgreSQL writes every 15 s, and not while it
    // is idle.
    if (now - primarySlots.since < snapshotsForMs && standbyDecodingVersion <= version)
      await this.#server.query("select pg_log_standby_snapshot()");
  }

  /** SLOT-3, MOVING-1 */
  async #publish(epoch: Epoch, slots: readonly Slot[]): Promise<void> {
    const names = slots.filter(({ isLogical }) => isLogical).map(({ name }) => name);
    const current = { epoch, slots: names, physical: userPhysicalSlots(slots) };
    const before = await readPublishedInAgentDatabase(this.#server);
    const wasEmpty = (before?.slots.length ?? 0) + (before?.physical.length ?? 0) === 0;
    if (wasEmpty && names.length + current.physical.length === 0) return;
    const isSame =
      before?.epoch === epoch &&
      before.slots.join() === names.join() &&
      before.physical.join() === current.physical.join();
    if (!isSame) await publishSlots(this.#server, current);
  }

  async #reconcileStandby(
    state: EpochState,
    slots: readonly Slot[],
    { isLogical, version }: SlotsRow,
  ): Promise<void> {
    const published = await readPublishedInAgentDatabase(this.#server);
    if (published?.epoch === state.epoch) await this.#userSlots.sync(published.physical, slots);
    this.syncedSlots = isLogical ? await this.#syncLogicalSlots(state, slots, version) : null;
    // Drop the synchronized slots that a user has dropped on the primary.
    await this.#dropLocal((name) => state.seenOnPrimary.has(name));
    if (standbyDecodingVersion <= version || this.#now() - state.since < publishedWithinMs) return;
    const lost = await this.#dropLocal(() => true);
    this.droppedAfterFailover = [...new Set([...this.droppedAfterFailover, ...lost])].slice(0, namesMax);
  }

  async #dropLocal(isDropped: (name: string) => boolean): Promise<readonly string[]> {
    const dropped = this.#localNames.filter(isDropped);
    await this.#drop(dropped);
    this.#localNames = this.#localNames.filter((name) => !dropped.includes(name));
    return dropped;
  }

  /** Resolves with the names of the fully synchronized slots, or null if the primary has no logical slots. */
  async #syncLogicalSlots(
    state: EpochState,
    slots: readonly Slot[],
    version: number,
  ): Promise<readonly string[] | null> {
    const published = await readPublishedSlots(this.#server, state.epoch);
    const names = published?.epoch === state.epoch ? published.slots : [];
    if (published?.epoch === state.epoch || publishedWithinMs <= this.#now() - state.since)
      this.#publishedNames = names;
    this.#trackPrimarySlots(
      state,
      names.map((name) => ({ name })),
    );
    if (published === null || names.length === 0) {
      this.#requestSlot(state, "");
      await this.#dropStandbySlots(state, slots);
      return null;
    }
    await changeSlots(this.#server, planStandbySlots(slots, this.#peerSlots()));
    this.#localNames = this.#localNames.filter((name) => !names.includes(name));
    for (const name of names) state.seenOnPrimary.add(name);
    const syncedSlots =
      nativeSyncVersion <= version
        ? await this.#syncNatively(slots, names)
        : await this.#syncByAgent(state, names);
    if (useSlotAfterMs < this.#now() - state.since)
      this.#requestSlot(state, slotOf(this.#server.context.conf.member.name), published.database);
    return syncedSlots.slice(0, namesMax);
  }

  async #syncNatively(slots: readonly Slot[], names: readonly string[]): Promise<readonly string[]> {
    this.#server.files.standbySlots = new Set(this.#peerSlots());
    const logical = slots.filter(({ isLogical }) => isLogical);
    // SLOT-3
    const blocking = logical.filter(({ name, synced }) => synced !== true && names.includes(name));
    await this.#drop(blocking.map(({ name }) => name));
    return logical
      .filter(({ synced, status }) => synced === true && status !== "lost")
      .map(({ name }) => name);
  }

  /** Holdfast's own slot synchronization, for PostgreSQL before 17. */
  async #syncByAgent(state: EpochState, names: readonly string[]): Promise<readonly string[]> {
    const { store, member } = this.#server.context.conf;
    const primaryName = await primaryOfEpoch(this.#server, state.epoch);
    const primary = store.members.find(({ name }) => name === primaryName);
    if (primary === undefined) return [];
    const { conninfo, slot } = this.#server.files.role();
    // The standby was sealed or promoted after this check began.
    if (conninfo === "") return this.syncedSlots ?? [];
    // The primary retains no catalog rows for this standby until the standby uses its physical slot.
    if (slot !== slotOf(member.name)) this.#resetCopies();
    const upstream = { member: primary.name, address: primary.address, epoch: state.epoch };
    const syncedSlots = await this.#logicalSync.sync(upstream, names, this.#closing.signal);
    const now = this.#now();
    const missing = this.#logicalSync.missing.filter(
      (name) => copyRetryAfterMs < now - (this.#copiedAt.get(name) ?? Number.NEGATIVE_INFINITY),
    );
    state.missingSince = missing.length === 0 ? null : (state.missingSince ?? now);
    const standbys = store.members.filter((one) => one !== primary);
    const restartIndex = standbys.findIndex(({ name }) => name === member.name);
    if (state.missingSince !== null && restartIndex * restartStaggerMs <= now - state.missingSince) {
      this.pendingSlotCopy = { upstream, names: missing };
      state.missingSince = null;
      for (const name of missing) this.#copiedAt.set(name, now);
    }
    return syncedSlots;
  }

  #trackPrimarySlots(
    state: EpochState,
    slots: readonly { readonly name: string }[],
  ): EpochState["primarySlots"] {
    const names = slots.map(({ name }) => name).join();
    if (names !== (state.primarySlots?.names ?? ""))
      state.primarySlots = names === "" ? null : { names, since: this.#now() };
    return state.primarySlots;
  }

  #requestSlot({ epoch }: EpochState, slot: string, database = ""): void {
    const current = this.#server.files.role();
    const isCurrent =
      (current.slot ?? "") === slot && (slot === "" || databaseIn(current.conninfo) === database);
    this.pendingSlotSettings = isCurrent ? null : { epoch, slot, database };
  }

  #setSynchronizedStandbySlots({ epoch }: EpochState, awaited: ReadonlySet<string>): void {
    const before = this.#server.files.standbySlots;
    if (before.size === awaited.size && [...awaited].every((name) => before.has(name))) return;
    this.#server.files.standbySlots = awaited;
    this.pendingSlotSettings = { epoch, slot: "", database: "" };
  }

  async #dropStandbySlots(state: EpochState, slots: readonly Slot[]): Promise<void> {
    if (this.#server.files.standbySlots.size > 0) this.#setSynchronizedStandbySlots(state, new Set());
    await changeSlots(this.#server, planSlotCleanup(slots));
  }

  /** Names of the physical slots of all other members. */
  #peerSlots(): readonly string[] {
    const { store, member } = this.#server.context.conf;
    return store.members.filter(({ name }) => name !== member.name).map(({ name }) => slotOf(name));
  }

  #drop(names: readonly string[]): Promise<void> {
    return changeSlots(
      this.#server,
      names.map((name) => ({ kind: "drop", name })),
    );
  }
}
