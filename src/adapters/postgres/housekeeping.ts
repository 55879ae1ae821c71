/** Performs the maintenance that a member's inspections call for, between the agent's operations. */

import { managedSettingReason } from "../../core/model/database/postgres.ts";
import type { Epoch } from "../../core/model/id.ts";
import type { MemberInspection } from "../../core/model/inspection.ts";
import { watchProgress } from "../../host/stall.ts";
import type { ExternalStandby } from "./adopt/external-standby.ts";
import type { Inspector } from "./inspect.ts";
import type { Operations } from "./operations.ts";
import { copySlots } from "./replication/logical-slot-sync.ts";
import { restartWithRequiredSettings, unblockReplay } from "./replication/replay.ts";
import { excludeFromDumps } from "./server/dump-exclusion.ts";
import { ensureEpochRow, repairReplicatorPreloads } from "./server/epoch-row.ts";
import type { Server } from "./server/server.ts";
import type { RoleSettings } from "./server/settings/settings.ts";
import { withSlot } from "./server/settings/slot-settings.ts";
import type { MemberFile } from "./server/storage/member-file.ts";

/** The restart of a standby fails after this long without progress. */
const restartStallMs = 60_000;
/** Enough for terabytes. A copy without progress fails on its own. */
const copyWithinMs = 7 * 24 * 3_600_000;
const setWithinMs = 1000;
/** Enough to write and sync a few files. */
const renewWithinMs = 10_000;
/** By then the first commits of a new primary are confirmed. */
const settleAfterMs = 1000;

export class Housekeeping {
  readonly #server: Server;
  readonly #file: MemberFile;
  readonly #inspector: Inspector;
  readonly #externalStandby: ExternalStandby;
  readonly #operations: Operations;
  #settling: NodeJS.Timeout | undefined;
  #repairedEpoch: Epoch = 0;

  constructor(
    server: Server,
    file: MemberFile,
    inspector: Inspector,
    externalStandby: ExternalStandby,
    operations: Operations,
  ) {
    this.#server = server;
    this.#file = file;
    this.#inspector = inspector;
    this.#externalStandby = externalStandby;
    this.#operations = operations;
  }

