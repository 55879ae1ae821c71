/** Shared by all restores: chooses the archive destination, and prints the plan and its progress. */

import { existsSync } from "node:fs";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import {
  findExtensions,
  longJobOutagePolicy,
  neededBytes,
  openDestination,
  planRestore,
  type RestorePlan,
  restoreFromArchive,
  systemClock,
} from "../../adapters/adapters.ts";
import { defaultRates, describeEstimate, describeProgress, restoreMs } from "../../core/archive/estimate.ts";
import { bytesToRestore } from "../../core/archive/incremental.ts";
import { type ArchivedBackup, locationOf, type RestoreRates } from "../../core/model/archive.ts";
import { HoldfastError } from "../../core/model/error-code.ts";
import { hostOf } from "../../core/model/hosts.ts";
import type { HostName } from "../../core/model/id.ts";
import { describeSize } from "../../core/model/primitives/describe.ts";
import {
  type ArchiveDestination,
  type DataStore,
  hasSameLocalPath,
  type Topology,
} from "../../core/model/topology.ts";
import { statusOf } from "../fetch-status.ts";
import { regionOf } from "../setup/host.ts";
import { fileFor } from "../topology/topology-file.ts";
import type { ArchiveOptions, Options, RestoreJob } from "./options.ts";

interface Chosen {
  readonly store: DataStore;
  readonly place: ReturnType<typeof openDestination>;
  readonly plan: RestorePlan;
  /** The rates of the last restore test, if an agent reports them. */
  readonly rates: RestoreRates;
  /** No member runs on this host. */
  readonly isAlone: boolean;
}

/** Chooses the named destination, or the first that covers the recovery target. */
export async function chooseDestination(job: RestoreJob) {
  const { store, options, signal } = job;
  const { places = [] } = store.archive ?? {};
  const wanted = places.filter(({ name }) => name === (options.from ?? name));
  const isAlone = !job.topology.dataStores.some(({ members }) =>
    members.some(({ dataDir }) => existsSync(join(dataDir, "postmaster.pid"))),
  );
  const failures: string[] = [];
  for (const one of wanted) {
    try {
      return { ...(await provenPlan(job, one)), store, isAlone };
    } catch (error) {
      signal.throwIfAborted();
      failures.push(error instanceof Error ? error.message : String(error));
    }
  }
  throw new HoldfastError("HOLDFAST_RESTORE_IMPOSSIBLE", failures.join("; "));
}

/** Another region's directory may be mounted on this host too, or have been copied to it. */
export const isMounted = (place: ArchiveDestination, store: DataStore, here: HostName) =>
  place.to.kind === "folder" &&
  !hasSameLocalPath(here, place, store) &&
  existsSync(join(place.to.path, store.name));

/** Returns null if this host belongs to no region. */
export const localRegion = ({ topology }: ArchiveOptions) => regionOf(dirname(fileFor(topology)));

/** Returns null if this host can reach the destination. */
export function unreachableReason(
  one: ArchiveDestination,
  store: DataStore,
  options: ArchiveOptions,
): string | null {
  const { name, to } = one;
  const here = localRegion(options);
  return to.kind === "folder" && here !== null && here !== hostOf(to) && !isMounted(one, store, here)
    ? `the archive destination ${name} is the directory ${to.path} on the host of ${hostOf(to)}, and this is ${here}: run the command there`
    : null;
}

export function openLocally(one: ArchiveDestination, store: DataStore, options: ArchiveOptions) {
  const because = unreachableReason(one, store, options);
  if (because !== null) throw new HoldfastError("HOLDFAST_RESTORE_IMPOSSIBLE", because);
  const outage = { ...longJobOutagePolicy, onWait: (reason: string) => printProgress(`retrying: ${reason}`) };
  return openDestination(one, store.name, store.archive?.keyFile, {
    outage,
    includeDeleted: options.includeDeleted,
    // One of libuv's threads stays free for the clean-up, if a mount hangs.
    directoryCallsMax: 3,
  });
}

/** Resolves with undefined if no agent responds. */
export async function archiveStatusOf(
  topology: Topology,
  store: DataStore,
  { name }: ArchiveDestination,
  secretsDir: string,
) {
  const status = await statusOf(topology, join(secretsDir, "token"));
  return status?.archives?.find((one) => one.dataStore === store.name && one.place === name);
}

/** The newest writes are archived within this time. */
const archivedWithinMs = 30_000;

