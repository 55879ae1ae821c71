/** Controls what a primary's commits wait for: nothing, a quorum of standbys, or a name that no standby has, which freezes writes. */

import { setTimeout as sleep } from "node:timers/promises";
import type { Server } from "../server/server.ts";
import type { PreparedQuery, Session } from "../server/session.ts";
import {
  blockAllCommitsNames,
  namesNoStandby,
  standbyName,
  syncStandbyNamesFor,
} from "../server/settings/settings.ts";
import type { MemberFile, Quorum } from "../server/storage/member-file.ts";
import { until } from "../until.ts";
import { CommitBridge } from "./commit-bridge.ts";

/**
 * The delay before the probe session is opened. That takes 20 ms of CPU on a busy host, and after a failover all clients reconnect
 * first.
 */
const openProbeAfterMs = 5000;

/** How long a restarted primary tries to observe a waiting probe commit. A standby reconnects after about 100 ms. */
const confirmTimeoutMs = 300;

/** How long a reload may take before an ALTER SYSTEM override is suspected. A reload normally takes under 25 ms. */
const reloadTimeoutMs = 100;

/** Opening the bridge takes about 30 ms. A change of the quorum has 2 s in all. */
const releaseTimeoutMs = 1000;
/** How often an open bridge is checked: a reload disables it, and the end of the checkpoint makes it unnecessary. */
const bridgeCheckEveryMs = 250;
/** A retry in a new session would only add another waiting backend. */
const testCommitTimeoutMs = 3_600_000;

const syncStandbysQuery: PreparedQuery = {
  name: "who-counts",
  text: `select current_setting('synchronous_standby_names') as names, r.application_name as name, r.sync_priority as priority
           from (select 1) as one left join pg_stat_replication r on r.state in ('catchup', 'streaming')`,
};

const syncRepWaitQuery: PreparedQuery = {
  name: "whether-it-waits",
  text: "select wait_event = 'SyncRep' as waits from pg_stat_activity where pid = $1",
};

/**
 * How PostgreSQL 15 to 18 confirms commits (syncrep.c), and what follows from it:
 *
 * COMMIT-1. A committing backend waits if the shared flag "synchronous standbys are defined" is set. The checkpointer sets or
 *   clears it at its next reload, which a checkpoint may delay by minutes. So a probe commit shows the flag by waiting.
 * COMMIT-2. A WAL sender releases waiting backends according to its own copy of the setting. It updates `sync_priority` in
 *   pg_stat_replication when it has read a new setting; with 0 it releases none.
 * COMMIT-3. The priority is the same for `ANY 1 (a, b)` and `ANY 2 (a, b)`. So each change passes through the frozen state
 *   (all at 0).
 * COMMIT-4. A backend that was released just before a freeze may still respond to its client. The gate holds that response. The
 *   freeze terminates no backend, because it must be reversible.
 * COMMIT-5. After `unfreeze`, the next reply of a standby releases the waiting commits. Writing a little WAL causes that reply at
 *   once.
 */
export class Commits {
  readonly #server: Server;
  readonly #file: MemberFile;
  readonly #probe: Session;
  /** COMMIT-1: whether the flag is known to be set. */
  #isSyncRepDefined = false;
  #probeOpenTimer: NodeJS.Timeout | undefined;
  readonly #bridge: CommitBridge;
  readonly #requestRelease: () => void;
  #isClosed = false;
  #bridgeTimer: NodeJS.Timeout | undefined;
  /** The commit of `releaseWaiting`, until it completes. If it keeps waiting, inspections report that. */
  #testCommit: Promise<unknown> | null = null;

  /** `requestRelease` queues an operation that calls `releaseWaiting`. */
  constructor(server: Server, file: MemberFile, requestRelease: () => void) {
    this.#bridge = new CommitBridge(server);
    this.#requestRelease = requestRelease;
    this.#server = server;
    this.#file = file;
    this.#probe = server.openSession("holdfast-probe");
  }