  /** Call this after each inspection, while no operation is running. */
  tend(inspection: MemberInspection): void {
    if (inspection.state === "primary" && this.#repairedEpoch < inspection.epoch)
      this.#repair(inspection.epoch);
    if (this.#externalStandby.isDue) this.#repairExternalStandby();
    if (this.#inspector.toRaise !== "") this.#raiseSettings();
    if (this.#inspector.settings.changed !== null) this.#restoreSettings();
    if (this.#inspector.slots.pendingSlotSettings !== null) this.#setSlots();
    if (this.#inspector.keptWal.wantedKeepSizeMb !== null) this.#keepWal();
    if (this.#inspector.keptWal.isLimitOutdated) this.renewSettings();
    if (this.#inspector.slots.pendingSlotCopy !== null) this.#copySlots();
    // This standby may be the next primary, and a promotion waits until it has replayed everything.
    if (inspection.sealedBasis !== 0 && inspection.replay && inspection.replay.heldBy !== "")
      this.#resumeReplay();
  }

  /** Reloads the current settings and certificates into a running server. */
  renewSettings(): void {
    this.#inspector.keptWal.isLimitOutdated = false;
    if (this.#file.state.unfinished !== "" || !this.#server.hasProcesses()) return;
    void this.#operations.run("renew settings", AbortSignal.timeout(renewWithinMs), async () => {
      await this.#server.reloadSettings();
      const { role, epoch, member } = this.#file.state;
      if (role === "primary" && epoch !== 0) await ensureEpochRow(this.#server, epoch, member);
      this.#inspector.settings.refreshSoon();
      return {};
    });
  }

  /** Once per epoch, after the first commits of a new primary. */
  #repair(epoch: Epoch): void {
    this.#repairedEpoch = epoch;
    const retry = () => {
      this.#repairedEpoch = 0;
    };
    const repair = async () => {
      await repairReplicatorPreloads(this.#server);
      await excludeFromDumps(this.#server);
    };
    setTimeout(() => void repair().catch(retry), settleAfterMs).unref();
  }

  /** Reverts changes to managed settings, and leaves user settings alone. */
  #restoreSettings(): void {
    const { settings } = this.#inspector;
    const { changed } = settings;
    settings.changed = null;
    if (changed === null) return;
    void this.#operations.run("restore settings", AbortSignal.timeout(renewWithinMs), async () => {
      await this.#server.files.revertManagedSettings(changed.isInPostgresqlConf);
      const each = changed.names.map(
        (name) => `${name} (${managedSettingReason(name) || "Holdfast sets it"})`,
      );
      this.#server.log(
        `settings of ${this.#file.state.member} that Holdfast owns were changed outside it, and are reset: ${each.join(", ")}`,
      );
      return {};
    });
  }

  /**
   * Writes the final `role` of a standby that follows a new primary. It does so a little later, because each process of the
   * server reads the settings and commits are waiting for this standby. If the agent ends before that, the standby still
   * receives, but retries a lost primary more often.
   */
  settleRole(epoch: Epoch, role: RoleSettings): void {
    this.forgetRole();
    const settle = async () => {
      const { state } = this.#file;
      const isSame = state.role === "standby" && state.epoch === epoch && this.#server.hasProcesses();
      if (isSame) await this.#server.files.setRole(role);
      return {};
    };
    const begin = () => void this.#operations.run("settle", AbortSignal.timeout(setWithinMs), settle);
    this.#settling = setTimeout(begin, settleAfterMs).unref();
  }

  /** Cancels the delayed write, because the standby's role is changing. */
  forgetRole(): void {
    clearTimeout(this.#settling);
  }

  /** Creates or repairs the standby of an external primary. */
  #repairExternalStandby(): void {
    void this.#operations.run("copy the old primary", AbortSignal.timeout(copyWithinMs), async (signal) => {
      const tend = () =>
        this.#externalStandby.tend((text) => {
          this.#operations.activity = text;
        }, signal);
      await this.#operations.telling("", tend);
      return {};
    });
  }

  /** Changes only the slot settings in the role file. */
  #setSlots(): void {
    const { slots } = this.#inspector;
    const { pendingSlotSettings } = slots;
    slots.pendingSlotSettings = null;
    void this.#operations.run("set slots", AbortSignal.timeout(setWithinMs), async () => {
      const { epoch, sealedBasis } = this.#file.state;
      if (
        pendingSlotSettings === null ||
        epoch !== pendingSlotSettings.epoch ||
        sealedBasis !== 0 ||
        !this.#server.hasProcesses()
      )
        return {};
      await this.#server.files.setRole(
        withSlot(this.#server.files.role(), pendingSlotSettings.slot, pendingSlotSettings.database),
      );
      return {};
    });
  }

  #keepWal(): void {
    const { keptWal } = this.#inspector;
    const { wantedKeepSizeMb } = keptWal;
    keptWal.wantedKeepSizeMb = null;
    void this.#operations.run("keep WAL", AbortSignal.timeout(setWithinMs), async () => {
      const { role } = this.#file.state;
      this.#server.files.walKeepSizeMb = role === "primary" ? (wantedKeepSizeMb ?? 0) : 0;
      if (role === "primary" && this.#server.hasProcesses())
        await this.#server.files.setRole(this.#server.files.role());
      return {};
    });
  }

  /** SLOTCOPY-1 */
  #copySlots(): void {
    const { slots } = this.#inspector;
    const wanted = slots.pendingSlotCopy;
    slots.pendingSlotCopy = null;
    if (wanted === null) return;
    void this.#runRestart("copy slots", async (signal) => {
      const { role, epoch, sealedBasis, member } = this.#file.state;
      const { upstream, names } = wanted;
      const follows = role === "standby" && epoch === upstream.epoch && sealedBasis === 0;
      if (!follows || !this.#server.hasProcesses()) return {};
      const what = `logical replication slot${names.length === 1 ? "" : "s"} ${names.join(", ")}`;
      this.#server.log(`${member} restarts as a standby, to synchronize ${what}`);
      const copy = () => copySlots(this.#server, upstream, names, signal);
      await this.#operations.telling(`restarting with a copy of ${what}`, copy).catch((error: Error) => {
        this.#server.log(`${member} runs without a copy of ${what}: ${error.message}`);
        throw error;
      });
      return {};
    });
  }

  /**
   * Raises the settings of a standby before its primary has them. Otherwise its replay would stop until they are raised
   * (`replay.ts`).
   */
  #raiseSettings(): void {
    const what = this.#inspector.toRaise;
    this.#inspector.toRaise = "";
    void this.#runRestart("raise settings", async (signal) => {
      const { role, sealedBasis, member } = this.#file.state;
      if (role !== "standby" || sealedBasis !== 0 || !this.#server.hasProcesses()) return {};
      this.#server.log(`${member} restarts as a standby, to raise ${what}`);
      const raise = () => restartWithRequiredSettings(this.#server, signal);
      await this.#operations
        .telling(`restarting to raise ${what}`, raise)
        .finally(() => this.#inspector.settings.refreshSoon());
      return {};
    });
  }

  async #runRestart(what: string, action: (signal: AbortSignal) => Promise<object>): Promise<void> {
    using stall = watchProgress(restartStallMs, this.#server.progress.read);
    await this.#operations.run(what, stall.signal, action);
  }

  #resumeReplay(): void {
    void this.#runRestart("resume WAL replay", async (signal) => {
      if (this.#file.state.sealedBasis !== 0) await unblockReplay(this.#server, signal);
      return {};
    });
  }
}
