/**
 * A copy of a member on the same host, which follows it by WAL shipping. It cannot stream: it would replay CREATE TABLESPACE into the
 * member's own directory (SCRATCH-1), so the agent reads each segment first.
 */
import { readdir, readFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { readWalName, segmentName } from "../../../core/archive/layout.ts";
import { formatLsn, type Lsn, parseLsn } from "../../../core/model/database/lsn.ts";
import { move } from "../../../host/files/durable.ts";
import { noFollow } from "../../../host/files/no-follow.ts";
import type { StepContext } from "../../../ports/major-upgrade.ts";
import { ScratchServer } from "../backup/scratch-server.ts";
import { findTablespaceEdits, walPageBytes } from "../backup/wal-tablespaces.ts";
import { takeBaseBackup } from "../replication/base-backup.ts";
import { progressReporter } from "../replication/progress.ts";
import { segmentSize } from "../replication/wal-files.ts";
import { statusOf } from "../server/process/activity.ts";
import { findPostmaster } from "../server/process/postmaster.ts";
import type { Server } from "../server/server.ts";
import type { Session } from "../server/session.ts";
import type { Settings } from "../server/settings/settings.ts";
import { makePrivateDirectory, writeUnsynced } from "../server/storage/durable-file.ts";
import { tablespacesOf } from "../server/storage/tablespaces.ts";
import { until } from "../until.ts";
import type { Workspace } from "./directories.ts";
import { databasesQuery } from "./member-queries.ts";

const queryWithinMs = 30_000;
/** Segments that wait for the copy. The member keeps the rest. */
const inboxMax = 16;

const recovery = {
  restore_command: "test -f ../inbox/%f && mv ../inbox/%f %p",
  recovery_target_timeline: "current",
  wal_retrieve_retry_interval: "100ms",
  hot_standby: "off",
  // The copy is made again after a crash, and synced before it is used.
  fsync: "off",
  // Compiling a catalog query would lengthen the pause.
  jit: "off",
};

export class ScratchCopy {
  readonly #member: Server;
  readonly #workspace: Workspace;
  readonly #inbox: string;
  readonly #slot: string;
  readonly #session: Session;
  readonly #segmentBytes: number;
  readonly #closed = new AbortController();
  #scratch: ScratchServer | undefined;
  /** Both abort `#closed` if they fail. */
  #promoted: Promise<void> = Promise.resolve();
  #following: Promise<void> = Promise.resolve();
  #isFollowing = true;
  #timeline = 0;
  #lastOfBackup = "";
  /** Where the next segment begins, and the page before it. */
  #next: Lsn = 0;
  #lastPage: Buffer = Buffer.alloc(0);

  constructor(member: Server, workspace: Workspace) {
    this.#member = member;
    this.#workspace = workspace;
    this.#inbox = join(workspace.root, "inbox");
    this.#slot = `holdfast_upgrade_${workspace.incarnation.slice(0, 8)}`;
    this.#session = member.openSession("holdfast-upgrade");
    this.#segmentBytes = segmentSize(join(member.dataDir, "pg_wal"));
  }

  /** Resolves when the copy has caught up. */
  async start(settings: Settings, context: StepContext): Promise<void> {
    const { account, binaries } = this.#member.context;
    const { root, oldData } = this.#workspace;
    await this.#session.query(
      "select pg_create_physical_replication_slot($1, true, true)",
      [this.#slot],
      queryWithinMs,
    );
    await this.#backUp(context);
    await this.#queueOwnWal();
    const tablespaces = tablespacesOf(this.#member.context.stateDir, this.#workspace.incarnation);
    const place = { place: root, dataDir: oldData, binaries, account, isOwnData: true, tablespaces };
    this.#scratch = await ScratchServer.prepare(place, { ...settings, ...recovery });
    await move(join(oldData, "recovery.signal"), join(oldData, "standby.signal"));
    const fail = (error: unknown) => this.#closed.abort(error);
    this.#promoted = this.#scratch.start(this.#closed.signal).then((because) => {
      if (because !== "") fail(new Error(`the scratch copy stopped: ${because}`));
    }, fail);
    this.#following = this.#follow().catch(fail);
    // A postmaster deletes a request to promote that it finds while it starts.
    await this.#until(() => statusOf(oldData) === "standby", 20, context.signal);
    context.onProgress("replaying WAL");
    const hasCaughtUp = async () =>
      (await this.memberPosition()) < this.#next + 2 * this.#segmentBytes && (await this.#waiting()) <= 1;
    await this.#until(hasCaughtUp, 200, context.signal);
  }

  async memberPosition(): Promise<Lsn> {
    const [row] = await this.#session.query<{ lsn: string }>(
      `select (case when pg_is_in_recovery() then greatest(pg_last_wal_receive_lsn(), pg_last_wal_replay_lsn())
        else pg_current_wal_flush_lsn() end)::text as lsn`,
      [],
      queryWithinMs,
    );
    return parseLsn(row?.lsn ?? "");
  }

  /** Replays the WAL up to `position`, and ends recovery, as pg_upgrade requires. Resolves with the end of what was replayed. */
  async promote(position: Lsn, signal: AbortSignal): Promise<Lsn> {
    const { oldData } = this.#workspace;
    this.#isFollowing = false;
    await this.#following;
    this.#session.close();
    this.#closed.signal.throwIfAborted();
    while (this.#next < position) await this.#ship();
    await this.#until(async () => (await this.#waiting()) === 0, 10, signal);
    const postmaster = findPostmaster(oldData);
    if (!postmaster || !this.#scratch) throw new Error("the scratch copy is not running");
    await writeUnsynced(join(oldData, "promote"), "", this.#member.context.account);
    process.kill(postmaster.pid, "SIGUSR1");
    signal.addEventListener("abort", () => this.#closed.abort(signal.reason));
    await this.#promoted;
    this.#closed.signal.throwIfAborted();
    const [row] = await this.#scratch.ask<"lsn">(
      "template1",
      "select pg_last_wal_replay_lsn()::text as lsn",
      queryWithinMs,
      signal,
    );
    return parseLsn(row?.lsn ?? "");
  }

  /** After `promote`: the column `name` of `query`, from every database. */
  async namesIn(query: string, signal: AbortSignal): Promise<readonly string[]> {
    const scratch = this.#scratch;
    if (!scratch) throw new Error("the scratch copy is not running");
    const names: string[] = [];
    for (const { datname } of await scratch.ask<"datname">(
      "template1",
      databasesQuery,
      queryWithinMs,
      signal,
    ))
      for (const { name } of await scratch.ask<"name">(datname, query, queryWithinMs, signal))
        names.push(name);
    return names;
  }

  async stop(signal: AbortSignal): Promise<void> {
    await this.#scratch?.stop(signal);
  }

  async close(): Promise<void> {
    this.#closed.abort(new Error("the scratch copy was closed"));
    this.#session.close();
    await this.#following;
    await this.#scratch?.[Symbol.asyncDispose]();
  }

  async #backUp({ signal, onProgress }: StepContext): Promise<void> {
    const { files, context } = this.#member;
    const { member, database, store } = context.conf;
    await takeBaseBackup(
      {
        from: {
          address: member.address,
          password: files.replicatorPassword,
          database,
          timeoutMs: queryWithinMs,
          tls: files.replicationTls,
        },
        folder: this.#workspace.oldData,
        tablespaces: tablespacesOf(context.stateDir, this.#workspace.incarnation),
        account: context.account,
        maxBytesPerSecond: (store.seedMegabytesPerSecondMax ?? 0) * 1e6,
        withManifest: false,
        onProgress: progressReporter(10, onProgress),
      },
      signal,
    );
  }

  /** Moves the WAL of the base backup to the inbox, which shows how much is left to replay. Its last segment may be incomplete, and is shipped again. */
  async #queueOwnWal(): Promise<void> {
    const walDir = join(this.#workspace.oldData, "pg_wal");
    await makePrivateDirectory(this.#inbox, this.#member.context.account);
    const segments = (await readdir(walDir))
      .sort()
      .flatMap((name) => readWalName(name, this.#segmentBytes) ?? []);
    for (const [index, { name, timeline, from }] of segments.entries()) {
      [this.#timeline, this.#next, this.#lastOfBackup] = [timeline, from, name];
      const bytes = await this.#readSegment(join(walDir, name));
      // Recovery skips a segment that a later timeline also has.
      if (segments[index + 1]?.timeline !== timeline) continue;
      this.#lastPage = bytes.subarray(-walPageBytes);
      await move(join(walDir, name), join(this.#inbox, name));
    }
  }

  async #follow(): Promise<void> {
    while (this.#isFollowing) {
      // The primary stops before `promote` is called.
      const position = await this.memberPosition().catch(() => 0);
      if (position < this.#next + this.#segmentBytes || inboxMax <= (await this.#waiting())) {
        await sleep(100, undefined, { signal: this.#closed.signal });
        continue;
      }
      await this.#ship();
      await this.#session
        .query(
          "select pg_replication_slot_advance($1, $2::pg_lsn)",
          [this.#slot, formatLsn(this.#next)],
          queryWithinMs,
        )
        .catch(() => undefined);
    }
  }

  async #ship(): Promise<void> {
    const name = segmentName(this.#timeline, this.#next, this.#segmentBytes);
    const bytes = await this.#readSegment(join(this.#member.dataDir, "pg_wal", name));
    // Recovery may never ask for the backup's last segment again, so it would stay in the inbox.
    const target = name === this.#lastOfBackup ? join(this.#workspace.oldData, "pg_wal") : this.#inbox;
    await writeUnsynced(join(target, name), bytes, this.#member.context.account);
    this.#lastPage = bytes.subarray(-walPageBytes);
    this.#next += this.#segmentBytes;
  }

  async #readSegment(path: string): Promise<Buffer> {
    const bytes = await readFile(path, { flag: noFollow.read }).catch((cause: Error) => {
      throw new Error(
        `the scratch copy lacks WAL (${cause.message}): if it fell behind, raise max_slot_wal_keep_size`,
      );
    });
    if (findTablespaceEdits(bytes, this.#next, { before: this.#lastPage, after: Buffer.alloc(0) }).length > 0)
      throw new Error("a tablespace was created during the upgrade: start the upgrade again");
    return bytes;
  }

  async #waiting(): Promise<number> {
    return (await readdir(this.#inbox)).length;
  }

  #until(isDone: () => boolean | Promise<boolean>, everyMs: number, signal: AbortSignal): Promise<unknown> {
    const look = async () => {
      this.#closed.signal.throwIfAborted();
      return (await isDone()) || undefined;
    };
    return until(look, everyMs, signal);
  }
}
