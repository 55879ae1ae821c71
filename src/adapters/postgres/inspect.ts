/** Inspection of a member: one query on a connection of its own, and /proc when PostgreSQL does not answer. */

import { join } from "node:path";
import { type CommitStall, trackCommitStall } from "../../core/model/database/commit-stall.ts";
import { type Lsn, parseLsn } from "../../core/model/database/lsn.ts";
import { syncOverdueMs } from "../../core/model/database/storage.ts";
import type { Incarnation } from "../../core/model/id.ts";
import type { MemberInspection, ReplicaInspection } from "../../core/model/inspection.ts";
import type { MemberDiagnostic } from "../../core/model/member-diagnostic.ts";
import { membersAndWalCopy } from "../../core/model/topology.ts";
import { rotateLogIfLarge } from "../../host/files/log-rotation.ts";
import type { ClockReadings } from "../../ports/clock.ts";
import { stagedRestoreOf } from "./archive/restored.ts";
import { RetainedData } from "./changes/retained-data.ts";
import { BacklogWatch } from "./replication/backlog.ts";
import { CloneWatch, type Sender } from "./replication/clones.ts";
import { LocalTimeline } from "./replication/local-timeline.ts";
import { ReplayWatch, settingsToRaise } from "./replication/replay.ts";
import { onePerMember } from "./replication/replicas.ts";
import { Slots } from "./replication/slots.ts";
import { UnarchivedWal } from "./replication/unarchived-wal.ts";
import { lastRecordEnd, RecordEnds } from "./replication/wal-files.ts";
import { WalRetention } from "./replication/wal-retention.ts";
import { CommitProbe } from "./server/checks/commit-probe.ts";
import { ConnectionsWatch } from "./server/checks/connections.ts";
import { ReplacedPrograms } from "./server/checks/replaced-programs.ts";
import { SettingsWatch } from "./server/checks/settings-watch.ts";
import { UnfencedRoles } from "./server/checks/unfenced-roles.ts";
import { UnloggedTables, unloggedDiagnostic } from "./server/checks/unlogged-tables.ts";
import { readControlFile } from "./server/hot-standby-limits.ts";
import { havePasswordsChanged, isRefusedLogin } from "./server/passwords.ts";
import { statusOf } from "./server/process/activity.ts";
import {
  exitsSoon,
  isConnectionLost,
  isDataDirectoryDenied,
  isNotListening,
  isRejectedByServer,
  isStarting,
  messageOf,
} from "./server/process/connection-errors.ts";
import { PostmasterWatch } from "./server/process/postmaster.ts";
import { isStopped } from "./server/process/process-tree.ts";
import type { Server } from "./server/server.ts";
import type { PreparedQuery } from "./server/session.ts";
import { blockAllCommitsNames, bridgeSyncNames, standbyName } from "./server/settings/settings.ts";
import { isPending, readAdoption } from "./server/storage/adoption.ts";
import { CorruptionWatch } from "./server/storage/corruption.ts";
import { retainedDirectoryIn } from "./server/storage/directory-checks.ts";
import { DiskSpace } from "./server/storage/disk-health.ts";
import type { MemberFile } from "./server/storage/member-file.ts";
import { StorageProbe } from "./server/storage/storage-probe.ts";

interface Row {
  standby: boolean;
  timeline: number | null;
  position: string;
  inserted: string | null;
  names: string;
  loaded: string;
  blocked_commit: string | null;
  checksum_failures: string | null;
  receiver_status: string | null;
  is_heard: boolean | null;
  replayed: string | null;
  paused: boolean | null;
  has_requested_wal: boolean;
  replayed_ms_ago: number | null;
  replicas: readonly Sender[] | null;
}

/**
 * A WAL receiver reports `streaming` before it has requested WAL, so one that is repeatedly refused would
 * sometimes appear to stream. Its two timestamps are equal until the first message, and later only by chance.
 * The first message may take long, but a refusal is immediate.
 */
