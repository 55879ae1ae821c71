/** Restores that replace the data of the data store itself: in place, or after the loss of every member. */

import { join } from "node:path";
import {
  bootstrapFromRestored,
  prepareDirectory,
  type RestorePlan,
  requireEmpty,
} from "../../adapters/adapters.ts";
import { describeVersionChange, refuseVersionChange } from "../../core/archive/version-change.ts";
import { HoldfastError } from "../../core/model/error-code.ts";
import { hostOf } from "../../core/model/hosts.ts";
import type { StatusView } from "../../core/model/status.ts";
import type { WallMs } from "../../core/model/time.ts";
import type { ArchiveDestination, DataStore } from "../../core/model/topology.ts";
import { type ConnectOptions, connect } from "../connect.ts";
import { exit, fail, reportError } from "../exit.ts";
import { statusOf } from "../fetch-status.ts";
import { localRegions } from "../local-regions.ts";
import { cancel } from "../operations.ts";
import { replacesData } from "../queue.ts";
import { submitAndFollow } from "../request.ts";
import { withDirectoryLock } from "./directory-lock.ts";
import {
  chooseDestination,
  executeRestore,
  isMounted,
  localRegion,
  printPlan,
  printProgress,
} from "./from-archive.ts";
import type { Options, RestoreJob } from "./options.ts";

/** Prints the plan. Rejects if the archive does not cover the target time. */
export async function planInPlace(job: RestoreJob): Promise<void> {
  const status = await statusOf(job.topology, join(job.options.secretsDir, "token"));
  const store = withReachableDestinations(job, status);
  const chosen = await chooseDestination({ ...job, store });
  printPlan(store, chosen, "the host of the primary");
  checkVersion(job, chosen.plan, status);
  printProgress(
    `${store.name} keeps serving during the restore. Then writes pause for some seconds, and all regions continue from the target time; commits are not replicated until a standby streams. Writes made after the target time are saved beside the data of the primary, until "holdfast restore ${store.name} --back --reason REASON" restores them or you remove them`,
  );
}

/** Announces a change of the major version, and stops the command unless that is accepted and possible. */
function checkVersion({ store, options }: RestoreJob, plan: RestorePlan, status: StatusView | null): void {
  const to = plan.backup.major;
  const from = status?.requirements?.[store.name]?.major ?? plan.latestMajor ?? to;
  const change = {
    store,
    from,
    to,
    isAccepted: options.accept?.includes("version-change") ?? false,
    hosts: status?.hostChecks ?? [],
  };
  const refusal = refuseVersionChange(change);
  if (refusal && !options.plan) fail(`${refusal.because}. Nothing was changed.`, exit.refused);
  if (from !== to) printProgress(refusal?.because ?? describeVersionChange(change));
}

/**
 * Keeps only the archive destinations that the primary's host can reach. Only that host can tell whether
 * another region's directory is mounted.
 */
function withReachableDestinations({ store, options }: RestoreJob, status: StatusView | null): DataStore {
  const primary = status?.dataStores.find(({ name }) => name === store.name)?.primary;
  const primaryHost = primary ? hostOf(primary) : undefined;
  const here = localRegion(options);
  if (!store.archive || primaryHost === undefined || here === null) return store;
  const wanted = store.archive.places.filter(({ name }) => (options.from ?? name) === name);
  const unreachableReason = ({ name, to }: ArchiveDestination) =>
    to.kind !== "folder" ||
    hostOf(to) === primaryHost ||
    (here === primaryHost && isMounted({ name, to }, store, here))
      ? ""
      : `the archive destination ${name} is the directory ${to.path} on the host of ${hostOf(to)}, and the primary, which restores in place, is in ${primaryHost}: run "holdfast switchover ${store.name} --to ${hostOf(to)}" first, and then this command there; or mount the directory in ${primaryHost}, and run it there`;
  const places = wanted.filter((one) => unreachableReason(one) === "");
  if (places.length > 0) return { ...store, archive: { ...store.archive, places } };
  throw new HoldfastError("HOLDFAST_RESTORE_IMPOSSIBLE", wanted.map(unreachableReason).join("; "));
}

/** Submits the restore. The agents complete it even if this command exits. */
export async function requestInPlace(
  { name }: DataStore,
  to: WallMs | null,
  options: Options,
): Promise<void> {
  const { reason = "" } = options;
  if (reason === "")
    return reportError(
      "a restore in place needs --reason <text>, which is recorded with the request",
      exit.usage,
    );
  if (to === null)
    printProgress(
      `--back sets aside the current data of ${name}, including the writes since the last restore`,
    );
  const restore = {
    to,
    from: options.from ?? null,
    ...(options.branch !== undefined && { branch: options.branch }),
    ...(options.accept?.includes("version-change") && { acceptsVersionChange: true }),
    ...(options.accept?.includes("suspect-backup") && { acceptsSuspectBackup: true }),
  };
  // A repeated "--to '10m ago'" names another time, and would restore a second time.
  const neverWaitsFor = to === null ? replacesData : (["restore"] as const);
  await submitAndFollow(
    { kind: "restore", dataStore: name, toRegion: null, restore },
    { ...connectOptionsOf(options), neverWaitsFor, reason, wait: true, ifEpoch: options.ifEpoch ?? 0 },
  );
}

function connectOptionsOf({ topology, tokenFile, queues = false }: Options): ConnectOptions {
  return { topology, queues, ...(tokenFile !== undefined && { tokenFile }) };
}

export async function cancelInPlace({ name }: DataStore, options: Options): Promise<void> {
  const connection = connect(connectOptionsOf(options));
  const { operations = [] } = await connection.ask((client) => client.status());
  const restore = operations.find(({ kind, dataStores }) => kind === "restore" && dataStores.includes(name));
  if (!restore) fail(`the agent reports no restore in place of ${name}`, exit.refused);
  await cancel(connection, restore, options.reason ?? "");
}

export async function restoreAsFirstPrimary(job: RestoreJob): Promise<void> {
  const { topology, store, options, signal } = job;
  const here = await localRegions(topology, options.secretsDir);
  const member = store.members.find((one) => here?.has(hostOf(one)) ?? true);
  if (!member)
    throw new HoldfastError(
      "HOLDFAST_RESTORE_IMPOSSIBLE",
      `this host has no member of ${store.name}: run the command on the host of ${store.members.map(({ name }) => name).join(" or ")}`,
    );
  await requireEmpty(member);
  const chosen = await chooseDestination(job);
  const until = printPlan(store, chosen, member.dataDir);
  checkVersion(job, chosen.plan, null);
  printProgress(
    `${store.name} starts from the restored data on ${member.name}, and the other members clone it. Writes made after the target time will be missing`,
  );
  if (options.plan) return;
  const directory = await prepareDirectory(member, options.pgUser);
  await withDirectoryLock(directory, `restoring ${store.name} to ${until}`, async () => {
    const restored = await executeRestore(chosen, directory, options, signal);
    await bootstrapFromRestored({ ...restored, folder: directory, member, runAs: options.pgUser }, signal);
  });
  process.stdout.write(
    `${member.name} has ${store.name} as it was at ${until}. Start the agents of all regions, or let the other hosts join: ${member.name} becomes the first primary then, and the other members clone it\n`,
  );
}
