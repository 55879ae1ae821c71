/**
 * Proves that an archive can be restored: to a moment chosen beforehand, in a directory of its own, with a
 * transaction that must be there and one that must not. Then `checkRestored` reads all of it. What that restore did not need is checked
 * from listings, and a sample of it is read. A backup that fails is recorded as damaged (DAMAGE-1).
 */
import { rm, stat } from "node:fs/promises";
import { dirname } from "node:path";
import { bytesToRestore } from "../../../core/archive/incremental.ts";
import type { BackupDamage } from "../../../core/model/database/backup.ts";
import type { SpanMs, WallMs } from "../../../core/model/time.ts";
import type { DataStore } from "../../../core/model/topology.ts";
import type { ClockReadings } from "../../../ports/clock.ts";
import type { Objects } from "../../../ports/objects.ts";
import { checkRestored } from "../backup/check-restored.ts";
import type { ScratchServer } from "../backup/scratch-server.ts";
import { findOsUser } from "../server/os-user.ts";
import { makePrivateDirectory } from "../server/storage/durable-file.ts";
import { recordDamage } from "./damage-records.ts";
import { planRestore, type RestorePlan } from "./plan-restore.ts";
import { neededBytes, restoreFromArchive, UnrecoverableData } from "./restore.ts";
import { withReservedSpace } from "./space-guard.ts";
import { routineSample, verifyArchive } from "./verify.ts";

export interface RestoreTestRequest {
  readonly place: Objects;
  readonly to: WallMs;
  /** Committed before that moment, and begun after it. */
  readonly xids: { readonly before: string; readonly after: string };
  /** The ID of the branch that has these transactions. If omitted, the one that was active at `to`. */
  readonly branch?: string;
  /** See `verifyArchive`. If omitted, every backup is checked. */
  readonly since?: WallMs;
  /** Removed afterwards. Its parent must exist. */
  readonly folder: string;
  /** The data store whose libraries the recovery preloads. */
  readonly store?: DataStore | undefined;
  readonly binDir: string | undefined;
  readonly runAs: string | undefined;
  readonly clock: ClockReadings;
}

export interface RestoreTestResult {
  readonly damages: readonly BackupDamage[];
  readonly bytes: number;
  readonly walBytes: number;
  readonly copyMs: SpanMs;
  readonly recoveryMs: SpanMs;
  readonly tables: number;
  readonly rows: number;
}

/** Rejects if it could not be tried; what is wrong with the archive is in `damages`. */
export async function testArchiveRestore(
  request: RestoreTestRequest,
  signal: AbortSignal,
): Promise<RestoreTestResult> {
  const { place, to, folder, branch } = request;
  const plan = await planRestore(place, to, signal, { served: branch, branch });
  // A missing parent may be a disk that is not mounted.
  await stat(dirname(folder));
  await rm(folder, { recursive: true, force: true });
  await makePrivateDirectory(folder, findOsUser(request.runAs));
  try {
    const work = (guarded: AbortSignal) => restoreAndCheck(request, plan, guarded);
    return await withReservedSpace(folder, neededBytes(plan), work, signal);
  } finally {
    await rm(folder, { recursive: true, force: true });
  }
}

async function restoreAndCheck(
  request: RestoreTestRequest,
  planned: RestorePlan,
  signal: AbortSignal,
): Promise<RestoreTestResult> {
  const { place, folder, branch } = request;
  let plan = planned;
  const onFallback = (next: RestorePlan) => {
    plan = next;
  };
  const condemn = (because: string) =>
    recordDamage(place, [{ damage: { kind: "trial", backup: plan.backup.name }, because }], branch, signal);
  const { server, copyMs, recoveryMs, walBytes } = await restoreFromArchive(
    { ...request, plan, onProgress: () => undefined, onFallback },
    signal,
  ).catch(async (error: unknown) => {
    if (error instanceof UnrecoverableData) await condemn(error.message);
    throw error;
  });
  await using restored = server;
  // Wrong marks show a clock or a plan that is wrong, and not a backup.
  const marks = await checkMarks(restored, request.xids, signal);
  const { tables, rows, damages } = await checkRestored(restored, `${folder}/data`, signal);
  if (damages[0]) await condemn(`${damages[0].file} ${damages[0].because}`.trim());
  const others = await verifyArchive(
    place,
    () => undefined,
    signal,
    request.since,
    routineSample,
    request.branch,
  );
  return {
    copyMs,
    recoveryMs,
    walBytes,
    tables,
    rows,
    bytes: bytesToRestore(plan.backup),
    damages: [
      ...plan.found.map(({ because }) => ({ file: "", because })),
      ...marks,
      ...damages,
      ...others.damages,
    ],
  };
}

async function checkMarks(
  server: ScratchServer,
  { before, after }: RestoreTestRequest["xids"],
  signal: AbortSignal,
): Promise<readonly BackupDamage[]> {
  const isThere = async (xid: string) => {
    try {
      const [row] = await server.ask<"status">(
        "postgres",
        `select pg_xact_status('${xid}'::xid8) as status`,
        10_000,
        signal,
      );
      return row?.status === "committed";
    } catch (error) {
      // 22023: it is in the future.
      if ((error as { readonly code?: unknown }).code === "22023") return false;
      throw error;
    }
  };
  const found: BackupDamage[] = [];
  if (!(await isThere(before)))
    found.push({
      file: "",
      because: `transaction ${before} was committed before the recovery target, but is missing`,
    });
  if (await isThere(after))
    found.push({
      file: "",
      because: `transaction ${after} began after the recovery target, but is in the restored data`,
    });
  return found;
}