/** An archive that ends before the recovery target must not be mistaken for that of an idle database. */
async function provenPlan({ topology, store, to, options, signal }: RestoreJob, from: ArchiveDestination) {
  const place = openLocally(from, store, options);
  const giveUpAt = performance.now() + archivedWithinMs;
  for (let isReported = false; ; isReported = true) {
    const archiveStatus = await archiveStatusOf(topology, store, from, options.secretsDir);
    const completeAt = archiveStatus?.completeAt ?? null;
    const plan = await planRestore(place, to, signal, {
      served: archiveStatus?.branch,
      // The topology of this command may give the same name to a copy of the archive.
      written: archiveStatus?.written?.location === locationOf(from) ? archiveStatus.written : undefined,
      branch: options.branch,
      acceptsSuspect: options.accept?.includes("suspect-backup"),
      prefersLatest: !options.inPlace && !options.asFirst,
    });
    if (plan.isProven || plan.isAbandoned || to === null || (completeAt !== null && to <= completeAt))
      return { place, plan, rates: archiveStatus?.rates ?? defaultRates };
    if (giveUpAt < performance.now())
      throw new HoldfastError(
        "HOLDFAST_RESTORE_IMPOSSIBLE",
        `${place.title} ends before ${new Date(to).toISOString()}: its last commit is from ${plan.stop.lastCommitAt ?? "before its base backup"}, and ${completeAt === null ? "no agent confirms that nothing was written since" : `it is complete up to ${new Date(completeAt).toISOString()}`}. "--to latest" restores all that it has`,
      );
    if (!isReported) printProgress(`waiting until ${place.title} has all WAL up to the target time`);
    await sleep(1000, undefined, { signal });
  }
}

/** Resolves with the recovery target as display text. */
export function printPlan(store: DataStore, { place, plan, rates }: Chosen, into: string): string {
  const { backup, segments, segmentBytes, to, stop } = plan;
  const walBytes = segments.length * segmentBytes;
  const estimateMs = restoreMs({ bytes: bytesToRestore(backup), walBytes }, rates);
  const sized = ({ name, bytes }: Pick<ArchivedBackup, "name" | "bytes">) =>
    `${name} (${describeSize(bytes)})`;
  const backups = backup.base
    ? `the full backup ${sized(backup.base)}, the incremental backup ${sized(backup)}`
    : `the base backup ${sized(backup)}`;
  const until = to === null ? (stop.lastCommitAt ?? "the end of the archive") : new Date(to).toISOString();
  printProgress(
    `${store.name} as it was at ${until}, from ${place.title}: ${backups} and ${describeSize(walBytes)} of WAL, into ${into}; ${describeEstimate(estimateMs)}`,
  );
  printProgress(`the restore needs up to ${describeSize(neededBytes(plan))} of free disk space there`);
  printBackupWarnings(plan);
  if (backup.major !== (plan.latestMajor ?? backup.major))
    printProgress(`${store.name} ran PostgreSQL ${backup.major} at the target time`);
  if (plan.isAbandoned) {
    const end = `; the archive has that timeline up to ${stop.lastCommitAt ?? "its base backup"}, and may lack its last seconds`;
    printProgress(
      `the target time is on a timeline that ${store.name} has since abandoned${plan.isProven ? "" : end}`,
    );
  }
  if (plan.alternatives.length > 0)
    printProgress(
      `this copy follows the branch that ${store.name} serves. To restore another one that may have been active at the target time, add:\n  ${plan.alternatives.join("\n  ")}`,
    );
  return until;
}

function printBackupWarnings({ backup, skipped, flaw }: RestorePlan): void {
  if (skipped)
    printProgress(`warning: the restore starts from the older backup ${backup.name}, because ${skipped}`);
  if (flaw) printProgress(`warning: no better backup reaches the target time, although ${flaw}`);
}

export async function executeRestore(
  chosen: Chosen,
  directory: string,
  { pgBin, pgUser }: Options,
  signal: AbortSignal,
) {
  const request = { ...chosen, folder: directory, binDir: pgBin, runAs: pgUser, clock: systemClock };
  const restored = await restoreFromArchive(
    {
      ...request,
      onProgress: (progress) => printProgress(describeProgress(progress)),
      onFallback: printBackupWarnings,
    },
    signal,
  );
  // The restore is complete, so a failure of this check must not discard it.
  const extensions = await findExtensions((database = "postgres", sql) =>
    restored.server.ask<"name">(database, sql, 10_000, signal),
  ).catch(() => null);
  for (const name of extensions?.unavailable ?? [])
    printProgress(
      `warning: the data uses the extension ${name}, which this host lacks: install its package for PostgreSQL ${chosen.plan.backup.major}`,
    );
  return restored;
}

export function printProgress(text: string): void {
  process.stderr.write(`${text}\n`);
}