  /** Called when the server has restarted, or another server runs. */
  reset(): void {
    this.#closeBridge();
    clearTimeout(this.#probeOpenTimer);
    this.#isSyncRepDefined = false;
    this.#probe.drop();
  }

  /** Opens the session that `confirmAfterPromotion` needs, on a standby that is about to be promoted. A failure does no harm. */
  async openProbeSession(): Promise<void> {
    clearTimeout(this.#probeOpenTimer);
    this.#isSyncRepDefined = false;
    await this.#probe.query("set synchronous_commit = on", [], 2000).catch(() => undefined);
  }

  /** Schedules `openProbeSession` on a standby that may be promoted later, once the clients that waited for the failover have reconnected. */
  openProbeSessionLater(): void {
    clearTimeout(this.#probeOpenTimer);
    this.#probeOpenTimer = setTimeout(() => void this.openProbeSession(), openProbeAfterMs).unref();
  }

  /** Resolves when a new primary applies the `quorum` that its settings already contain. No standby has connected to it yet. */
  async confirmAfterPromotion(quorum: Quorum, signal: AbortSignal): Promise<void> {
    await (quorum.acknowledgements === 0 ? this.releaseWaiting(signal) : this.#confirmSyncRepDefined(signal));
  }

  /**
   * If commits need no standby, tests with a real commit that they complete, and opens the bridge while they do not. Never rejects:
   * it is repeated until a commit completes without the bridge.
   */
  async releaseWaiting(operationSignal: AbortSignal): Promise<void> {
    clearTimeout(this.#bridgeTimer);
    const signal = AbortSignal.any([operationSignal, AbortSignal.timeout(releaseTimeoutMs)]);
    try {
      if (!this.#needsNoStandby() || !(await this.#doCommitsWait(signal))) return this.#closeBridge();
      await this.#bridge.open(signal);
      await until(() => this.#testCommit === null || undefined, 1, signal);
    } catch {
      if (operationSignal.aborted || !this.#server.hasProcesses()) return this.#closeBridge();
    }
    this.#bridgeTimer = setTimeout(this.#requestRelease, bridgeCheckEveryMs).unref();
  }

  /** BRIDGE-1 */
  #needsNoStandby(): boolean {
    if (this.#isClosed) return false;
    const { role, quorum } = this.#file.state;
    const { files, isStopping } = this.#server;
    return (
      role === "primary" &&
      quorum.acknowledgements === 0 &&
      !isStopping &&
      namesNoStandby(files.role().syncNames)
    );
  }

  async #doCommitsWait(signal: AbortSignal): Promise<boolean> {
    if (this.#testCommit === null) {
      await this.#probe.query("set synchronous_commit = on", [], releaseTimeoutMs);
      this.#bridge.pause();
      this.#testCommit = this.#probe
        .query("select pg_logical_emit_message(true, 'holdfast', 'commits?')", [], testCommitTimeoutMs)
        .catch(() => undefined)
        .finally(() => {
          this.#testCommit = null;
        });
    }
    return this.#doesProbeWait(() => this.#testCommit === null, signal);
  }

  /** Resolves with true when the probe's commit is seen to wait for a standby, and with false when it has returned. */
  #doesProbeWait(hasReturned: () => boolean, signal: AbortSignal): Promise<boolean> {
    const poll = async () => {
      const [row] = await this.#server.query<{ waits: boolean }>(syncRepWaitQuery, [this.#probe.backendPid]);
      if (row?.waits) return true;
      return hasReturned() ? false : undefined;
    };
    return until(poll, 1, signal);
  }

  #closeBridge(): void {
    clearTimeout(this.#bridgeTimer);
    this.#bridge.close();
    if (this.#testCommit !== null) this.#probe.drop();
  }

  async syncStandbyNames(): Promise<string> {
    const rows = await this.#server.query<{ names: string }>(
      "select current_setting('synchronous_standby_names') as names",
    );
    const names = rows[0]?.names ?? "";
    return namesNoStandby(names) ? "" : names;
  }

  /** Once this resolves, every commit waits until `unfreeze`, except those that were just released (COMMIT-4). */
  async freeze(signal: AbortSignal): Promise<void> {
    this.#closeBridge();
    // An operator may have cleared `synchronous_standby_names`, which also clears the flag.
    if (this.#isSyncRepDefined && (await this.syncStandbyNames()) === "") this.#isSyncRepDefined = false;
    await this.#applyNames(blockAllCommitsNames, new Set(), signal);
    if (!this.#isSyncRepDefined) await this.#confirmSyncRepDefined(signal);
  }

  async unfreeze(signal: AbortSignal): Promise<void> {
    if ((await this.syncStandbyNames()) !== blockAllCommitsNames) return;
    await this.#applyQuorum(this.#file.state.quorum, signal);
  }

  /** Remembers the quorum, and applies it unless writes are frozen. */
  async setQuorum(quorum: Quorum, signal: AbortSignal): Promise<void> {
    await this.#file.update({ quorum });
    const current = await this.syncStandbyNames();
    if (current === blockAllCommitsNames) return;
    if (current === syncStandbyNamesFor(quorum) && this.#isSyncRepDefined === (current !== "")) return;
    if (quorum.acknowledgements !== 0) await this.freeze(signal);
    await this.#applyQuorum(quorum, signal);
  }

  /** Like `setQuorum`, but also ends a freeze. */
  async unfreezeWithQuorum(quorum: Quorum, signal: AbortSignal): Promise<void> {
    await this.#file.update({ quorum });
    await this.#applyQuorum(quorum, signal);
  }

  /** Applies a quorum from the frozen state (COMMIT-3), or lets commits wait for no standby. */
  async #applyQuorum(quorum: Quorum, signal: AbortSignal): Promise<void> {
    const names = syncStandbyNamesFor(quorum);
    if (names === "") this.#isSyncRepDefined = false;
    else if (!this.#isSyncRepDefined) await this.freeze(signal);
    const standbyNames =
      names === "" ? [] : quorum.standbys.map((member) => standbyName(member, quorum.epoch));
    await this.#applyNames(names, new Set(standbyNames), signal);
    if (names === "") return this.releaseWaiting(signal);
    await this.#server.query("select pg_logical_emit_message(true, 'holdfast', 'thaw')"); // COMMIT-5
  }

  async #applyNames(names: string, standbyNames: ReadonlySet<string>, signal: AbortSignal): Promise<void> {
    await this.#server.files.setRole({ conninfo: "", syncNames: names });
    let reloadDeadline = performance.now() + reloadTimeoutMs;
    await until(
      async () => {
        const rows = await this.#server.query<{
          names: string;
          name: string | null;
          priority: number | null;
        }>(syncStandbysQuery);
        const isApplied = rows.every(
          (row) =>
            row.names === names &&
            (row.name === null || standbyNames.has(row.name) === (row.priority as number) > 0),
        );
        // ALTER SYSTEM overrides the role file until it is reverted.
        if (!isApplied && reloadDeadline < performance.now()) {
          await this.#server.files.revertManagedSettings();
          reloadDeadline = Number.POSITIVE_INFINITY;
        }
        return isApplied ? true : undefined;
      },
      1,
      signal,
    );
  }

  /**
   * Resolves when a restarted primary applies the `quorum` that its settings already contain, and as many standbys as commits
   * wait for have all its data. A standby that connects at once may release the probe before it is seen to wait. Then commits
   * are frozen first, so that the probe has to wait.
   */
  async confirmAfterRestart(quorum: Quorum, signal: AbortSignal): Promise<void> {
    if (quorum.acknowledgements === 0) return;
    try {
      await this.#confirmSyncRepDefined(AbortSignal.any([signal, AbortSignal.timeout(confirmTimeoutMs)]));
    } catch {
      signal.throwIfAborted();
      await this.freeze(signal);
      await this.unfreezeWithQuorum(quorum, signal);
    }
    await this.#awaitStandbys(signal);
  }

  /** Makes a commit that waits for the standbys. */
  async #awaitStandbys(signal: AbortSignal): Promise<void> {
    let isCommitted = false;
    const commit = this.#probe
      .query("set synchronous_commit = on", [], 2000)
      .then(() =>
        this.#probe.query("select pg_logical_emit_message(true, 'holdfast', 'copied?')", [], 60_000),
      )
      .then(() => {
        isCommitted = true;
      });
    // The commit also rejects when the session is dropped, and the error that causes that is reported instead.
    commit.catch(() => undefined);
    try {
      await until(() => isCommitted || undefined, 2, signal);
    } catch (error) {
      this.#probe.drop();
      throw error;
    }
  }

  /** COMMIT-1: resolves when a probe commit was seen to wait. */
  async #confirmSyncRepDefined(signal: AbortSignal): Promise<void> {
    const startedAt = performance.now();
    await until(
      async () => {
        await this.#probe.query("set synchronous_commit = on", [], 2000);
        const pid = this.#probe.backendPid;
        let hasReturned = false;
        const commit = this.#probe
          .query("select pg_logical_emit_message(true, 'holdfast', 'frozen?')", [], 60_000)
          .catch(() => undefined)
          .finally(() => {
            hasReturned = true;
          });
        let waits = false;
        try {
          waits = await this.#doesProbeWait(() => hasReturned, signal);
        } finally {
          // Ends the probe's wait. PostgreSQL then reports success, but no client relies on this commit.
          await this.#server.query("select pg_cancel_backend($1)", [pid]).catch(() => undefined);
        }
        await commit;
        // During a long checkpoint, this is repeated for minutes.
        if (!waits) await sleep(Math.min(50, (performance.now() - startedAt) / 4));
        return waits ? true : undefined;
      },
      5,
      signal,
    );
    this.#isSyncRepDefined = true;
  }

  /** Closes the session, which may not be needed for a while. */
  closeIdleSession(): void {
    this.#probe.drop();
  }

  close(): void {
    this.#isClosed = true;
    this.#closeBridge();
    clearTimeout(this.#probeOpenTimer);
    this.#probe.close();
  }
}
