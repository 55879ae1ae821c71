/** The port `database` for one PostgreSQL member on this host. */

import type { MemberPosition } from "../../core/model/database/lsn.ts";
import { hostOf } from "../../core/model/hosts.ts";
import type { Epoch, MemberName } from "../../core/model/id.ts";
import type { MemberInspection } from "../../core/model/inspection.ts";
import type { RoleKeys } from "../../core/model/session.ts";
import type { SpanMs } from "../../core/model/time.ts";
import type { Database, Outcome, ScalarQuery, Upstream } from "../../ports/database.ts";
import type { MemberWal } from "../../ports/member-wal.ts";
import type { PageCache } from "../../ports/page-cache.ts";
import { LostVersions } from "./active-active/lost-versions.ts";
import { SharedTables } from "./active-active/shared-tables.ts";
import { completeHandover } from "./adopt/complete-handover.ts";
import { ExternalStandby } from "./adopt/external-standby.ts";
import { OldPrimaryWatch } from "./adopt/old-primary-watch.ts";
import { takeOver } from "./adopt/take-over.ts";
import { ArchiveReplay } from "./archive/archive-replay.ts";
import { ArchiveCatchUp } from "./archive/catch-up.ts";
import { findArchivedCopy, reachableDestinations } from "./archive/copy-archived.ts";
import { activateStagedRestore, returnRetainedData } from "./archive/restored.ts";
import { WalShipper } from "./archive/ship.ts";
import { retainWalFrom } from "./archive/slot.ts";
import { markPrimary } from "./archive/wal-bytes.ts";
import { fetchMissingWal, readSealedWal } from "./changes/fetch-wal.ts";
import { followPromoted } from "./changes/follow.ts";
import { promoteMember } from "./changes/promote.ts";
import { followIfHistoryMatches, rejoinMember, type SeedingArchive } from "./changes/rejoin.ts";
import { restartPrimary, restartStandby } from "./changes/restart.ts";
import { detachFromUpstream, sealStandby, startSealedMember } from "./changes/sealed.ts";
import { SeedBackoff } from "./changes/seed-backoff.ts";
import { confirmFlush, prepareStop, stopCleanly } from "./changes/stop.ts";
import { DatabaseError } from "./database-error.ts";
import { Housekeeping } from "./housekeeping.ts";
import { Inspector } from "./inspect.ts";
import { finishSwitch, switchData } from "./major-upgrade/directories.ts";
import { PostgresUpgrade } from "./major-upgrade/major-upgrade.ts";
import type { OpenRequest } from "./open-request.ts";
import { Operations } from "./operations.ts";
import { Ownership } from "./ownership.ts";
import { Commits } from "./replication/commits.ts";
import { WarmReplicationPool } from "./replication/warm-replication-pool.ts";
import { MemberCheckpoints } from "./server/checkpoints.ts";
import { readRequirements } from "./server/checks/used-extensions.ts";
import { queryScalar } from "./server/checks/user-query.ts";
import { DeclaredObjects } from "./server/declared-objects.ts";
import { initializeMember } from "./server/initialize.ts";
import { applyNewPasswords, inspectLogins, roleKeysOf } from "./server/passwords.ts";
import { PositionReader } from "./server/position.ts";
import type { Server } from "./server/server.ts";
import { standbyName } from "./server/settings/settings.ts";
import { isPending } from "./server/storage/adoption.ts";
import { DiskErrorBackoff } from "./server/storage/disk-health.ts";
import type { MemberFile } from "./server/storage/member-file.ts";
import { countDeadRows } from "./warming/dead-rows.ts";
import { openPageCache } from "./warming/page-cache.ts";

/** A hint that waits longer comes too late. */
const expectWithinMs = 500;

/** Operations with which a member follows a primary of the lease. */
const joining: ReadonlySet<string> = new Set(["follow", "rejoin", "seal", "startSealed"]);
/** Operations on a member that the lease does not apply to yet. */
const beforeAdoption: ReadonlySet<string> = new Set(["initialize", "copy the old primary", "raise settings"]);