const hasReceivedSql = `(select last_msg_send_time <> last_msg_receipt_time or last_msg_receipt_time < clock_timestamp() - interval '2 s'
  from pg_stat_wal_receiver)`;

// CASE is evaluated lazily: half of these functions fail in the other role. `pg_stat_file` is there to fail (`isDataDirectoryDenied`).
const inspectQuery: PreparedQuery = {
  name: "inspect",
  text: `
  select r.standby, current_user, (pg_stat_file('global/pg_control', true)).size,
    case when not r.standby
      then ('x' || substr(pg_walfile_name(pg_current_wal_insert_lsn()), 1, 8))::bit(32)::int end as timeline,
    case when r.standby then greatest(coalesce(pg_last_wal_receive_lsn(), '0/0'), coalesce(pg_last_wal_replay_lsn(), '0/0'))
      else pg_current_wal_flush_lsn() end::text as position,
    case when not r.standby then pg_current_wal_insert_lsn() end::text as inserted,
    current_setting('synchronous_standby_names') as names, pg_conf_load_time()::text as loaded,
    case when current_setting('synchronous_standby_names') in ('', '${bridgeSyncNames}') then
      (select min(concat(backend_xid, '/', pid)) from pg_stat_get_activity(null) where wait_event = 'SyncRep') end as blocked_commit,
    (select sum(checksum_failures) from pg_stat_database)::text as checksum_failures,
    (select status from pg_stat_wal_receiver) as receiver_status, ${hasReceivedSql} as is_heard,
    case when r.standby then coalesce(pg_last_wal_replay_lsn(), '0/0')::text end as replayed,
    pg_last_wal_receive_lsn() is not null as has_requested_wal,
    case when r.standby then pg_get_wal_replay_pause_state() <> 'not paused' end as paused,
    case when r.standby
      then greatest(0, round(extract(epoch from clock_timestamp() - pg_last_xact_replay_timestamp()) * 1000))::float8
      end as replayed_ms_ago,
    (select json_agg(json_build_object('pid', pid, 'name', application_name, 'address', host(client_addr), 'state', state, 'flushed', flush_lsn))
       from pg_stat_replication where not r.standby) as replicas
  from (select pg_is_in_recovery() as standby) as r`,
};

/** Inspections per check of free disk space: a check at least once a second, or every few seconds while nothing changes. */
const inspectionsPerDiskCheck = 5;
const inspectionsPerAddressCheck = 20;

/**
 * How often a standby is checked for settings that are too low. Members take turns, even if all agents started at once: while
 * one standby restarts, commits wait for the others.
 */
const settingsEveryMs = 6000;
const passwordsEveryMs = 5000;
const accessRepairEveryMs = 1000;
const settingsApartMs = 2000;
/** How long the last inspection of a busy primary stands while the next one waits. Stalled storage is noticed that much later. */
const busyAfterMs = 5000;

/** Inspects one member, and keeps the last result for the time when nothing answers. */
export class Inspector {
  readonly #server: Server;
  readonly #file: MemberFile;
  readonly #timeline: LocalTimeline;
  readonly #damage: CorruptionWatch;
  readonly #programs: ReplacedPrograms;
  #replaced: MemberDiagnostic | null = null;
  readonly slots: Slots;
  readonly keptWal: WalRetention;
  readonly #unarchivedWal: UnarchivedWal;
  readonly settings: SettingsWatch;
  readonly #connections: ConnectionsWatch;
  readonly #unfenced: UnfencedRoles;
  readonly #clones: CloneWatch;
  readonly #unlogged: UnloggedTables;
  readonly #replay: ReplayWatch;
  readonly #backlog: BacklogWatch;
  readonly #postmaster: PostmasterWatch;
  readonly #space: DiskSpace;
  readonly #storage: StorageProbe;
  readonly #commits: CommitProbe;
  readonly tails: RetainedData;
  readonly #ends = new RecordEnds();
  #lastPosition: Lsn = 0;
  /**
   * The member's state when the last inspection found it not streaming, or empty if it was streaming. The
   * next receiver counts only after it has received a message.
   */
  #lostStream = "";
  #lastTimeline = 0;
  #stall: CommitStall | null = null;
  #inspections = 0;
  #wasPrimary = false;
  /** The queries of the last inspection that was reported as busy. They may still be running. */
  #overdue: Promise<unknown> | null = null;
  /** The server's count of responses when the last inspection was reported. */
  #responses = 0;
  #checkSettingsAt: number;
  #checkPasswordsAt = 0;
  #accessRepairedAt = Number.NEGATIVE_INFINITY;
  /** The settings that require a restart of this standby, or an empty string. */
  toRaise = "";

