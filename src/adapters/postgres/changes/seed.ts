/** Fills a member's data directory with a base backup of its upstream. */
import type { Upstream } from "../../../ports/database.ts";
import { type BackupSize, takeBaseBackup } from "../replication/base-backup.ts";
import { progressReporter } from "../replication/progress.ts";
import type { ReplicationTarget } from "../replication/replication.ts";
import type { OsUser } from "../server/os-user.ts";
import { dropSharedMemory } from "../server/process/shared-memory.ts";
import type { Server } from "../server/server.ts";
import {
  createStagedDirectory,
  dropUnfinished,
  isMountPoint,
  prepareStaging,
  removeStaging,
  swapInStaged,
} from "../server/storage/data-directory.ts";
import { type MemberFile, newIncarnation } from "../server/storage/member-file.ts";
import {
  clearTablespaces,
  foreignTablespaces,
  tablespacePathProblem,
  tablespacesOf,
  tablespaceTargets,
} from "../server/storage/tablespaces.ts";
import { cloneWithinSpace } from "./seed-space.ts";

/** The destination of a base backup. */
export interface BaseBackupTarget {
  readonly folder: string;
  readonly tablespaces: string;
  readonly account: OsUser;
  readonly onProgress: (doneBytes: number, totalBytes: number) => void;
}

/** A base backup from an archive. It lacks the changes made since it was taken. */
export interface ArchivedBaseBackup {
  readonly title: string;
  readonly size: BackupSize;
  /** Resolves when everything is synced to disk. */
  copy(target: BaseBackupTarget, signal: AbortSignal): Promise<void>;
}

interface SeedRequest {
  readonly upstream: Upstream;
  /** Credentials for an upstream that is not a member. */
  readonly login?: Pick<ReplicationTarget, "user" | "password" | "ssl">;
  /** System identifier of the upstream's data. */
  readonly systemId: string;
  readonly maxBytesPerSecond: number;
  readonly onProgress: (text: string) => void;
  /** If omitted, the base backup is taken from the upstream. */
  readonly archived?: ArchivedBaseBackup;
  /** Omits WAL from the base backup. The member fetches it when it starts, and is marked unfinished until then. */
  readonly withoutWal?: boolean;
}

export function seedMember(
  server: Server,
  file: MemberFile,
  request: SeedRequest,
  signal: AbortSignal,
): Promise<void> {
  return cloneWithinSpace(
    server,
    (measureSpace) => clone(server, file, request, measureSpace, signal),
    async () => {
      request.onProgress("removing the old data before the clone, as an operator has allowed");
      await server.kill(signal);
      await file.update({ unfinished: "seed", sealedBasis: 0, sealedPosition: 0 });
    },
  );
}

async function clone(
  server: Server,
  file: MemberFile,
  request: SeedRequest,
  measureSpace: () => Promise<(size: BackupSize) => void>,
  signal: AbortSignal,
): Promise<void> {
  const { conf, account } = server.context;
  const { dataDir } = server;
  const staging = await prepareStaging(file, dataDir, account);
  // An incomplete base backup is removed first, to free space for the new one.
  if (file.state.unfinished !== "") {
    await server.kill(signal);
    await dropSharedMemory(dataDir);
    await dropUnfinished(file, dataDir, staging, request.systemId);
  }
  const requireSpace = await measureSpace();
  if (request.archived) requireSpace(request.archived.size);
  await createStagedDirectory(staging, account);
  const incarnation = newIncarnation();
  const oldTablespaces = await foreignTablespaces(dataDir, server.context.stateDir);
  const { archived, upstream } = request;
  const source = archived?.title ?? upstream.member;
  const target = {
    folder: staging.staged,
    tablespaces: tablespacesOf(server.context.stateDir, incarnation),
    account,
    onProgress: progressReporter(5, (text) => request.onProgress(`seeded ${text} from ${source}`)),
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
    ? archived.copy(target, signal)
    : takeBaseBackup(
        {
          ...target,
          from,
          maxBytesPerSecond,
          withManifest: false,
          withWal: !withoutWal,
          onBegin: (_lsn, size) => requireSpace(size),
        },
        signal,
      );
  await copied.catch(async (error: unknown) => {
    await removeStaging(dataDir);
    throw error;
  });
  await file.writeMarker(staging.staged, incarnation);
  // Up to this point, the old data still counts as a standby and may serve reads.
  await server.kill(signal);
  await dropSharedMemory(dataDir);
  await file.update({ unfinished: "seed", sealedBasis: 0, sealedPosition: 0 });
  await swapInStaged(dataDir, staging, signal);
  const isMounted = await isMountPoint(dataDir);
  await file.update({
    incarnation,
    role: "standby",
    epoch: 0,
    unfinished: withoutWal ? "seed" : "",
    isMounted,
  });
  await removeStaging(dataDir);
  await clearTablespaces(dataDir, server.context.stateDir, incarnation);
  const problem = tablespacePathProblem(await tablespaceTargets(dataDir));
  if (problem !== null) server.log(`${conf.member.name}: ${problem}`);
  if (0 < oldTablespaces.length)
    server.log(
      `${conf.member.name} was cloned again, and its tablespaces are now beside its data directory; you can remove the old tablespaces in ${oldTablespaces.join(" and ")}`,
    );
}
