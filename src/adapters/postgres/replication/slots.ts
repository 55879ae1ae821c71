/**
 * Preserves logical replication slots across a change of primary, so that their consumers continue and miss no change.
 *
 * The slots are synchronized to standbys: by PostgreSQL 17 and later, otherwise by Holdfast (`slot-copies.ts`). That needs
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
import type { Remark } from "../../../core/model/remark.ts";
import type { InstantMs } from "../../../core/model/time.ts";
import type { Upstream } from "../../../ports/database.ts";
import { Beside } from "../beside.ts";
import type { Server } from "../server/server.ts";
import type { Prepared } from "../server/session.ts";
import { archiveSlot, databaseIn, slotOf } from "../server/settings/slot-settings.ts";
import type { MemberMemory } from "../server/storage/member-file.ts";
import { MovingSlots, movingSlots } from "./moving-slots.ts";
import { SlotCopies } from "./slot-copies.ts";
import { SlotMarks } from "./slot-marks.ts";
import {
  changeSlots,
  type IdleSlots,
  type Slot,
  slotRoleOf,
  slotsForStandbys,
  slotsOfNobody,
  slotsOfStandby,
} from "./slot-plan.ts";
import { leaderOf, readTold, readToldHere, tell } from "./told-slots.ts";
import { unreadRemark } from "./unread-slots.ts";

interface Row {
  readonly version: number;
  readonly standby: boolean;
  readonly follows: boolean;
  readonly isLogical: boolean;
  readonly slots: readonly Slot[] | null;
}

const look: Prepared = {
  name: "slots",
  text: `
  select current_setting('server_version_num')::int as version, pg_is_in_recovery() as standby,
    exists (select from pg_stat_wal_receiver where status = 'streaming') as follows,
    current_setting('wal_level') = 'logical' as "isLogical",
    (select json_agg(json_build_object('name', slot_name, 'isLogical', slot_type = 'logical', 'isActive', active, 'pid', active_pid,
        'keepsFrom', restart_lsn, 'status', wal_status, 'failover', to_jsonb(s) -> 'failover',
        'synced', to_jsonb(s) -> 'synced') order by slot_name)
      from pg_replication_slots as s where not temporary) as slots`,
};

/** The first version with logical decoding on standbys, and with `pg_log_standby_snapshot`. */
const serveOnStandbysFrom = 160_000;
const copiedFrom = 170_000;
/** The most names in an agent's record and in messages. Further slots are only counted. */
const namesMax = 10;

const lookEveryMs = 3000;
/** The faster polling interval while slots are synchronized after their creation or a promotion, for at most `soonForMs`. */
const lookSoonMs = 1000;
const soonForMs = 30_000;
/** A standby must reconnect to use its slot. This delay avoids doing so while a new primary's first commits wait for it. */
const settledAfterMs = 2000;
/** How long the agent speeds up synchronization after a slot is created or a standby is promoted. */
const hurriedForMs = 120_000;
/** A standby that did not stream for this long may lack rows that its copies need. Its slot keeps them for longer. */
const interruptedAfterMs = 20_000;
/** A new primary has published its slot names within this time. */
const toldAfterMs = 5000;
/** Staggers the restarts of standbys. */
const copyApartMs = 5000;
/** Prevents a restart loop for a slot that the standby cannot synchronize. */
const copyAgainAfterMs = 300_000;

/** Matches a subscription's table synchronization slots. They exist only during the initial copy, which restarts if interrupted. */
const isOfFirstCopy = (name: string) => /^pg_\d+_sync_\d+_\d+$/.test(name);

/** Slot state that is valid for one epoch only. */
interface Tenure {
  readonly epoch: Epoch;
  readonly since: InstantMs;
  idle: IdleSlots;
  /** The primary's logical slot names, and when they last changed; null if it has none. */
  led: { readonly names: string; readonly since: InstantMs } | null;
  /** All logical slots that the primary has had in this epoch. */
  readonly followed: Set<string>;
  /** Since when this standby has lacked slots that it could copy. */
  lacksSince: InstantMs | null;
}

const beginTenure = (epoch: Epoch, since: InstantMs): Tenure => ({
  epoch,
  since,
  idle: new Map(),
  led: null,
  followed: new Set(),
  lacksSince: null,
});

