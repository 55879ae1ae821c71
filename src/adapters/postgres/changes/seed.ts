/** Fills a member's data directory with a base backup of its upstream. */
import type { Upstream } from "../../../ports/database.ts";
import { takeBaseBackup } from "../replication/base-backup.ts";
import { tellProgress } from "../replication/progress.ts";
import type { ReplicationTarget } from "../replication/replication.ts";
import type { OsUser } from "../server/os-user.ts";
import { dropSharedMemory } from "../server/process/shared-memory.ts";
import type { Server } from "../server/server.ts";
import {
  closeWork,
  dropUnfinished,
  exchange,
  isMountPoint,
  makeNew,
  openWork,
} from "../server/storage/data-directory.ts";
import { type MemberFile, newIncarnation } from "../server/storage/member-file.ts";
import {
  clearTablespaces,
  foreignTablespaces,
  tablespacesOf,
  targetsIn,
  whyNoBaseBackup,
} from "../server/storage/tablespaces.ts";

/** The destination of a base backup. */
export interface CopyTarget {
  readonly folder: string;
  readonly tablespaces: string;
  readonly account: OsUser;
  readonly onProgress: (doneBytes: number, totalBytes: number) => void;
}

/** A base backup from an archive. It lacks the changes made since it was taken. */
export interface ArchivedCopy {
  readonly title: string;
  /** Resolves when everything is synced to disk. */
  copy(target: CopyTarget, signal: AbortSignal): Promise<void>;
}

export async function seedMember(
  server: Server,
  file: MemberFile,
  request: {
    readonly upstream: Upstream;
    /** Credentials for an upstream that is not a member. */
    readonly login?: Pick<ReplicationTarget, "user" | "password" | "ssl">;
    /** System identifier of the upstream's data. */
    readonly systemId: string;
    readonly maxBytesPerSecond: number;
    readonly onProgress: (text: string) => void;
    /** If omitted, the base backup is taken from the upstream. */
    readonly archived?: ArchivedCopy;
    /** The copy gets its WAL when it starts, and stays unfinished until then. */
    readonly withoutWal?: boolean;
  },
  signal: AbortSignal,
): Promise<void> {
  const { conf, account } = server.place;
  const { dataDir } = server;
  const work = await openWork(file, dataDir, account);
  // An incomplete copy is removed first, to free space for the new one.
  if (file.memory.unfinished !== "") {
    await server.end(signal);
    await dropSharedMemory(dataDir);
    await dropUnfinished(file, dataDir, work, request.systemId);
  }
  await makeNew(work, account);
  const incarnation = newIncarnation();
  const former = await foreignTablespaces(dataDir, server.place.stateDir);
  const { archived, upstream } = request;
  const source = archived?.title ?? upstream.member;
  const into = {
    folder: work.made,
    tablespaces: tablespacesOf(server.place.stateDir, incarnation),
    account,
    onProgress: tellProgress(5, (text) => request.onProgress(`seeded ${text} from ${source}`)),
  };
  const from = {
    address: upstream.address,
    password: server.files.replicatorPassword,
    database: conf.database,
    timeoutMs: 3000,
    ...(request.login ?? { tls: server.files.replicationTls }),
  };
  const { maxBytesPerSecond, withoutWal = false } = request;
  const copied = archived
    ? archived.copy(into, signal)
    : takeBaseBackup({ ...into, from, maxBytesPerSecond, withManifest: false, withWal: !withoutWal }, signal);
  await copied.catch(async (error: unknown) => {
    await closeWork(dataDir);
    throw error;
  });
  await file.mark(work.made, incarnation);
  // Up to this point, the old data still counts as a standby and may serve reads.
  await server.end(signal);
  await dropSharedMemory(dataDir);
  await file.update({ unfinished: "seed", sealedBasis: 0, sealedPosition: 0 });
  await exchange(dataDir, work, signal);
  const isMounted = await isMountPoint(dataDir);
  await file.update({
    incarnation,
    role: "standby",
    epoch: 0,
    unfinished: withoutWal ? "seed" : "",
    isMounted,
  });
  await closeWork(dataDir);
  await clearTablespaces(dataDir, server.place.stateDir, incarnation);
  const problem = whyNoBaseBackup(await targetsIn(dataDir));
  if (problem !== "") server.note(`${conf.member.name}: ${problem}`);
  if (0 < former.length)
    server.note(
      `${conf.member.name} has a new copy with its tablespaces beside it; you can remove the old tablespaces in ${former.join(" and ")}`,
    );
}
