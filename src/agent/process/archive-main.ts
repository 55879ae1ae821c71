/**
 * The process for one archive task. It reads its order from stdin, prints its outcome, and exits with the
 * agent that started it.
 */

import { once } from "node:events";
import { setPriority } from "node:os";
import { createInterface } from "node:readline";
import {
  checkArchive,
  dropRestored,
  longJobOutagePolicy,
  openDestination,
  planRestore,
  readOwnPasswords,
  readReplicatorPassword,
  renewBackups,
  stageRestore,
  systemClock,
  takeArchivedBase,
  testArchiveRestore,
} from "../../adapters/adapters.ts";
import { defaultRates, describeProgress, ratesOf } from "../../core/archive/estimate.ts";
import type { ArchivedBackup } from "../../core/model/archive.ts";
import type { Lsn } from "../../core/model/database/lsn.ts";
import { HoldfastError, messageOf } from "../../core/model/error-code.ts";
import { hostOf } from "../../core/model/hosts.ts";
import type { HostName } from "../../core/model/id.ts";
import type { WallMs } from "../../core/model/time.ts";
import type { DataStore, Member } from "../../core/model/topology.ts";
import { version } from "../../core/model/version.ts";
import { connectLocally } from "../../host/network/nat.ts";
import { setProcessName } from "../../host/process-name.ts";
import type {
  ArchiveOutcome,
  BackUpOrder,
  RestoreOrder,
  RestoreTestOrder,
} from "../../ports/archive-tasks.ts";
import type { TaskInput, TaskOutput } from "./archive-task.ts";
import { backupTls } from "./backup-tls.ts";

/** A lower priority than all processes that serve clients. */
const lowPriority = 5;

const ending = new AbortController();

async function backUp(order: BackUpOrder, secretsDir: string): Promise<ArchiveOutcome> {
  const { signal } = ending;
  const { topology, region, store, branch, epoch } = order;
  const place = openDestination(order.place, store.name, order.keyFile, { outage: longJobOutagePolicy });
  const damaged: string[] = [];
  const take = async (wall: () => WallMs, walFrom: Lsn, earlier?: readonly ArchivedBackup[]) =>
    takeArchivedBase(
      {
        place,
        store,
        region,
        walFrom,
        earlier,
        fullAfter: order.fullAfter,
        served: { branch, epoch },
        clock: { ...systemClock, wall },
        by: version,
        onProgress: () => undefined,
        onDamage: (member) => damaged.push(member),
        password: readReplicatorPassword(secretsDir),
        tls: await backupTls(topology, store, region, secretsDir),
      },
      signal,
    );
  return { backups: await renewBackups(place, order, systemClock, take, signal), damaged };
}

async function prove(order: RestoreTestOrder, { pgBin, pgUser }: TaskInput): Promise<ArchiveOutcome> {
  const { store, to, xids, folder, since, branch } = order;
  const place = openDestination(order.place, store.name, order.keyFile, { outage: longJobOutagePolicy });
  if (await place.isWriteOnly?.(ending.signal))
    throw new HoldfastError(
      "HOLDFAST_ARCHIVE_KEY",
      'the bucket credentials are write-only: run "holdfast restore --verify" with credentials that can read',
    );
  if ((await place.keys?.())?.canDecrypt === false)
    throw new HoldfastError(
      "HOLDFAST_ARCHIVE_KEY",
      'keyFile has only public keys: run "holdfast restore --verify" on a host with the secret key',
    );
  const known = { to, copyRate: defaultRates.copy, replayRate: defaultRates.replay, tables: 0, rows: 0 };
  const request = {
    place,
    store,
    to,
    xids,
    folder,
    since,
    branch,
    binDir: pgBin,
    runAs: pgUser,
    clock: systemClock,
  };
  try {
    const { damages, tables, rows, ...took } = await testArchiveRestore(request, ending.signal);
    const [first] = damages;
    const problem = first ? `${first.file && `${first.file}: `}${first.because}` : "";
    const { copy: copyRate, replay: replayRate } = ratesOf(took);
    return { proof: { at: systemClock.wall(), to, tables, rows, problem, copyRate, replayRate } };
  } catch (error) {
    const { code, message } = error as HoldfastError;
    // These codes indicate a problem with the archive, not with this host.
    if (!["HOLDFAST_ARCHIVE_DAMAGED", "HOLDFAST_ARCHIVE_KEY", "HOLDFAST_RESTORE_FAILED"].includes(code))
      throw error;
    return { proof: { ...known, at: systemClock.wall(), problem: message } };
  }
}

async function restore(
  order: RestoreOrder,
  { secretsDir, pgBin, pgUser }: TaskInput,
): Promise<ArchiveOutcome> {
  const { store, region, request, to, served, branch, acceptsSuspect } = order;
  const { signal } = ending;
  const place = openDestination(order.place, store.name, order.keyFile, { outage: longJobOutagePolicy });
  await stageRestore(
    {
      member: memberIn(store, region),
      request,
      binDir: pgBin,
      runAs: pgUser,
      clock: systemClock,
      rates: order.rates,
      restoredAt: order.restoredAt,
      store,
      versionChange: { ...order.versionChange, store },
      passwords: readOwnPasswords(secretsDir),
      from:
        to === null
          ? null
          : { place, plan: await planRestore(place, to, signal, { served, branch, acceptsSuspect }) },
      onFallback: ({ skipped }) =>
        tell({ progress: `starting again from another backup, because ${skipped}` }),
      onProgress: (progress) => tell({ progress: describeProgress(progress) }),
    },
    signal,
  );
  return {};
}

function memberIn({ name, members }: DataStore, host: HostName): Member {
  const member = members.find((one) => hostOf(one) === host);
  if (!member) throw new Error(`${name} has no member in ${host}`);
  return member;
}

const tell = (answer: TaskOutput, then?: () => void) =>
  process.stdout.write(`${JSON.stringify(answer)}\n`, then);

async function main(): Promise<void> {
  setPriority(lowPriority);
  // An order with hundreds of roles arrives in several chunks.
  const lines = createInterface({ input: process.stdin });
  const [line] = (await once(lines, "line")) as [string];
  lines.once("close", () => ending.abort(new Error("the agent has exited")));
  process.once("SIGTERM", () => ending.abort(new Error("the agent is stopping")));
  const input = JSON.parse(line) as TaskInput;
  const { order } = input;
  const answer = await perform(order, input).then(
    (outcome): TaskOutput => ({ outcome }),
    (error: unknown): TaskOutput => ({
      because: messageOf(error),
      isKeyFault: error instanceof HoldfastError && error.code === "HOLDFAST_ARCHIVE_KEY",
    }),
  );
  tell(answer, () => process.exit("outcome" in answer ? 0 : 1));
}

async function perform(order: TaskInput["order"], input: TaskInput): Promise<ArchiveOutcome> {
  switch (order.kind) {
    case "back-up":
      return backUp(order, input.secretsDir);
    case "find-loss": {
      const place = openDestination(order.place, order.store.name);
      return { loss: await checkArchive(place, order.backup, order.upTo, systemClock.wall(), ending.signal) };
    }
    case "prove":
      return prove(order, input);
    case "restore":
      return restore(order, input);
    case "drop-restored":
      await dropRestored(memberIn(order.store, order.region));
      return {};
    default:
      return order satisfies never;
  }
}

setProcessName("backup");
connectLocally();
await main();