export class Slots {
  readonly #server: Server;
  readonly #now: () => InstantMs;
  readonly #closing = new AbortController();
  readonly #own: SlotCopies;
  readonly #moving: MovingSlots;
  readonly #marks: SlotMarks;
  #tenure = beginTenure(0, 0);
  readonly #beside: Beside;
  /** Since when this standby has not streamed. null: it streams. */
  #interruptedAt: InstantMs | null = null;
  /** Slot -> when this standby last restarted to copy it. */
  readonly #copiedAt = new Map<string, InstantMs>();
  #complaint: string | undefined;
  /** The names as last found; none while the server is not running. */
  #found: readonly string[] = [];
  /** On a standby: the slot names that the primary last published. A local slot with such a name is a copy. */
  #ofPrimary: readonly string[] = [];
  /** Names of slots that were dropped here because a failover had made them useless. */
  lost: readonly string[] = [];
  /** On a primary: a diagnostic about an inactive slot that retains much WAL. */
  unread: Remark | null = null;
  /** On a standby: slots of its primary with a complete copy here. null: it keeps no copies. */
  copies: readonly string[] | null = null;
  /** The slot to write to the role file, and the database through which a standby synchronizes slots; null if no change is needed. */
  wanted: { readonly epoch: Epoch; readonly slot: string; readonly database: string } | null = null;
  /** Slots that a restart of this standby would copy; null: none. */
  toCopy: { readonly upstream: Upstream; readonly names: readonly string[] } | null = null;

  constructor(server: Server, now: () => InstantMs = () => performance.now()) {
    this.#beside = new Beside(now);
    this.#server = server;
    this.#own = new SlotCopies(server);
    this.#moving = new MovingSlots(server);
    this.#marks = new SlotMarks(server, this.#closing.signal);
    this.#now = now;
  }

  /** The member's own logical slots, excluding copies. */
  get known(): readonly string[] {
    return this.#found.filter((name) => !this.#ofPrimary.includes(name));
  }

  /** Called with each inspection, and works in the background. `epoch` is the member's current epoch, or 0 if it has none. */
  refresh({ epoch, role }: Pick<MemberMemory, "epoch" | "role">, streams: boolean, timeoutMs: number): void {
    const now = this.#now();
    if (streams && this.#interruptedAt !== null && interruptedAfterMs < now - this.#interruptedAt)
      this.#own.forget();
    this.#interruptedAt = streams ? null : (this.#interruptedAt ?? now);
    if (epoch !== this.#tenure.epoch) {
      this.#tenure = beginTenure(epoch, now);
      this.wanted = this.toCopy = null;
      this.#moving.forget();
      // A sealed standby may be the next primary, and one that is being promoted has not settled its copies yet.
      if (epoch !== 0 && role !== "primary") this.#own.forget();
    }
    const tenure = this.#tenure;
    const isHurried = tenure.led !== null && now - tenure.led.since < soonForMs;
    this.#beside.run(isHurried ? lookSoonMs : lookEveryMs, () =>
      this.#look(tenure, timeoutMs).catch((error: unknown) => this.#complain(error)),
    );
  }

  /** Logs each reason once, such as a limit or a missing privilege. Errors of a server that stops or is busy are expected. */
  #complain(error: unknown): void {
    const { code, message } = error as { readonly code?: unknown; readonly message?: string };
    const isRefusal = typeof code === "string" && /^(22|42501|53|0A|55000)/.test(code);
    if (!isRefusal || message === this.#complaint) return;
    this.#complaint = message;
    this.#server.note(`standbys cannot keep copies of logical replication slots: ${message}`);
  }

  close(): void {
    this.#closing.abort(new Error("the agent lets go of the member"));
  }

