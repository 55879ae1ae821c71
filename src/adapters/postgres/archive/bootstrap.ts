/**
 * Bootstraps a data store from restored data after the loss of every member. The data replaces a member's
 * empty directory, marked as a cluster that awaits adoption. Its agent makes it the first primary, and the
 * other members clone it.
 */

import { readFile, rm } from "node:fs/promises";
import { join } from "node:path";
import { defaultDatabase, defaultRole } from "../../../core/model/database/postgres.ts";
import { HoldfastError } from "../../../core/model/error-code.ts";
import { secondLoginOf } from "../../../core/model/secrets.ts";
import type { Member } from "../../../core/model/topology.ts";
import { syncTree } from "../../../host/files/durable.ts";
import { ifMissing } from "../../../host/files/missing.ts";
import { stateDirectoryOf } from "../adopt/adopt.ts";
import { findOsUser } from "../server/os-user.ts";
import { majorOf } from "../server/process/binaries.ts";
import { requireHoldfastSchema } from "../server/schema-owner.ts";
import { maintenanceDatabase, readAdoptedSettings } from "../server/storage/adopted-settings.ts";
import { type FormerCluster, writeAdoption } from "../server/storage/adoption.ts";
import { requireNoForeignFiles } from "../server/storage/directory-checks.ts";
import { makePrivateDirectory } from "../server/storage/durable-file.ts";
import type { MemberFileState } from "../server/storage/member-file.ts";
import type { Restored } from "./restore.ts";
import { makeMemberData, moveIntoDataDir } from "./restored.ts";

/** Rejects if the member has or ever had data, which forbids a bootstrap. Its agent may be running. */
export async function requireEmpty(member: Member): Promise<void> {
  const state = stateDirectoryOf(member);
  const { floor = 0, incarnation = null } = JSON.parse(
    await readFile(join(state, "member.json"), "utf8").catch(ifMissing("{}")),
  ) as Partial<MemberFileState>;
  const because = await requireNoForeignFiles(member.dataDir, member.name).then(
    () => (floor > 0 || incarnation !== null ? `it has already taken part in epoch ${floor}` : ""),
    (error: Error) => error.message,
  );
  if (because !== "")
    throw new HoldfastError(
      "HOLDFAST_RESTORE_IMPOSSIBLE",
      `${member.name} is not empty: ${because}. If no other member has newer data either, stop its agent and move ${member.dataDir} and ${state} away`,
    );
}

/** Takes `data` out of the restored server's directory. */
export async function bootstrapFromRestored(
  {
    server,
    walEdits,
    folder,
    member,
    runAs,
  }: Pick<Restored, "server" | "walEdits"> & {
    readonly folder: string;
    readonly member: Member;
    readonly runAs: string | undefined;
  },
  signal: AbortSignal,
): Promise<void> {
  // Its epochs were counted by a control store that is gone.
  for (const database of [maintenanceDatabase, defaultDatabase])
    await server
      .ask(database, `${requireHoldfastSchema} delete from holdfast.epoch`, 10_000, signal)
      .catch((error: { code?: unknown }) => {
        if (!["3D000", "3F000", "42P01"].includes(String(error.code))) throw error;
      });
  const account = findOsUser(runAs);
  const restored = join(folder, "data");
  const stateDir = stateDirectoryOf(member);
  await makeMemberData({ server, walEdits }, restored, stateDir, account, signal);
  await syncTree(restored, signal);
  await requireEmpty(member);
  await makePrivateDirectory(stateDir, account);
  const brings = readAdoptedSettings(restored) ?? {
    schema: 1,
    database: defaultDatabase,
    appRole: defaultRole,
    superuser: "holdfast",
    settings: {},
    hba: [
      `host "${defaultDatabase}" "${defaultRole}","${secondLoginOf(defaultRole)}" samehost scram-sha-256`,
    ],
    ident: [],
  };
  const former: FormerCluster = {
    kind: "plain",
    major: majorOf(restored) ?? 0,
    name: "",
    configDir: member.dataDir,
    dataDir: member.dataDir,
    socketDir: folder,
    port: server.port,
    superuser: "holdfast",
    unit: "",
    command: [],
    files: {},
  };
  await writeAdoption(
    stateDir,
    { schema: 1, phase: "ready", former, brings: { ...brings, schema: 1 }, isLinked: false, problem: "" },
    account,
  );
  await moveIntoDataDir(restored, member.dataDir);
  await rm(folder, { recursive: true, force: true });
}
