/**
 * Stages restored data next to a member's data, until the member starts on it (`core/machine/restore.ts`).
 *
 * RESTORE-6. The member's previous data is kept in full, on the same disk, until an operator removes it. Each
 *     move is recorded before it starts, and resumes after an interruption.
 */

import { existsSync } from "node:fs";
import { mkdir, readdir, readFile, realpath, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import { refuseVersionChange, type VersionChange } from "../../../core/archive/version-change.ts";
import { HoldfastError } from "../../../core/model/error-code.ts";
import type { Epoch, Incarnation } from "../../../core/model/id.ts";
import type { MemberInspection } from "../../../core/model/inspection.ts";
import type { Member } from "../../../core/model/topology.ts";
import { copyTree, syncPath, syncTree } from "../../../host/files/durable.ts";
import { textNoFollow } from "../../../host/files/no-follow.ts";
import { stateDirectoryOf } from "../adopt/adopt.ts";
import { ScratchServer } from "../backup/scratch-server.ts";
import { undoEditsIn } from "../backup/wal-tablespaces.ts";
import { beforeRestoreMarker, findPreRestoreData } from "../changes/retained-data.ts";
import { DatabaseError } from "../database-error.ts";
import { writeEpochRow } from "../server/epoch-row.ts";
import { readControlFile } from "../server/hot-standby-limits.ts";
import { findOsUser, type OsUser } from "../server/os-user.ts";
import { verifierOf } from "../server/passwords.ts";
import { findBinaries, majorOf } from "../server/process/binaries.ts";
import { treePathsOf } from "../server/process/postmaster.ts";
import { killTree } from "../server/process/process-tree.ts";
import { dropSharedMemory } from "../server/process/shared-memory.ts";
import { quoteText } from "../server/quote.ts";
import type { Server } from "../server/server.ts";
import { blockAllCommitsNames } from "../server/settings/settings.ts";
import { maintenanceDatabase } from "../server/storage/adopted-settings.ts";
import { isMountPoint, moveToRetainedDirectory, saveAllEdits } from "../server/storage/data-directory.ts";
import {
  findLinkedWal,
  retainedDirectoryIn,
  retainedDirectoryName,
} from "../server/storage/directory-checks.ts";
import { makePrivateDirectory, readMarker, writeDurable } from "../server/storage/durable-file.ts";
import { moveAll } from "../server/storage/managed-files.ts";
import { type MemberFile, newIncarnation } from "../server/storage/member-file.ts";
import {
  dropRestoredTablespaces,
  linkRestoredTablespaces,
  tablespacesRoot,
} from "../server/storage/tablespaces.ts";
import { type Restored as Recovered, type RestoreRequest, restoreFromArchive } from "./restore.ts";
import { WalFeed } from "./wal-feed.ts";

/**
 * `begun`: being restored. `ready`: complete, and no server runs on it. `aside`: the member's own data moves away. `in`: the restored data
 * takes its place.
 */
type Phase = "begun" | "ready" | "aside" | "in";

interface Restored {
  readonly schema: 1;
  /** The ID of the operator's request. */
  readonly request: string;
  readonly phase: Phase;
  /** A description for operators. */
  readonly what: string;
  readonly data: string;
  /** Where the member's own data goes. */
  readonly kept: string;
}

const markOf = (stateDir: string) => join(stateDir, "restored.json");

function readRestored(stateDir: string): Restored | null {
  return readMarker(markOf(stateDir), "it records the progress of a restore");
}

/** Returns the staged restore as an inspection reports it. */
export function stagedRestoreOf(stateDir: string): Pick<MemberInspection, "restored"> {
  const mark = readRestored(stateDir);
  if (mark === null) return {};
  const { request, phase, what } = mark;
  return { restored: { request, isReady: phase === "ready", what } };
}

export interface InPlaceRequest extends Omit<RestoreRequest, "folder" | "plan" | "place"> {
  readonly member: Member;
  readonly request: string;
  readonly passwords: { readonly admin: string; readonly replicator: string };
  /** Null selects the data that the last restore set aside. */
  readonly from: Pick<RestoreRequest, "plan" | "place"> | null;
  /** If omitted, data of another major version is refused. */
  readonly versionChange?: Omit<VersionChange, "from" | "to">;
  /** The epoch that began with the last restore. Omitted if the lease does not record it. */
  readonly restoredAt?: Epoch | undefined;
}

/** On the disk of the data, where neither backups nor rewinds copy it. */
const folderOf = ({ dataDir }: Member) => join(dataDir, retainedDirectoryName, "pgsql_tmp.restored");

/** Creates the staging directory's parents for PostgreSQL's user. */
export async function prepareDirectory(member: Member, runAs: string | undefined): Promise<string> {
  const account = findOsUser(runAs);
  await mkdir(dirname(member.dataDir), { recursive: true, mode: 0o755 });
  for (const path of [member.dataDir, join(member.dataDir, retainedDirectoryName)])
    await makePrivateDirectory(path, account);
  // An attempt that was interrupted after its recovery starts again from the base backup.
  await dropRestoredTablespaces(join(folderOf(member), "data"), stateDirectoryOf(member));
  return folderOf(member);
}

/** Restores data next to that of a member, which keeps running. Resumes after an interruption. */
export async function stageRestore(order: InPlaceRequest, signal: AbortSignal): Promise<void> {
  const { member, request, clock, from } = order;
  const stateDir = stateDirectoryOf(member);
  const account = findOsUser(order.runAs);
  const at = new Date(clock.wall()).toISOString().replace(/[-:.]/g, "");
  const to = from?.plan.to ?? null;
  const what =
    to === null ? "the data that the last restore set aside" : `its data of ${new Date(to).toISOString()}`;
  const mark = (phase: Phase, data: string) => {
    const next: Restored = {
      schema: 1,
      request,
      phase,
      what,
      data,
      kept: join(retainedDirectoryIn(stateDir), at),
    };
    return writeDurable(markOf(stateDir), `${JSON.stringify(next)}\n`, account);
  };
  if (from) requireVersion(order, from.plan.backup.major);
  if (readRestored(stateDir)?.request !== request) await dropRestored(member);
  const folder = await prepareDirectory(member, order.runAs);
  await mark("begun", "");
  const { data, ...recovered } = from
    ? { ...(await restoreFromArchive({ ...order, ...from, folder }, signal)), data: join(folder, "data") }
    : await recoverKept(order, folder, account, signal);
  try {
    await setPasswords(recovered.server, order.passwords, signal);
    await makeMemberData(recovered, data, stateDir, account, signal);
  } finally {
    await recovered.server[Symbol.asyncDispose]();
  }
  await addHistories(member, data, account);
  await syncTree(data, signal);
  await mark("ready", data);
}

function requireVersion({ member, versionChange }: InPlaceRequest, to: number): void {
  const change = versionChange ?? { store: { name: member.name, members: [] }, isAccepted: false, hosts: [] };
  const refusal = refuseVersionChange({ ...change, from: majorOf(member.dataDir) ?? to, to });
  if (refusal) throw new HoldfastError("HOLDFAST_RESTORE_IMPOSSIBLE", refusal.because);
}

/** Stops the scratch server, and reverts what kept it isolated, so that a member and its standbys can run on the data. */
export async function makeMemberData(
  { server, walEdits }: Pick<Recovered, "server" | "walEdits">,
  data: string,
  stateDir: string,
  account: OsUser,
  signal: AbortSignal,
): Promise<void> {
  await server.stop(signal);
  await server[Symbol.asyncDispose]();
  await undoEditsIn(join(data, "pg_wal"), walEdits);
  await linkRestoredTablespaces(data, stateDir, account, signal);
}

/** A standby asks for the history of each number between its own timeline and the primary's, also of those that were left. */
export async function addHistories({ dataDir }: Member, data: string, account: OsUser): Promise<void> {
  const historiesIn = async (folder: string) =>
    (await readdir(join(folder, "pg_wal"))).filter((name) => name.endsWith(".history")).sort();
  const own = await historiesIn(data);
  for (const name of await historiesIn(dataDir))
    if (!own.includes(name) && name < (own.at(-1) ?? ""))
      await writeDurable(
        join(data, "pg_wal", name),
        await readFile(join(dataDir, "pg_wal", name), textNoFollow),
        account,
      );
}

/**
 * The passwords may have changed since the backup. The agent renews those of other roles once it can log in.
 */
async function setPasswords(
  server: ScratchServer,
  { admin, replicator }: InPlaceRequest["passwords"],
  signal: AbortSignal,
): Promise<void> {
  const [first, second] = [await verifierOf(admin), await verifierOf(replicator)].map(quoteText);
  const text = `alter role holdfast password ${first}; alter role replicator password ${second}`;
  await server.ask(maintenanceDatabase, text, 10_000, signal);
}

/** Starts a server on the data that the last restore has set aside. It goes on in a timeline of its own. */
async function recoverKept(
  order: InPlaceRequest,
  folder: string,
  account: OsUser,
  signal: AbortSignal,
): Promise<Pick<Recovered, "server" | "walEdits"> & { readonly data: string }> {
  const { member, binDir, restoredAt } = order;
  const all = await findPreRestoreData(
    retainedDirectoryIn(stateDirectoryOf(member)),
    join(member.dataDir, retainedDirectoryName),
  );
  // What an earlier restore has set aside lacks everything that was written after it.
  const data = all.findLast((kept) => {
    const { epoch } =
      readMarker<{ readonly epoch?: Epoch }>(
        join(kept, beforeRestoreMarker),
        "it identifies the restore that created the data",
      ) ?? {};
    return restoredAt === undefined || epoch === restoredAt;
  });
  const control = data === undefined ? null : readControlFile(data);
  if (data === undefined || control === null)
    throw new HoldfastError(
      "HOLDFAST_RESTORE_IMPOSSIBLE",
      `${member.name} has no data that the last restore has set aside: "holdfast incident list" names the member that performed the restore; switch over to that member first`,
    );
  await killTree(treePathsOf(data), signal);
  const major = Number(await readFile(join(data, "PG_VERSION"), "utf8"));
  requireVersion(order, major);
  const binaries = await findBinaries({ binDir, account, major });
  const histories = new Map<string, string>();
  for (const walDir of [join(member.dataDir, "pg_wal"), join(data, "pg_wal")])
    for (const name of await readdir(walDir))
      if (name.endsWith(".history")) histories.set(name, await readFile(join(walDir, name), textNoFollow));
  await makePrivateDirectory(folder, account);
  const feed = new WalFeed(join(folder, "wal"), account);
  await feed.prepare({ segments: [], histories });
  const tablespaces = tablespacesRoot(stateDirectoryOf(member));
  const server = await ScratchServer.prepare(
    { place: folder, dataDir: data, binaries, account, isOwnData: true, tablespaces, store: order.store },
    {
      restore_command: feed.command,
      recovery_target_timeline: String(control.timeline),
      hot_standby: "off",
    },
  );
  const because = await server.start(signal).catch(async (error: unknown) => {
    await server[Symbol.asyncDispose]();
    throw error;
  });
  if (because === "") return { server, data, walEdits: [] };
  await server[Symbol.asyncDispose]();
  throw new HoldfastError("HOLDFAST_RESTORE_FAILED", `PostgreSQL did not recover ${data}: ${because}`);
}

/** Removes restored data that is no longer needed. What a restore has set aside stays. */
export async function dropRestored(member: Member): Promise<void> {
  const folder = folderOf(member);
  // A restore that was killed may have left its server.
  if (existsSync(folder)) await killTree(treePathsOf(join(folder, "data")), AbortSignal.timeout(10_000));
  await dropRestoredTablespaces(join(folder, "data"), stateDirectoryOf(member));
  await rm(folder, { recursive: true, force: true });
  await rm(markOf(stateDirectoryOf(member)), { force: true });
}

/** RESTORE-6. Begins `epoch` with the restored data. The server runs frozen then. */
export async function activateStagedRestore(
  server: Server,
  file: MemberFile,
  epoch: Epoch,
  signal: AbortSignal,
): Promise<Incarnation> {
  const { account, conf, stateDir } = server.context;
  const { dataDir } = server;
  const found = readRestored(stateDir);
  const isUnderWay = file.state.unfinished === "initialize" && found?.phase !== "begun";
  if (found === null || (found.phase !== "ready" && !isUnderWay))
    throw new DatabaseError("HOLDFAST_PG_STATE", `${conf.member.name} has no restored data to start from`);
  let { phase } = found;
  const enter = async (next: Phase) => {
    phase = next;
    await writeDurable(markOf(stateDir), `${JSON.stringify({ ...found, phase })}\n`, account);
  };
  await server.kill(signal);
  await dropSharedMemory(dataDir);
  if (phase === "ready") {
    await file.update({ unfinished: "initialize" });
    await enter("aside");
  }
  if (phase === "aside") {
    await makePrivateDirectory(retainedDirectoryIn(stateDir), account);
    await saveAllEdits(file, dataDir);
    const kept = await moveToRetainedDirectory(dataDir, found.kept, account);
    const isUndone = !found.data.startsWith(folderOf(conf.member));
    await writeDurable(
      join(kept, beforeRestoreMarker),
      `${JSON.stringify({ request: found.request, epoch, isUndone })}\n`,
      account,
    );
    await enter("in");
  }
  await rm(join(found.data, beforeRestoreMarker), { force: true });
  await moveIntoDataDir(found.data, dataDir);
  await server.files.prepare({ role: "primary", conninfo: "", syncNames: blockAllCommitsNames });
  await server.start(signal);
  await writeEpochRow(server, epoch, conf.member.name);
  const incarnation = newIncarnation();
  await file.writeMarker(dataDir, incarnation);
  await file.update({
    incarnation,
    epoch,
    floor: epoch,
    role: "primary",
    sealedBasis: 0,
    sealedPosition: 0,
    quorum: { epoch, acknowledgements: 0, standbys: [] },
    unfinished: "",
    isMounted: await isMountPoint(dataDir),
  });
  await rm(found.data, { recursive: true, force: true });
  await dropRestored(conf.member);
  return incarnation;
}

/**
 * Sets retained data aside again if its member never started on it and is about to be cloned, because it
 * exists nowhere else. No server runs on it.
 */
export async function returnRetainedData(member: Member, account: OsUser): Promise<void> {
  const stateDir = stateDirectoryOf(member);
  const found = readRestored(stateDir);
  if (found?.phase !== "in" || found.data.startsWith(folderOf(member))) return;
  const { data, request } = found;
  const isWalThere = (await findLinkedWal(member.dataDir)) !== null && existsSync(join(data, "pg_wal"));
  // A linked WAL is the first to move.
  if (!isWalThere) await moveToRetainedDirectory(member.dataDir, data, account);
  await writeDurable(join(data, beforeRestoreMarker), `${JSON.stringify({ request })}\n`, account);
  await rm(markOf(stateDir), { force: true });
}

/** Moves restored data into the data directory of a member that has no data. */
export async function moveIntoDataDir(from: string, dataDir: string): Promise<void> {
  const wal = await findLinkedWal(dataDir);
  const restored = join(from, "pg_wal");
  // Its WAL belongs on a disk of its own (FOLDER-3).
  if (wal !== null && existsSync(restored)) {
    const source = await realpath(restored);
    await copyTree(`${source}/.`, wal);
    // Remove a link first, so that its target is complete for as long as the link exists.
    await rm(restored, { recursive: true });
    await syncPath(from);
    await rm(source, { recursive: true, force: true });
  }
  await moveAll(from, dataDir);
}