  async #look(tenure: Tenure, timeoutMs: number): Promise<void> {
    const [row] = await this.#server.watch<Row>(look, timeoutMs);
    if (row === undefined) return;
    const slots = (row.slots ?? []).filter(({ name }) => name !== archiveSlot && !isOfFirstCopy(name));
    // On a primary `synced` only says that the slot was a copy before its promotion.
    const own = slots.filter(({ isLogical, synced }) => isLogical && (!row.standby || synced !== true));
    this.#found = own.map(({ name }) => name).slice(0, namesMax);
    if (!row.standby) this.lost = this.#ofPrimary = [];
    this.unread = row.standby ? null : unreadRemark(this.#server, slots);
    const role = slotRoleOf(tenure.epoch, row.standby, row.follows);
    switch (role) {
      case "leads":
        if (row.isLogical) await this.#lead(tenure, slots, row.version);
        return this.#tell(tenure.epoch, slots);
      case "follows":
        return this.#follow(tenure, slots, row);
      case "waits":
        return;
      default:
        return role satisfies never;
    }
  }

  async #lead(tenure: Tenure, slots: readonly Slot[], version: number): Promise<void> {
    this.copies = null;
    const logical = slots.filter(({ isLogical }) => isLogical);
    const led = this.#hurry(tenure, logical);
    if (led === null) return this.#forgetStandbys(tenure, slots);
    const others = this.#others();
    if (copiedFrom <= version && others.length > 0)
      void this.#marks.markNext(logical).catch((error: unknown) => this.#complain(error));
    const now = this.#now();
    const { acts, idle, awaited } = slotsForStandbys(slots, others, tenure.idle, now);
    tenure.idle = idle;
    await changeSlots(this.#server, acts);
    if (copiedFrom <= version) this.#awaitStandbys(tenure, awaited);
    // A copy is complete when its slot has passed such a record, which PostgreSQL writes every 15 s, and not while it is idle.
    if (now - led.since < hurriedForMs && serveOnStandbysFrom <= version)
      await this.#server.query("select pg_log_standby_snapshot()");
  }

