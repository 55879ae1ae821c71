/**
 * Opens one PostgreSQL member on this host: finds its programs, validates its settings and loads its state.
 */

import { createHash } from "node:crypto";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { defaultDatabase, defaultRole } from "../../core/model/database/postgres.ts";
import type { Member } from "../../core/model/topology.ts";
import { peerNetworks } from "../../host/network/nat.ts";
import type { Database } from "../../ports/database.ts";
import { DatabaseError } from "./database-error.ts";
import { finishSwitch } from "./major-upgrade/directories.ts";
import type { OpenRequest } from "./open-request.ts";
import { PostgresMember } from "./postgres.ts";
import { findInaccessibleParent, findOsUser } from "./server/os-user.ts";
import { findBinaries, majorOf } from "./server/process/binaries.ts";
import { Server } from "./server/server.ts";
import { writeMemberTls } from "./server/settings/member-tls.ts";
import { isTlsUserManaged } from "./server/settings/settings.ts";
import { defaultsForMemory } from "./server/settings/sized-settings.ts";
import { findRefused, mergeUserSettings, validateSettings } from "./server/settings/user-settings.ts";
import { removeStaging } from "./server/storage/data-directory.ts";
import { isIoError } from "./server/storage/disk-health.ts";
import { removeTemporaryFiles } from "./server/storage/managed-files.ts";
import { MemberFile } from "./server/storage/member-file.ts";

/** Whether `openMember` rejected because of the member's disk, which may answer later. */
export function isDiskFailure(error: unknown): boolean {
  return error instanceof DatabaseError && error.code === "HOLDFAST_PG_DISK";
}

/**
 * Finds a member's programs and checks its settings with them. It changes nothing, but starts processes,
 * which takes seconds on a busy host.
 */
export async function inspectPrograms(
  request: Pick<OpenRequest, "member" | "store" | "binDir" | "runAs" | "settings">,
) {
  const { member, store } = request;
  const account = findOsUser(request.runAs);
  const barrier = findInaccessibleParent(member.dataDir, account);
  if (barrier !== null)
    throw new DatabaseError(
      "HOLDFAST_PG_FOLDER",
      `user ${account.name} cannot reach ${member.dataDir}: it may not enter ${barrier}; run "chmod o+x ${barrier}" or choose another data directory`,
    );
  const findPrograms = (major: number | undefined) =>
    findBinaries({ binDir: request.binDir, account, major });
  // A running server needs no programs. If those of its version are missing, the next start reports it.
  const binaries = await findPrograms(majorOf(member.dataDir)).catch(() => findPrograms(undefined));
  const settings = mergeUserSettings(store, request.settings ?? {});
  const found = await findRefused({ member, store, settings }, { binaries, account });
  return { account, binaries, findPrograms, settings, found };
}

export type Programs = Awaited<ReturnType<typeof inspectPrograms>>;

/** Opens a member. A server that already runs keeps running. Rejects with `DatabaseError`. */
export async function openMember(request: OpenRequest, programs?: Programs): Promise<Database> {
  const { member, store, topology } = request;
  const { account, binaries, findPrograms, settings, found } = programs ?? (await inspectPrograms(request));
  const file = await MemberFile.open({
    dataDir: member.dataDir,
    topology,
    store: store.name,
    member: member.name,
    account,
  }).catch((cause: unknown) => {
    if (!isIoError(cause)) throw cause;
    throw new DatabaseError(
      "HOLDFAST_PG_DISK",
      `the disk of ${member.name} does not answer (${cause instanceof Error ? cause.message : String(cause)}): check it (dmesg, smartctl), and repair or replace it`,
      { retryable: true, cause },
    );
  });
  await finishSwitch(member.dataDir, file);
  // The member's inspection reports a disk that fails.
  await removeTemporaryFiles(member.dataDir).catch(() => undefined);
  const { overrides, refused: rejectedSettings } = await validateSettings(
    { ...request, settings, found },
    { binaries, account },
  );
  const conf = {
    member,
    store,
    socketDir: socketDirectory(file.stateDir, member),
    database: request.database ?? defaultDatabase,
    appRole: request.appRole ?? defaultRole,
    replicationFrom: request.replicationFrom ?? peerNetworks(),
    overrides,
    ...(request.memoryBytes !== undefined && { hostDefaults: defaultsForMemory(request.memoryBytes) }),
  };
  const { stateDir } = file;
  const tls = await writeMemberTls(request.trust, {
    stateDir,
    account,
    isUserManaged: isTlsUserManaged(conf),
  });
  // An agent that died while removing replaced data leaves some behind, which may fill the disk.
  if (file.state.unfinished === "" && (await file.hasData()))
    void removeStaging(member.dataDir).catch(() => undefined);
  const server = new Server({
    binaries,
    findPrograms,
    account,
    conf: { ...conf, tls },
    secrets: request.secrets,
    stateDir,
    trust: request.trust,
    log: request.note,
    rejectedSettings,
  });
  return new PostgresMember(server, file, request);
}

/** The path of a socket may have 107 bytes at most, and a data directory may have a long path. */
export function socketDirectory(stateDir: string, member: Member): string {
  const plain = join(stateDir, "socket");
  if (plain.length + "/.s.PGSQL.65535.lock".length <= 100) return plain;
  const digest = createHash("sha256").update(member.dataDir).digest("hex").slice(0, 16);
  return join(tmpdir(), `holdfast-${digest}`);
}
