/**
 * Retains WAL within the budget of the disk (`wal-budget.ts`), so that a standby needs no new clone. A primary raises `wal_keep_size` to
 * that budget while a standby is absent, and to a multiple of the lag while one is behind.
 *
 * A physical slot for each standby would keep it too. But a standby whose slot is missing on a new primary does not connect, and a
 * primary with slots needs a full shutdown at each switchover (`stop.ts`).
 */

import type { Lsn } from "../../../core/model/database/lsn.ts";
import type { MemberInspection } from "../../../core/model/inspection.ts";
import type { InstantMs, SpanMs } from "../../../core/model/time.ts";
import { BackgroundTask } from "../background-task.ts";
import type { Server } from "../server/server.ts";
import { userSettingsOf } from "../server/settings/settings.ts";
import { measureWal, slotLimitMb } from "../server/settings/wal-budget.ts";
import { autoConfFile } from "../server/storage/manual-edits.ts";
import { WalDemand } from "./wal-demand.ts";

/** The lag from which a standby counts as behind. It is far below the default `wal_keep_size`, so that the setting is raised in time. */
const behindMinBytes = 32 * 2 ** 20;
const measureEveryMs: SpanMs = 10_000;
/** The WAL is released when all standbys have been current for this long. */
const releaseAfterMs: SpanMs = 60_000;

interface SettingsRow {
  readonly limit_mb: number;
  readonly minimum_mb: number;
  readonly max_wal_mb: number;
  readonly is_altered: boolean;
}

export class WalRetention {
  readonly #server: Server;
  readonly #now: () => InstantMs;
  readonly #task: BackgroundTask;
  readonly #demand = new WalDemand(releaseAfterMs);
  /** The primary's position when all standbys were last current. */
  #caughtUpLsn: Lsn | null = null;
  #laggedAt: InstantMs;
  #isRetaining: boolean;
  /** A measurement has found the setting that the current demand needs. Until then, each second brings another attempt. */
  #isInEffect = false;
  /** The `wal_keep_size` to write to the role file, in MB; null if no change is needed. */
  wantedKeepSizeMb: number | null = null;
  /** The default `max_slot_wal_keep_size` no longer fits the free space. */
  isLimitOutdated = false;

  constructor(server: Server, now: () => InstantMs) {
    this.#server = server;
    this.#now = now;
    this.#task = new BackgroundTask(now);
    this.#task.scheduleIn(measureEveryMs);
    this.#laggedAt = now();
    this.#isRetaining = server.files.walKeepSizeMb > 0;
  }

  /** Called with each inspection, and measures in the background. `primary` is null on a standby. */
  refresh(primary: Pick<MemberInspection, "inserted" | "replicas"> | null): void {
    const demandBeforeMb = this.#demand.megabytes;
    const shouldRetain = primary !== null && this.#needsWal(primary);
    if (primary === null) this.#caughtUpLsn = null;
    const needsMore = shouldRetain && demandBeforeMb < this.#demand.megabytes;
    if (shouldRetain !== this.#isRetaining || needsMore) {
      this.#isInEffect = false;
      this.wantedKeepSizeMb = null;
      this.#task.scheduleIn(0);
    }
    this.#isRetaining = shouldRetain;
    if (!shouldRetain && this.#server.files.walKeepSizeMb > 0) this.wantedKeepSizeMb = 0;
    this.#task.run(shouldRetain && !this.#isInEffect ? 1000 : measureEveryMs, () => this.#measure());
  }

  #needsWal({ inserted, replicas }: Pick<MemberInspection, "inserted" | "replicas">): boolean {
    const { store, member: self } = this.#server.context.conf;
    const responsive = replicas.filter(({ isMute }) => !isMute);
    const isAbsent = store.members.some(
      ({ name }) => name !== self.name && responsive.every(({ member }) => member !== name),
    );
    // A flush position of 0 means that it is older than every position that recent inspections recorded.
    const slowestLsn = Math.min(inserted, ...responsive.map(({ flushed }) => flushed));
    const lagBytes = isAbsent ? Number.POSITIVE_INFINITY : inserted - slowestLsn;
    this.#demand.observe(lagBytes, this.#now());
    if (behindMinBytes < lagBytes) this.#laggedAt = this.#now();
    else this.#caughtUpLsn = slowestLsn;
    this.#caughtUpLsn ??= inserted;
    return this.#isRetaining
      ? this.#now() < this.#laggedAt + releaseAfterMs
      : this.#caughtUpLsn + behindMinBytes < inserted;
  }

  async #measure(): Promise<void> {
    const { dataDir, context, files } = this.#server;
    const { usedMb, budgetMb } = await measureWal(dataDir);
    // Far below every limit, there is no reason to query or reload the server.
    if (this.#server.isStopping || (!this.#isRetaining && usedMb < slotLimitMb(0) / 2)) return;
    const { wal_keep_size: minimum = "256MB", max_slot_wal_keep_size: configured } = userSettingsOf(
      context.conf,
    );
    const [row] = await this.#server.query<SettingsRow>(
      `select setting::int as limit_mb, (pg_size_bytes($1) >> 20)::int as minimum_mb, sourcefile like '%/${autoConfFile}' as is_altered,
         (pg_size_bytes(current_setting('max_wal_size')) >> 20)::int as max_wal_mb
       from pg_settings where name = 'max_slot_wal_keep_size'`,
      [/\d$/.test(minimum) ? `${minimum}MB` : minimum],
    );
    if (!row) return;
    const isDefault = configured === undefined && !row.is_altered;
    this.isLimitOutdated = isDefault && differsSignificantly(row.limit_mb, slotLimitMb(budgetMb));
    const limitMb = isDefault || row.limit_mb < 0 ? budgetMb : Math.min(budgetMb, row.limit_mb);
    if (!this.#isRetaining) return;
    // After a failover, `pg_rewind` reads this member's WAL back to an earlier checkpoint, which `max_wal_size` covers.
    const neededMb = Math.max(row.max_wal_mb, this.#demand.megabytes);
    const keepSizeMb = Math.max(row.minimum_mb, Math.min(limitMb, neededMb));
    this.#isInEffect = !differsSignificantly(files.walKeepSizeMb, keepSizeMb);
    this.wantedKeepSizeMb = this.#isInEffect ? null : keepSizeMb;
  }
}

/** Each change makes every process of the server reload its settings, so small ones are skipped. */
function differsSignificantly(currentMb: number, wantedMb: number): boolean {
  return wantedMb / 5 < Math.abs(currentMb - wantedMb);
}