  constructor(server: Server, file: MemberFile, clock: ClockReadings) {
    this.#server = server;
    this.#file = file;
    this.#damage = new CorruptionWatch(file, () => clock.wall());
    this.#programs = new ReplacedPrograms(server, () => clock.now());
    this.slots = new Slots(server);
    this.keptWal = new WalRetention(server, () => clock.now());
    this.#unarchivedWal = new UnarchivedWal(server);
    this.settings = new SettingsWatch(server);
    this.#connections = new ConnectionsWatch(server);
    this.#unfenced = new UnfencedRoles(server);
    this.#clones = new CloneWatch(server);
    this.#unlogged = new UnloggedTables(server);
    this.#replay = new ReplayWatch(server);
    this.#backlog = new BacklogWatch(server);
    this.#postmaster = new PostmasterWatch(server.dataDir);
    this.#space = new DiskSpace(server.dataDir);
    this.#storage = new StorageProbe(server.dataDir);
    this.#commits = new CommitProbe(server);
    this.tails = new RetainedData(retainedDirectoryIn(server.context.stateDir), server.dataDir);
    this.#timeline = new LocalTimeline(server.dataDir);
    const turn = server.context.conf.store.members.findIndex(({ name }) => name === file.state.member);
    this.#checkSettingsAt = performance.now() + settingsApartMs * (turn + 1);
  }

  /** PostgreSQL does not count a checksum failure that a base backup finds, if it is the only one in its file. */
  reportDamage(incarnation: Incarnation): void {
    this.#damage.update(incarnation, 1);
  }

