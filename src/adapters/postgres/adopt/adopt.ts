/**
 * The steps of `holdfast adopt`: inspect a cluster, write the adoption marker for its agent, or remove the
 * marker.
 */
import { mkdir, readdir, readFile, realpath, rm, rmdir, stat } from "node:fs/promises";
import { connect } from "node:net";
import { basename, dirname, join } from "node:path";
import type { Member } from "../../../core/model/topology.ts";
import { makeSymlink } from "../../../host/files/durable.ts";
import { DatabaseError } from "../database-error.ts";
import { findOsUser, type OsUser } from "../server/os-user.ts";
import { type Adoption, readAdoption, writeAdoption } from "../server/storage/adoption.ts";
import { requireNoLinks } from "../server/storage/directory-checks.ts";
import { makePrivateDirectory } from "../server/storage/durable-file.ts";
import { removeHandover } from "../server/storage/handover.ts";
import type { Obstacle } from "./cluster-obstacles.ts";
import { checkpointFormer, findFormerCluster } from "./original-service.ts";
import { type Survey, surveyCluster } from "./survey.ts";

export interface AdoptRequest {
  readonly member: Member;
  /** The cluster's data directory. If it is not the member's, the member's directory becomes a link to it. */
  readonly dataDir: string;
  /** A superuser of the cluster; default: the name of the user that owns its files. */
  readonly superuser?: string | undefined;
  /** The user that PostgreSQL runs as, if this runs as root. It must match the agent's. */
  readonly runAs?: string | undefined;
}

export interface ClusterInspection {
  readonly account: OsUser;
  readonly adoption: Adoption;
  readonly survey: Survey;
}

export function stateDirectoryOf({ dataDir }: Member): string {
  return join(dirname(dataDir), `${basename(dataDir)}.holdfast`);
}

/** Returns the adoption marker, or null. */
export function adoptionOf(member: Member): Adoption | null {
  return readAdoption(stateDirectoryOf(member));
}

/** Inspects the cluster without a change. Rejects with DatabaseError if it cannot. */
export async function inspectCluster(request: AdoptRequest): Promise<ClusterInspection> {
  const { member, dataDir, superuser } = request;
  const directory = await realpath(dataDir).catch(() => dataDir);
  const { uid } = await stat(join(directory, "PG_VERSION")).catch((cause: unknown) => {
    throw new DatabaseError(
      "HOLDFAST_PG_FOLDER",
      `there is no PostgreSQL cluster in ${dataDir}: name its directory with --data-dir ("pg_lsclusters" lists them on Debian, and the statement "show data_directory" prints it)`,
      { cause },
    );
  });
  const account = accountOf(uid, directory, request.runAs);
  await requireNoLinks(directory, member.name);
  const former = await findFormerCluster(directory, superuser ?? account.name);
  const survey = await surveyCluster(former, member, account);
  const obstacles = [
    ...survey.obstacles,
    ...(await findHostObstacles(member, former.port, account)),
    ...(await findDirectoryObstacles(member, directory)),
  ];
  const isLinked = (await realpath(member.dataDir).catch(() => "")) !== directory;
  const { brings } = survey;
  const adoption: Adoption = { schema: 1, phase: "ready", former, brings, isLinked, problem: "" };
  return { account, adoption, survey: { ...survey, obstacles } };
}

/** PostgreSQL refuses data that belongs to another user. */
function accountOf(uid: number, directory: string, runAs: string | undefined): OsUser {
  const account = findOsUser(runAs);
  if (account.uid === uid) return account;
  throw new DatabaseError(
    "HOLDFAST_PG_USER",
    `the cluster in ${directory} belongs to user ${uid}, but this command would run PostgreSQL as ${account.name}: run it as root with --pg-user and the owner's name, and run the agent as the owner too`,
  );
}