export class PostgresMember implements Database {
  readonly #server: Server;
  #positions: PositionReader | null = null;
  readonly #file: MemberFile;
  readonly #commits: Commits;
  readonly #inspector: Inspector;
  readonly #warmConnections: WarmReplicationPool;
  readonly #request: OpenRequest;
  readonly #disk: DiskErrorBackoff;
  readonly #seedBackoff: SeedBackoff;
  readonly #archive: SeedingArchive;
  readonly #missingWal: ArchiveCatchUp;
  readonly #archiveReplay: ArchiveReplay;
  readonly #declared: DeclaredObjects;
  readonly #externalStandby: ExternalStandby;
  readonly #oldPrimary: OldPrimaryWatch;
  readonly #operations = new Operations((what, signal) => this.#begin(what, signal));
  readonly #ownership: Ownership;
  readonly #housekeeping: Housekeeping;
  readonly wal: MemberWal;
  readonly pageCache: PageCache;
  readonly checkpoints: MemberCheckpoints;
  readonly majorUpgrade: PostgresUpgrade;
  readonly lostVersions: LostVersions | undefined;
  /** Set only for active-active data stores. */
  readonly #sharedTables: SharedTables | null;

  constructor(server: Server, file: MemberFile, request: OpenRequest) {
    this.#server = server;
    this.#file = file;
    this.#request = request;
    this.#commits = new Commits(server, file, () => this.#releaseCommits());
    this.#inspector = new Inspector(server, file, request.clock);
    this.#warmConnections = new WarmReplicationPool(server);
    this.#declared = new DeclaredObjects(server, request.rolePasswords ?? (() => ({})));
    this.#externalStandby = new ExternalStandby(server, file);
    this.#oldPrimary = new OldPrimaryWatch(file);
    this.#ownership = new Ownership(file, this.#externalStandby);
    this.#housekeeping = new Housekeeping(
      server,
      file,
      this.#inspector,
      this.#externalStandby,
      this.#operations,
    );
    const shipper = new WalShipper(server, () => request.clock.wall());
    this.wal = {
      uploadWal: (wanted, signal) => shipper.ship(wanted, signal),
      reportDamage: (incarnation) => this.#inspector.reportDamage(incarnation),
      commitMarker: (primary, signal) => markPrimary(server, primary, signal),
      retainWalFrom: (position) => retainWalFrom(server, position),
    };
    this.checkpoints = new MemberCheckpoints(server);
    this.pageCache = openPageCache(server, request);
    this.majorUpgrade = new PostgresUpgrade(server, file);
    this.lostVersions = request.store.shared && new LostVersions(server);
    this.#sharedTables = request.store.shared ? new SharedTables(server) : null;
    this.#seedBackoff = new SeedBackoff(() => request.clock.now());
    const { member, store, openDestination } = request;
    const destinations = openDestination
      ? reachableDestinations(store.archive?.places ?? [], hostOf(member), openDestination)
      : [];
    // Another host's directory may be a mount that this host shares.
    const places = store.archive?.places.flatMap((destination) => openDestination?.(destination) ?? []) ?? [];
    this.#missingWal = new ArchiveCatchUp(server, places);
    this.#archiveReplay = new ArchiveReplay(server, file, places);
    this.#archive = {
      find: (source, isOnly, signal) => findArchivedCopy(destinations, source, isOnly, signal),
      isOutdated: false,
    };
    this.#disk = new DiskErrorBackoff({
      member: request.member.name,
      stateDir: file.stateDir,
      account: server.context.account,
      now: () => request.clock.now(),
    });
    // The agent has restarted, and its standby has been streaming all the time.
    if (file.state.role === "standby" && file.state.epoch > 0) this.#standBy(file.state.epoch, "");
    const renew = () => {
      if (this.#ownership.isOurs()) this.#housekeeping.renewSettings();
    };
    renew();
    request.trust?.onChange(() => {
      if (server.hasProcesses()) renew();
      else void server.files.writeTlsFiles().catch((error: Error) => server.log(error.message));
    });
  }

  async inspect(timeoutMs: number): Promise<MemberInspection> {
    const inspection = this.#externalStandby.describe(
      await this.#inspector.inspect(timeoutMs, this.#operations.activity),
      timeoutMs,
    );
    this.#oldPrimary.look();
    const { writesAt } = this.#oldPrimary;
    const { problem } = this.#declared;
    const refused = [inspection.refused, problem].filter(Boolean).join("; ");
    this.#sharedTables?.reconcile(inspection);
    const sharedReport = this.#sharedTables?.report;
    const seen = {
      ...inspection,
      ...(sharedReport && {
        ...sharedReport,
        remarks: [...(inspection.remarks ?? []), ...sharedReport.remarks],
      }),
      ...(refused !== "" && { refused }),
      ...(writesAt !== "" && { oldPrimary: writesAt }),
    };
    if (seen.state !== "primary") this.#declared.reset();
    else if (!seen.frozen && this.#operations.isIdle) this.#declared.refresh();
    if (this.#externalStandby.handover?.phase === "cancelled")
      this.#operations.abort("the copy was cancelled", ["copy the old primary"]);
    if (this.#operations.isIdle) {
      this.#housekeeping.tend(seen);
      if (seen.blockedCommit) this.#releaseCommits();
    }
    return seen;
  }

  requirements() {
    return readRequirements(this.#server);
  }

  countDeadRows(signal: AbortSignal) {
    return countDeadRows(this.#server, signal);
  }

  onLost(listener: () => void): void {
    this.#server.onLost = listener;
  }

  initialize(request: Parameters<Database["initialize"]>[0], signal: AbortSignal) {
    return this.#operations.run("initialize", signal, async (operationSignal) => {
      if (request.restores) {
        this.#commits.reset();
        const incarnation = await activateStagedRestore(
          this.#server,
          this.#file,
          request.epoch,
          operationSignal,
        );
        this.#inspector.tails.refreshSoon();
        return { incarnation };
      }
      const { adoption } = this.#ownership;
      if (adoption !== null && isPending(adoption)) {
        this.#commits.reset();
        const { epoch } = request;
        return { incarnation: await takeOver(this.#server, this.#file, adoption, epoch, operationSignal) };
      }
      if (this.#externalStandby.handover !== null) {
        this.#commits.reset();
        const { epoch } = request;
        return {
          incarnation: await completeHandover(
            this.#server,
            this.#file,
            this.#externalStandby,
            epoch,
            operationSignal,
          ),
        };
      }
      if (this.#file.state.unfinished === "initialize") await this.#server.kill(operationSignal);
      else if (this.#server.hasData())
        throw this.#stateError("initialize it: it has data already; rejoin it");
      this.#commits.reset();
      const incarnation = await initializeMember(this.#server, this.#file, request.epoch, operationSignal);
      await this.#declared.reconcile(true);
      return { incarnation };
    });
  }

  rejoin(request: Parameters<Database["rejoin"]>[0], signal: AbortSignal) {
    const onProgress = (text: string) => {
      this.#operations.activity = text;
      request.onProgress(text);
    };
    this.#housekeeping.forgetRole();
    return this.#operations.run("rejoin", signal, async (operationSignal) => {
      this.#operations.activity = `rejoins ${request.upstream.member}`;
      try {
        const { upstream } = request;
        this.#server.context.minimumLimits = upstream.coupled;
        const { clock, store } = this.#request;
        const maxBytesPerSecond = (store.seedMegabytesPerSecondMax ?? 0) * 1e6;
        const deps = {
          server: this.#server,
          file: this.#file,
          wall: () => clock.wall(),
          backoff: this.#seedBackoff,
          archive: this.#archive,
          missingWal: this.#missingWal,
          // A failed scan must not prevent the rejoin.
          refreshRetainedData: () => this.#inspector.tails.scan().catch(() => undefined),
        };
        const { replace = false, neighbour } = request;
        if (this.#file.state.unfinished === "initialize") {
          await this.#server.kill(operationSignal);
          await returnRetainedData(this.#request.member, this.#server.context.account);
        }
        const rejoined = await this.#disk.guard(() =>
          rejoinMember(
            deps,
            { upstream, neighbour, replace, maxBytesPerSecond, onProgress },
            operationSignal,
          ),
        );
        this.#inspector.tails.refreshSoon();
        this.#standBy(upstream.epoch, upstream.member);
        return rejoined;
      } finally {
        this.#operations.activity = "";
      }
    });
  }

  switchData({ to }: Parameters<Database["switchData"]>[0], signal: AbortSignal) {
    this.#housekeeping.forgetRole();
    return this.#operations.run("switchData", signal, async (operationSignal) => {
      this.#warmConnections.close();
      this.#commits.reset();
      await switchData(this.#server, this.#file, to, operationSignal);
      this.#inspector.tails.refreshSoon();
      return {};
    });
  }

  startSealed(request: { readonly basis: number }, signal: AbortSignal) {
    return this.#operations.run("startSealed", signal, async (operationSignal) => {
      this.#requireData("start it");
      this.#commits.reset();
      if (this.#server.hasOrphans()) await this.#server.kill(operationSignal);
      await this.#server.finishStart(operationSignal);
      const start = () => startSealedMember(this.#server, this.#file, request.basis, operationSignal);
      if (this.#server.hasProcesses())
        await sealStandby(this.#server, this.#file, request.basis, operationSignal);
      else await this.#disk.guard(start);
      return { position: this.#file.state.sealedPosition };
    });
  }

  seal(request: { readonly basis: number }, signal: AbortSignal) {
    this.#operations.abort("the member was sealed in the meantime", ["follow"]);
    return this.#operations.run("seal", signal, async (operationSignal) => {
      this.#requireRunning("seal it");
      await sealStandby(this.#server, this.#file, request.basis, operationSignal);
      return { position: this.#file.state.sealedPosition };
    });
  }

  readonly progress = () => this.#server.progress.read();

  readonly readSealed = (from: number, length: number) =>
    readSealedWal(this.#server, this.#file, from, length);

  takeWal(request: Parameters<Database["takeWal"]>[0], signal: AbortSignal) {
    return this.#operations.run("takeWal", signal, async (operationSignal) => {
      this.#requireRunning("complete its WAL");
      return await fetchMissingWal(this.#server, this.#file, request, operationSignal);
    });
  }

  replayArchive({ basis }: { readonly basis: number }, signal: AbortSignal) {
    return this.#operations.run("replayArchive", signal, (operationSignal) => {
      this.#requireRunning("complete its WAL");
      return this.#archiveReplay.advance(basis, operationSignal);
    });
  }

  follow(request: Parameters<Database["follow"]>[0], signal: AbortSignal) {
    this.#housekeeping.forgetRole();
    return this.#operations.run("follow", signal, async (operationSignal) => {
      this.#requireRunning("make it a standby");
      const { upstream, promotedAt, fork } = request;
      const warmConnection = promotedAt === null ? null : this.#warmConnections.take(upstream);
      try {
        if (promotedAt === null)
          await followIfHistoryMatches(this.#server, this.#file, upstream, operationSignal);
        else {
          const promoted = { promotedAt, fork, warmConnection };
          const role = await followPromoted(this.#server, this.#file, upstream, promoted, operationSignal);
          this.#housekeeping.settleRole(upstream.epoch, role);
        }
      } catch (error) {
        warmConnection?.close();
        throw error;
      }
      this.#standBy(upstream.epoch, upstream.member);
      return {};
    });
  }

  promote(request: Parameters<Database["promote"]>[0], signal: AbortSignal) {
    return this.#operations.run("promote", signal, (operationSignal) => {
      this.#requireRunning("promote it");
      this.#warmConnections.close();
      return promoteMember(this.#server, this.#file, this.#commits, request, operationSignal);
    });
  }

  setQuorum(request: Parameters<Database["setQuorum"]>[0], signal: AbortSignal) {
    return this.#operations.run("setQuorum", signal, async (operationSignal) => {
      this.#requireRunning("set its synchronous standbys");
      const { state } = this.#file;
      if (state.role !== "primary" || state.epoch !== request.epoch)
        throw new DatabaseError(
          "HOLDFAST_PG_EPOCH",
          `cannot set the synchronous standbys in epoch ${request.epoch}: ${state.member} is ${state.role} of epoch ${state.epoch}`,
        );
      const { epoch, acknowledgements, standbys } = request;
      await this.#commits.setQuorum({ epoch, acknowledgements, standbys }, operationSignal);
      return {};
    });
  }

  expect(upstream: Upstream): void {
    // If this fails, the standby follows as one without preparation does.
    void this.#warmConnections.prefetchFrom(upstream).catch(() => undefined);
    void this.#operations.run("expect", AbortSignal.timeout(expectWithinMs), async () => {
      const { role, epoch, sealedBasis } = this.#file.state;
      if (role === "standby" && epoch < upstream.epoch && sealedBasis === 0)
        await detachFromUpstream(this.#server);
      return {};
    });
  }

  remember({ epoch, publication }: { readonly epoch: Epoch; readonly publication: number }): Promise<void> {
    return this.#file.recordPublication(epoch, publication);
  }

  freeze(signal: AbortSignal) {
    this.#operations.abort("the member was frozen in the meantime", ["setQuorum", "thaw", "release commits"]);
    return this.#operations.run("freeze", signal, async (operationSignal) => {
      // A stopped member has no commits to freeze, and neither has a standby.
      if (this.#server.hasProcesses() && this.#file.state.role === "primary")
        await this.#commits.freeze(operationSignal);
      return {};
    });
  }

  thaw(signal: AbortSignal) {
    return this.#operations.run("thaw", signal, async (operationSignal) => {
      this.#requireRunning("thaw it");
      if (this.#file.state.role === "primary") await this.#commits.unfreeze(operationSignal);
      return {};
    });
  }

  renewPasswords(signal: AbortSignal) {
    return this.#operations.run("renewPasswords", signal, async () => {
      this.#requireRunning("change its passwords");
      if (this.#file.state.role === "primary") await applyNewPasswords(this.#server);
      return {};
    });
  }

  async logins(timeoutMs: SpanMs) {
    const seen = await inspectLogins(this.#server, timeoutMs);
    return seen.isPrimary && !this.#declared.isCurrent() ? { ...seen, isInForce: false } : seen;
  }

  roleKeys(timeoutMs: number): Promise<RoleKeys> {
    return roleKeysOf(this.#server, timeoutMs);
  }

  position(timeoutMs: SpanMs): Promise<MemberPosition> {
    this.#positions ??= new PositionReader(this.#server);
    return this.#positions.read(timeoutMs);
  }

  queryScalar(query: ScalarQuery, timeoutMs: number): Promise<string> {
    return queryScalar(this.#server, query, timeoutMs);
  }

  /** The checkpoint runs beside the queue (DATABASE-1): it changes nothing, and may take seconds. */
  async prepareStop(signal: AbortSignal, skipsCheckpoint = false): Promise<Outcome<object>> {
    try {
      this.#requireRunning("prepare its stop");
      if (!skipsCheckpoint) await this.#server.checkpoint(signal);
    } catch (error) {
      return {
        kind: "failed",
        because: `prepareStop: ${error instanceof Error ? error.message : String(error)}`,
      };
    }
    return this.#operations.run("prepareStop", signal, async () => {
      // Each session of the agent is a process that the stop would have to wait for. Sessions open again when they are needed.
      this.#commits.closeIdleSession();
      this.#server.closeIdleSession();
      await this.#sharedTables?.stop();
      await prepareStop(this.#server);
      return {};
    });
  }

  /** Runs beside the queue (DATABASE-1), because it only waits. */
  confirmFlush(standby: string, stallMs: number, signal: AbortSignal): Promise<Outcome<object>> {
    return confirmFlush(this.#server, standbyName(standby, this.#file.state.epoch), stallMs, signal).then(
      () => ({ kind: "succeeded" }),
      (error: Error) => ({ kind: "failed", because: `${standby} cannot take over: ${error.message}` }),
    );
  }

  restart({ as, atLeast }: Parameters<Database["restart"]>[0], signal: AbortSignal) {
    return this.#operations.run("restart", signal, async (operationSignal) => {
      this.#requireRunning("start it again");
      const restart = () =>
        as === "standby"
          ? restartStandby(this.#server, this.#file, atLeast, operationSignal)
          : restartPrimary(this.#server, this.#file, this.#commits, operationSignal);
      await this.#operations
        .telling("restarts", restart)
        .finally(() => this.#inspector.settings.refreshSoon());
      return {};
    });
  }

  stopGracefully(signal: AbortSignal) {
    return this.#operations.run("stopGracefully", signal, async (operationSignal) => {
      this.#requireData("stop it");
      await this.#sharedTables?.stop();
      return { position: await stopCleanly(this.#server, this.#file, operationSignal) };
    });
  }

  async end(signal: AbortSignal): Promise<Outcome<object>> {
    this.#operations.abort("the member is being killed");
    this.#warmConnections.close();
    // ADOPT-2
    if (this.#ownership.isOthers()) return { kind: "succeeded" };
    void this.#sharedTables?.stop();
    try {
      await this.#server.kill(signal);
      this.#commits.reset();
      return { kind: "succeeded" };
    } catch (error) {
      return { kind: "unknown", because: error instanceof Error ? error.message : String(error) };
    }
  }

  async close(): Promise<void> {
    this.#housekeeping.forgetRole();
    this.#operations.abort("the agent is closing its connections to the member");
    await this.#sharedTables?.stop();
    await this.#operations.over;
    await this.majorUpgrade.close();
    this.#warmConnections.close();
    this.checkpoints.close();
    this.#commits.close();
    this.#inspector.close();
    this.#positions?.close();
    this.#server.close();
  }

  /** Runs before each operation. */
  async #begin(what: string, signal: AbortSignal): Promise<void> {
    await this.#server.cleanup;
    signal.throwIfAborted();
    if (what === "initialize" || what === "rejoin") await this.#externalStandby.forgetRemoved();
    if (what === "rejoin") await finishSwitch(this.#server.dataDir, this.#file);
    // The old primary has handed its writes over to another member.
    if (joining.has(what) && this.#externalStandby.handover?.phase === "following")
      await this.#externalStandby.end();
    if (!beforeAdoption.has(what) && this.#ownership.isOthers())
      throw this.#stateError(`${what}: its directory contains a cluster that Holdfast does not manage`);
  }

  #releaseCommits(): void {
    // The operation limits its own time.
    void this.#operations.run("release commits", new AbortController().signal, async (signal) => {
      await this.#commits.releaseWaiting(signal);
      return {};
    });
  }

  /** Prepares the connections that a standby needs when another member, or it, is promoted. */
  #standBy(epoch: Epoch, upstream: MemberName): void {
    this.#warmConnections.maintain(epoch, upstream);
    this.#commits.openProbeSessionLater();
  }

  #requireData(what: string): void {
    if (!this.#server.hasData() || this.#file.state.unfinished !== "")
      throw this.#stateError(`${what}: its data is incomplete; rejoin it`);
  }

  #requireRunning(what: string): void {
    if (!this.#server.hasProcesses())
      throw this.#stateError(`${what}: it does not run; start it sealed or rejoin it`);
  }

  #stateError(text: string): DatabaseError {
    return new DatabaseError("HOLDFAST_PG_STATE", `${this.#file.state.member}: cannot ${text}`);
  }
}