  /** SLOT-3, MOVING-1 */
  async #tell(epoch: Epoch, slots: readonly Slot[]): Promise<void> {
    const names = slots.filter(({ isLogical }) => isLogical).map(({ name }) => name);
    const now = { epoch, slots: names, physical: movingSlots(slots) };
    const before = await readToldHere(this.#server);
    const isSilent = (before?.slots.length ?? 0) + (before?.physical.length ?? 0) === 0;
    if (isSilent && names.length + now.physical.length === 0) return;
    const isSame =
      before?.epoch === epoch &&
      before.slots.join() === names.join() &&
      before.physical.join() === now.physical.join();
    if (!isSame) await tell(this.#server, now);
  }

  async #follow(tenure: Tenure, slots: readonly Slot[], { isLogical, version }: Row): Promise<void> {
    const told = await readToldHere(this.#server);
    if (told?.epoch === tenure.epoch) await this.#moving.follow(told.physical, slots);
    this.copies = isLogical ? await this.#keepCopies(tenure, slots, version) : null;
    // Drop the copies of slots that a user has dropped on the primary.
    await this.#dropKnown((name) => tenure.followed.has(name));
    if (serveOnStandbysFrom <= version || this.#now() - tenure.since < toldAfterMs) return;
    const lost = await this.#dropKnown(() => true);
    this.lost = [...new Set([...this.lost, ...lost])].slice(0, namesMax);
  }

  async #dropKnown(isDropped: (name: string) => boolean): Promise<readonly string[]> {
    const dropped = this.#found.filter(isDropped);
    await this.#drop(dropped);
    this.#found = this.#found.filter((name) => !dropped.includes(name));
    return dropped;
  }

  /** Resolves with the names of the complete copies, or null if the primary has no logical slots. */
  async #keepCopies(
    tenure: Tenure,
    slots: readonly Slot[],
    version: number,
  ): Promise<readonly string[] | null> {
    const leader = await readTold(this.#server, tenure.epoch);
    const names = leader?.epoch === tenure.epoch ? leader.slots : [];
    if (leader?.epoch === tenure.epoch || toldAfterMs <= this.#now() - tenure.since) this.#ofPrimary = names;
    this.#hurry(
      tenure,
      names.map((name) => ({ name })),
    );
    if (leader === null || names.length === 0) {
      this.#want(tenure, "");
      await this.#forgetStandbys(tenure, slots);
      return null;
    }
    await changeSlots(this.#server, slotsOfStandby(slots, this.#others()));
    this.#found = this.#found.filter((name) => !names.includes(name));
    for (const name of names) tenure.followed.add(name);
    const copies =
      copiedFrom <= version
        ? await this.#copiesOfServer(slots, names)
        : await this.#copiesOfOwn(tenure, names);
    if (settledAfterMs < this.#now() - tenure.since)
      this.#want(tenure, slotOf(this.#server.place.conf.member.name), leader.database);
    return copies.slice(0, namesMax);
  }

  async #copiesOfServer(slots: readonly Slot[], names: readonly string[]): Promise<readonly string[]> {
    this.#server.files.standbySlots = new Set(this.#others());
    const logical = slots.filter(({ isLogical }) => isLogical);
    // SLOT-3
    const blocking = logical.filter(({ name, synced }) => synced !== true && names.includes(name));
    await this.#drop(blocking.map(({ name }) => name));
    return logical
      .filter(({ synced, status }) => synced === true && status !== "lost")
      .map(({ name }) => name);
  }

  /** Holdfast's own slot synchronization, for PostgreSQL before 17. */
  async #copiesOfOwn(tenure: Tenure, names: readonly string[]): Promise<readonly string[]> {
    const { store, member } = this.#server.place.conf;
    const leader = await leaderOf(this.#server, tenure.epoch);
    const primary = store.members.find(({ name }) => name === leader);
    if (primary === undefined) return [];
    const { conninfo, slot } = this.#server.files.role();
    // The standby was sealed or promoted after this check began.
    if (conninfo === "") return this.copies ?? [];
    // The primary retains no catalog rows for this standby until the standby uses its physical slot.
    if (slot !== slotOf(member.name)) this.#own.forget();
    const upstream = { member: primary.name, address: primary.address, epoch: tenure.epoch };
    const copies = await this.#own.keep(upstream, names, this.#closing.signal);
    const now = this.#now();
    const missing = this.#own.missing.filter(
      (name) => copyAgainAfterMs < now - (this.#copiedAt.get(name) ?? Number.NEGATIVE_INFINITY),
    );
    tenure.lacksSince = missing.length === 0 ? null : (tenure.lacksSince ?? now);
    const standbys = store.members.filter((one) => one !== primary);
    const turn = standbys.findIndex(({ name }) => name === member.name);
    if (tenure.lacksSince !== null && turn * copyApartMs <= now - tenure.lacksSince) {
      this.toCopy = { upstream, names: missing };
      tenure.lacksSince = null;
      for (const name of missing) this.#copiedAt.set(name, now);
    }
    return copies;
  }

  #hurry(tenure: Tenure, slots: readonly { readonly name: string }[]): Tenure["led"] {
    const names = slots.map(({ name }) => name).join();
    if (names !== (tenure.led?.names ?? "")) tenure.led = names === "" ? null : { names, since: this.#now() };
    return tenure.led;
  }

  #want({ epoch }: Tenure, slot: string, database = ""): void {
    const is = this.#server.files.role();
    const isRight = (is.slot ?? "") === slot && (slot === "" || databaseIn(is.conninfo) === database);
    this.wanted = isRight ? null : { epoch, slot, database };
  }

  #awaitStandbys({ epoch }: Tenure, awaited: ReadonlySet<string>): void {
    const before = this.#server.files.standbySlots;
    if (before.size === awaited.size && [...awaited].every((name) => before.has(name))) return;
    this.#server.files.standbySlots = awaited;
    this.wanted = { epoch, slot: "", database: "" };
  }

  async #forgetStandbys(tenure: Tenure, slots: readonly Slot[]): Promise<void> {
    if (this.#server.files.standbySlots.size > 0) this.#awaitStandbys(tenure, new Set());
    await changeSlots(this.#server, slotsOfNobody(slots));
  }

  /** Names of the physical slots of all other members. */
  #others(): readonly string[] {
    const { store, member } = this.#server.place.conf;
    return store.members.filter(({ name }) => name !== member.name).map(({ name }) => slotOf(name));
  }

  #drop(names: readonly string[]): Promise<void> {
    return changeSlots(
      this.#server,
      names.map((name) => ({ kind: "drop", name })),
    );
  }
}