/** Returns the user in the agent's systemd unit, or null if there is no unit. */
export async function findAgentUser(): Promise<string | null> {
  const unit = await readFile("/etc/systemd/system/holdfast-agent.service", "utf8").catch(() => null);
  return unit === null ? null : (/^User=(.+)$/m.exec(unit)?.[1] ?? "root");
}

/** `oldPort` is the port of a local cluster that the adoption will stop. */
export async function findHostObstacles(
  { name, address }: Member,
  oldPort: number | null,
  account: OsUser,
): Promise<readonly Obstacle[]> {
  const found: Obstacle[] = [];
  const user = await findAgentUser();
  if (user !== null && ![account.name, "root"].includes(user))
    found.push({
      what: `the agent of this host runs as ${user}, and the cluster's files belong to ${account.name}`,
      command: `holdfast server units --user ${account.name} --install --force && chown -R ${account.name} /var/lib/holdfast /etc/holdfast/secrets/ && systemctl daemon-reload`,
    });
  if (address.port !== oldPort && (await isPortInUse(address.port)))
    found.push({
      what: `port ${address.port}, which the topology gives to ${name}, is in use`,
      command: `ss -ltnp 'sport = :${address.port}'`,
    });
  return found;
}

async function findDirectoryObstacles(
  { name, dataDir }: Member,
  directory: string,
): Promise<readonly Obstacle[]> {
  const isFree =
    (await realpath(dataDir).catch(() => dataDir)) === directory ||
    (await readdir(dataDir).then(
      (names) => names.length === 0,
      () => true,
    ));
  if (isFree) return [];
  return [
    {
      what: `the dataDir of ${name}, ${dataDir}, is not empty, but has to become a link to the cluster`,
      command: `mv ${dataDir} ${dataDir}.before`,
    },
  ];
}

const connectTimeoutMs = 500;

function isPortInUse(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const socket = connect({ host: "127.0.0.1", port, timeout: connectTimeoutMs });
    const finish = (isListening: boolean) => {
      socket.destroy();
      resolve(isListening);
    };
    socket.once("connect", () => finish(true));
    socket.once("error", () => finish(false));
    socket.once("timeout", () => finish(false));
  });
}

/** Marks the cluster. From then on, its agent takes it over as soon as it can, in its state at that time. */
export async function markForAdoption(
  member: Member,
  { account, adoption }: ClusterInspection,
): Promise<void> {
  const stateDir = stateDirectoryOf(member);
  const before = readAdoption(stateDir);
  // The agent may be about to write the next phase.
  if (before !== null && !["failed", "released"].includes(before.phase)) return;
  // The first checkpoint is slow on a server with much memory. Running it now keeps it from delaying the
  // agent.
  await checkpointFormer(adoption.former, account);
  if (adoption.isLinked) {
    await mkdir(dirname(member.dataDir), { recursive: true, mode: 0o755 });
    await rmdir(member.dataDir).catch(() => undefined);
    await makeSymlink(adoption.former.dataDir, member.dataDir);
  }
  await makePrivateDirectory(stateDir, account);
  await removeHandover(stateDir);
  // Removes the member file of released data.
  if (before?.phase === "released") await rm(join(stateDir, "member.json"), { force: true });
  const isLinked = adoption.isLinked || (before?.phase === "failed" && before.isLinked);
  await writeAdoption(stateDir, { ...adoption, isLinked }, account);
}

/**
 * Withdraws a marker that no agent has acted on. Returns false if it is too late or there is none. The file
 * remains with the phase `released`, or a running agent would mistake the cluster for its own unresponsive
 * member and kill it.
 */
export async function removeAdoptionMarker(member: Member, runAs?: string): Promise<boolean> {
  const adoption = adoptionOf(member);
  if (adoption === null || (adoption.phase !== "ready" && adoption.phase !== "failed")) return false;
  await writeAdoption(stateDirectoryOf(member), { ...adoption, phase: "released" }, findOsUser(runAs));
  if (adoption.isLinked) await rm(member.dataDir, { force: true });
  return true;
}