  /** `activity` describes the running operation, if any. Never rejects. */
  async inspect(timeoutMs: number, activity: string): Promise<MemberInspection> {
    try {
      this.#inspections += 1;
      if (this.#inspections % inspectionsPerDiskCheck === 1) this.#space.refresh();
      this.tails.refresh();
      // About once a minute.
      if (this.#inspections % 256 === 0) rotateLogIfLarge(this.#server.logFile);
      const inspection = await this.#inspectEvenIfBusy(timeoutMs, activity);
      const isRunning = inspection.state === "primary" || inspection.state === "standby";
      this.#wasPrimary = inspection.state === "primary";
      this.#responses = this.#server.responses;
      // Not awaited, because DNS may be slow. The next check retries a failure.
      if (isRunning && activity === "" && this.#inspections % inspectionsPerAddressCheck === 0)
        void this.#server.files.followAddresses().catch(() => undefined);
      return this.#withStorage(inspection);
    } catch (error) {
      return {
        ...this.#blank(),
        state: "unknown",
        problem: `cannot inspect the member: ${error instanceof Error ? error.message : error}`,
      };
    }
  }

  close(): void {
    this.slots.close();
    this.#storage.close();
    this.#commits.close();
  }

  #withStorage(inspection: MemberInspection): MemberInspection {
    const { state, position: flushed, inserted } = inspection;
    if (state !== "primary" && state !== "standby" && state !== "hung") {
      this.#commits.close();
      // A stall is still reported after it has led to the end of the member.
      if (this.#storage.isWaiting) return { ...inspection, storage: this.#storage.sample(flushed) };
      this.#storage.close();
      return inspection;
    }
    if (state === "hung") this.#storage.syncSoon();
    const storage = this.#storage.sample(flushed);
    if (!storage) return inspection;
    // A primary that refuses its agent shows no position, so its progress is not known.
    const isPending =
      inspection.waitsFor !== null &&
      this.#commits.check({ flushed, inserted }, syncOverdueMs <= storage.waitingMs);
    return { ...inspection, storage: isPending ? { ...storage, isCommitPending: true } : storage };
  }

  /**
   * The queries wait while the server works (BUSY-1). A primary is then reported as busy, without what only a query can show: soon if
   * its agent does not know that it is primary, because the lease is renewed only after that.
   */
  async #inspectEvenIfBusy(timeoutMs: number, activity: string): Promise<MemberInspection> {
    let isAbandoned = false;
    const inspect = async () => (isAbandoned ? this.#blank() : this.#inspectOnce(timeoutMs, activity));
    const queried = this.#overdue?.then(inspect) ?? inspect();
    this.#overdue = null;
    if (this.#file.state.role !== "primary") return queried;
    let waitMs = timeoutMs + (this.#wasPrimary ? busyAfterMs : 0);
    // The queries time out unless the server works, so this loop ends.
    do {
      const { promise: late, resolve } = Promise.withResolvers<null>();
      const timer = setTimeout(resolve, waitMs, null);
      const inspection = await Promise.race([queried, late]).finally(() => clearTimeout(timer));
      if (inspection !== null) return inspection;
      waitMs = timeoutMs / 4;
    } while (!this.#server.work.hasWorked);
    isAbandoned = true;
    this.#overdue = queried.catch(() => undefined);
    return {
      ...this.#fromMemberFile("PostgreSQL is busy, and responds late to its agent"),
      isBusy: true,
      ...(this.#responses < this.#server.responses && { hasResponded: true }),
    };
  }

  async #inspectOnce(timeoutMs: number, activity: string, isRetry = false): Promise<MemberInspection> {
    const { state } = this.#file;
    // ADOPT-2: Holdfast sends no query to a cluster that is not its own.
    const adoption = readAdoption(this.#file.stateDir);
    if (adoption !== null && adoption.phase !== "adopted")
      return {
        ...this.#blank(),
        state: "stopped",
        incarnation: null,
        ...(isPending(adoption) && { adoptable: true }),
        problem: isPending(adoption) ? adoption.problem : "its cluster was returned to its former service",
      };
    if (!this.#server.hasData() || state.unfinished !== "") {
      this.#backlog.reset();
      const problem =
        state.unfinished === ""
          ? activity
          : activity ||
            `its data is incomplete (${state.unfinished}): it must be cloned from the primary again`;
      return {
        ...this.#blank(),
        incarnation: null,
        state: activity === "" ? "absent" : "rejoining",
        problem,
      };
    }
    const postmaster = this.#postmaster.find();
    this.#replaced = typeof postmaster === "string" ? null : this.#programs.diagnosticFor(postmaster.pid);
    if (typeof postmaster === "string")
      return { ...this.#stopped(activity), problem: activity || postmaster };
    if (isStopped(postmaster.pid))
      return {
        ...this.#blank(),
        state: "hung",
        isSuspended: true,
        problem: "PostgreSQL is frozen (SIGSTOP or a debugger)",
      };
    try {
      const [row] = (await this.#server.monitoringQuery<Row>(inspectQuery, timeoutMs)) as [Row];
      this.#damage.update(state.incarnation, Number(row.checksum_failures ?? 0));
      this.slots.refresh(state, row.receiver_status === "streaming", timeoutMs);
      const replay = await this.#replay.check(
        {
          behindBytes: row.standby ? parseLsn(row.position) - parseLsn(row.replayed ?? "0/0") : 0,
          isPaused: row.paused === true,
          replayedMsAgo: row.replayed_ms_ago,
        },
        timeoutMs,
      );
      await this.#checkSettings(row, timeoutMs);
      if (row.inserted !== null) {
        this.#clones.refresh(row.replicas ?? [], parseLsn(row.inserted), state.epoch);
        this.#unlogged.refresh(row.inserted);
        this.#unfenced.refresh(`${row.inserted} ${row.loaded}`);
      }
      await this.#connections.refresh(timeoutMs);
      await this.settings.refresh(row.standby ? "standby" : "primary", row.loaded, timeoutMs);
      const passwords = await this.#checkPasswords(timeoutMs);
      // PostgreSQL has no function for the timeline of a standby; the files in its data directory show it.
      const timeline = row.timeline ?? (await this.#timeline.at(parseLsn(row.position))).timeline;
      return { ...this.#running(row, timeline, activity), ...(replay && { replay }), ...passwords };
    } catch (error) {
      if (isRefusedLogin(error)) return this.#refused(error, timeoutMs, activity);
      if (isDataDirectoryDenied(error)) return this.#accessDenied();
      if (isRejectedByServer(error))
        return this.#fromMemberFile(`PostgreSQL rejects the agent's connection: ${messageOf(error)}`);
      if (isConnectionLost(error) && (await exitsSoon(postmaster)))
        return this.#inspectOnce(timeoutMs, activity);
      // It may have been starting then, and be ready now.
      if (isNotListening(error) && !isRetry) return this.#inspectOnce(timeoutMs, activity, true);
      return this.#unresponsive(error, timeoutMs, activity);
    }
  }

  #running(row: Row, timeline: number, activity: string): MemberInspection {
    const { state } = this.#file;
    this.#unarchivedWal.refresh();
    const walDir = join(this.#server.dataDir, "pg_wal");
    const inserted = row.inserted === null ? 0 : lastRecordEnd(walDir, parseLsn(row.inserted));
    if (row.standby) this.#ends.reset();
    else this.#ends.add(inserted);
    this.#lastPosition = row.standby ? parseLsn(row.position) : this.#ends.upTo(parseLsn(row.position));
    this.#lastTimeline = timeline;
    const isFrozen = !row.standby && row.names === blockAllCommitsNames;
    const replicas = onePerMember((row.replicas ?? []).flatMap((each) => this.#replica(each)));
    const following = `${state.incarnation} ${state.epoch} ${state.sealedBasis}`;
    const streaming =
      row.standby &&
      row.receiver_status === "streaming" &&
      (row.is_heard === true || this.#lostStream !== following);
    this.#lostStream = streaming || activity !== "" ? "" : following;
    this.keptWal.refresh(row.standby ? null : { inserted, replicas });
    this.#trackStall(row);
    return {
      ...this.#blank(),
      state: activity !== "" && row.standby ? "rejoining" : row.standby ? "standby" : "primary",
      epoch: state.role === (row.standby ? "standby" : "primary") ? state.epoch : 0,
      streaming,
      frozen: isFrozen,
      ...this.#backlogOf(row, activity),
      sealedBasis: row.standby ? state.sealedBasis : 0,
      sealedPosition: row.standby ? state.sealedPosition : 0,
      replicas,
      waitsFor: row.standby ? null : this.#waitsFor(isFrozen ? null : row.names),
      ...(row.blocked_commit !== null && { blockedCommit: row.blocked_commit }),
      ...(this.#stall?.isStalled && { areCommitsStalled: true }),
      ...(this.settings.pending.length > 0 && { pending: this.settings.pending }),
      connections: this.#connections.count,
      ...(this.settings.hotStandbyLimits && { coupled: this.settings.hotStandbyLimits }),
      ...(!row.standby && this.#primaryFindings),
      ...(this.slots.localLogicalSlots.length > 0 && { slots: this.slots.localLogicalSlots }),
      ...(this.slots.droppedAfterFailover.length > 0 && { lostSlots: this.slots.droppedAfterFailover }),
      ...(row.standby && this.slots.syncedSlots && { slotCopies: this.slots.syncedSlots }),
      problem: activity,
      inserted,
    };
  }

  #backlogOf(row: Row, activity: string): Pick<MemberInspection, "backlog"> {
    if (row.replayed === null) {
      this.#backlog.reset();
      return {};
    }
    const knowsEnd = row.has_requested_wal || this.#file.state.sealedPosition !== 0;
    const backlog = this.#backlog.ofStandby(parseLsn(row.replayed), knowsEnd ? parseLsn(row.position) : null);
    if (backlog) return { backlog };
    return activity === "" ? {} : { backlog: { replayed: this.#lastPosition, end: this.#lastPosition } };
  }

  /** Uses PostgreSQL's own positions, because those of an inspection advance in steps and so show no rate. */
  #trackStall({ standby, names, position, replicas }: Row): void {
    const quorum = standby || names === blockAllCommitsNames ? null : this.#waitsFor(names);
    if (!quorum?.acknowledgements) {
      this.#stall = null;
      return;
    }
    const positions = (replicas ?? [])
      .filter(({ name }) => quorum.standbys.some((one) => standbyName(one, this.#file.state.epoch) === name))
      .map(({ flushed }) => parseLsn(flushed ?? "0/0"))
      .sort((a, b) => b - a);
    this.#stall = trackCommitStall(this.#stall, {
      at: performance.now(),
      flushed: parseLsn(position),
      confirmed: positions[quorum.acknowledgements - 1] ?? 0,
    });
  }

  /** A server that refuses its agent's login is not hung. It keeps its role while Holdfast corrects its access rules. */
  async #refused(error: unknown, timeoutMs: number, activity: string): Promise<MemberInspection> {
    if (this.#accessRepairedAt + accessRepairEveryMs < performance.now()) {
      this.#accessRepairedAt = performance.now();
      await this.#server.files.rewriteAccessFiles();
      // PostgreSQL reads its files within some milliseconds.
      await new Promise((wake) => setTimeout(wake, 50));
      return this.#inspectOnce(timeoutMs, activity);
    }
    return this.#fromMemberFile(`PostgreSQL refuses the agent's login: ${messageOf(error)}`);
  }

  /** Reported as hung, because no client can log in. */
  #accessDenied(): MemberInspection {
    const problem = `PostgreSQL may not use its data directory: correct owner and mode of ${this.#server.dataDir}`;
    return { ...this.#blank(), state: "hung", problem };
  }

  /** Falls back to the member file for a server that responds but cannot be queried. */
  #fromMemberFile(problem: string): MemberInspection {
    const { role, epoch } = this.#file.state;
    const findings = role === "primary" && this.#primaryFindings;
    return { ...this.#blank(), ...findings, state: role, epoch, streaming: role === "standby", problem };
  }

  async #checkPasswords(timeoutMs: number): Promise<Pick<MemberInspection, "passwords" | "outdated">> {
    const { digest: passwords } = this.#server.context.secrets;
    if (passwords === undefined) return {};
    if (performance.now() < this.#checkPasswordsAt) return { passwords };
    this.#checkPasswordsAt = performance.now() + passwordsEveryMs;
    return (await havePasswordsChanged(this.#server, timeoutMs))
      ? { passwords, outdated: true }
      : { passwords };
  }

  async #checkSettings(row: Row, timeoutMs: number): Promise<void> {
    if (performance.now() < this.#checkSettingsAt) return;
    this.#checkSettingsAt +=
      settingsEveryMs * Math.ceil((performance.now() - this.#checkSettingsAt) / settingsEveryMs || 1);
    const isSettled =
      row.standby && row.receiver_status === "streaming" && this.#file.state.sealedBasis === 0;
    this.toRaise = isSettled ? await settingsToRaise(this.#server, timeoutMs) : "";
  }

  #replica(each: Sender): ReplicaInspection[] {
    const member = membersAndWalCopy(this.#server.context.conf.store).find(
      (one) => standbyName(one.name, this.#file.state.epoch) === each.name,
    );
    if (member === undefined) return [];
    return [
      {
        member: member.name,
        streaming: each.state === "streaming",
        ...(each.flushed === null && { isMute: true }),
        flushed: each.flushed === null ? 0 : this.#ends.upTo(parseLsn(each.flushed)),
      },
    ];
  }

  /** While writes are frozen: the quorum that a thaw restores. */
  #waitsFor(names: string | null): MemberInspection["waitsFor"] {
    const { quorum, epoch } = this.#file.state;
    if (names === null) return { acknowledgements: quorum.acknowledgements, standbys: quorum.standbys };
    const match = /^ANY (\d+) \((.*)\)$/.exec(names);
    if (!match) return { acknowledgements: 0, standbys: [] };
    const syncNames = new Set((match[2] as string).split(", ").map((name) => name.replaceAll('"', "")));
    return {
      acknowledgements: Number(match[1]),
      standbys: membersAndWalCopy(this.#server.context.conf.store)
        .map((one) => one.name)
        .filter((name) => syncNames.has(standbyName(name, epoch))),
    };
  }

  #stopped(activity: string, isStarting = false): MemberInspection {
    const { state } = this.#file;
    const control = readControlFile(this.#server.dataDir);
    return {
      ...this.#blank(),
      state: activity === "" ? "stopped" : "rejoining",
      epoch: state.epoch,
      timeline: this.#lastTimeline || (control?.timeline ?? 0),
      position: Math.max(this.#lastPosition, state.sealedPosition, control?.position ?? 0),
      ...(control && { backlog: this.#backlog.ofStopped(control.redo, this.#lastPosition, isStarting) }),
      sealedBasis: state.sealedBasis,
      sealedPosition: state.sealedPosition,
      problem: activity,
    };
  }

  #unresponsive(error: unknown, timeoutMs: number, activity: string): MemberInspection {
    const status = statusOf(this.#server.dataDir);
    if (isStarting(error, status))
      return { ...this.#stopped(activity, true), problem: activity || "starting up" };
    if (status === "stopping" || this.#server.isStopping)
      return { ...this.#stopped(activity), problem: activity || "shutting down" };
    return {
      ...this.#blank(),
      state: "hung",
      problem: `PostgreSQL runs, but does not answer within ${timeoutMs} ms: ${messageOf(error)}`,
    };
  }

  get #remarks(): readonly MemberDiagnostic[] {
    const unread = this.#file.state.role === "primary" ? this.slots.inactiveSlotDiagnostic : null;
    const { saturation } = this.#connections;
    return [
      saturation,
      this.tails.restoreDiagnostic,
      this.tails.upgradeDiagnostic,
      unread,
      this.#replaced,
    ].filter((remark) => remark !== null);
  }

  /** These stand while the primary cannot be queried. Otherwise its lease would get a short deadline although a failover loses writes. */
  get #primaryFindings(): Pick<MemberInspection, "early" | "remarks"> {
    const { found } = this.#unlogged;
    const { asyncCommits } = this.settings;
    const remarks = [...(found.length > 0 ? [unloggedDiagnostic(found)] : []), ...this.#unfenced.diagnostics];
    return {
      ...(asyncCommits.length > 0 && { early: asyncCommits }),
      ...(remarks.length > 0 && { remarks: [...this.#remarks, ...remarks] }),
    };
  }

  #blank(): MemberInspection {
    const { state } = this.#file;
    const warnings = [
      this.#server.rejectedSettings,
      this.settings.warnings,
      this.#unarchivedWal.problem,
      this.tails.unreadableDataMessage,
    ]
      .filter(Boolean)
      .join("; ");
    return {
      state: "unknown",
      incarnation: state.incarnation,
      timeline: this.#lastTimeline,
      position: this.#lastPosition,
      inserted: 0,
      epoch: state.epoch,
      floor: state.floor,
      publication: state.publication ?? 0,
      streaming: false,
      frozen: false,
      sealedBasis: 0,
      sealedPosition: 0,
      replicas: [],
      waitsFor: null,
      ...this.#space.latest,
      damaged: this.#damage.current,
      ...(this.tails.divergedWrites.length > 0 && { aside: this.tails.divergedWrites }),
      ...(warnings !== "" && { refused: warnings }),
      ...(this.#remarks.length > 0 && { remarks: this.#remarks }),
      ...stagedRestoreOf(this.#file.stateDir),
      problem: "",
    };
  }
}
