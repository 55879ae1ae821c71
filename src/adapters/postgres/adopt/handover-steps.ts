/** The CLI's side of a handover from an old primary: start replicating, request the handover, or cancel. */
import { randomUUID } from "node:crypto";
import { mkdir, rm } from "node:fs/promises";
import { dirname, join } from "node:path";
import type { Client } from "pg";
import type { Member } from "../../../core/model/topology.ts";
import { move } from "../../../host/files/durable.ts";
import { DatabaseError } from "../database-error.ts";
import { findOsUser } from "../server/os-user.ts";
import { treePathsOf } from "../server/process/postmaster.ts";
import { killTree } from "../server/process/process-tree.ts";
import { quoteBody, quoteText } from "../server/quote.ts";
import { slotOf } from "../server/settings/slot-settings.ts";
import { makePrivateDirectory } from "../server/storage/durable-file.ts";
import {
  decideHandoverRequest,
  type Handover,
  readHandover,
  removeRequestFiles,
  writeHandover,
  writeStopFailure,
} from "../server/storage/handover.ts";
import { stateDirectoryOf } from "./adopt.ts";
import type { Obstacle } from "./cluster-obstacles.ts";
import { oldPrimaryPassFile, withWriter } from "./external-standby.ts";
import { findRestartRisks, noteOnConsumers, type RemoteInspection, roleComment } from "./inspect-remote.ts";
import { addressesOf } from "./old-primary.ts";
import { createWatchRole, endWatch, unwatchableReason, watchRoleOf } from "./old-primary-watch.ts";

/** Returns null if the member has never replicated from an external primary. */
export function handoverOf(member: Member): Handover | null {
  return readHandover(stateDirectoryOf(member));
}

/**
 * Makes the member's agent replicate from the old primary. Resolves with a reason if the old primary cannot
 * be monitored after the handover, or an empty string.
 */
export async function beginCopy(
  member: Member,
  { account, handover, keepsIn }: RemoteInspection,
): Promise<string> {
  await requireNoHandover(member);
  const stateDir = stateDirectoryOf(member);
  let watch = "";
  // Each agent logs in to its standby as this role. It has no password, which prevents remote logins.
  const address = await withWriter(handover.from, async (client) => {
    watch = await createWatchRole(client, member.name);
    await client.query(
      `do ${quoteBody(`begin
         if not exists (select from pg_roles where rolname = 'holdfast') then create role holdfast superuser login; end if;
       end`)};
       comment on role holdfast is ${quoteText(roleComment)}`,
    );
  });
  await mkdir(dirname(member.dataDir), { recursive: true, mode: 0o755 });
  await makePrivateDirectory(stateDir, account);
  // The copy could not follow with the data of another cluster.
  if (keepsIn !== null)
    await move(member.dataDir, keepsIn).catch((cause: Error) => {
      const because = `the copy of another cluster in ${member.dataDir} cannot be moved to ${keepsIn} (${cause.message}): a mount point, for instance, cannot be renamed; move the files away, or remove them when you no longer need that copy`;
      throw new DatabaseError("HOLDFAST_PG_FOLDER", because, { cause });
    });
  await writeHandover(stateDir, { ...handover, watch }, account);
  return await unwatchableReason({ ...handover.from, addresses: [address] }, member.name, watch);
}

/** What prevents the handover on the side of the old primary. */
export async function findHandoverObstacles(handover: Handover): Promise<readonly Obstacle[]> {
  let found: readonly Obstacle[] = [];
  await withWriter(handover.from, async (client) => {
    found = await findRestartRisks(client);
  });
  return found;
}

/** Returns notes for the operator, or none if the old primary does not respond. */
export async function findHandoverNotes(handover: Handover): Promise<readonly string[]> {
  let found: readonly string[] = [];
  const collect = async (client: Client) => {
    found = await noteOnConsumers(client);
  };
  await withWriter(handover.from, collect).catch(() => undefined);
  return found;
}

/** Asks the member's agent to take over writes as soon as it can. */
export async function orderHandover(member: Member, stop: Handover["stop"]): Promise<void> {
  const handover = handoverOf(member);
  if (handover === null) return;
  // The old primary was lost while it was being stopped.
  if (["taken", "fenced"].includes(handover.phase))
    return stop === "gone" ? updateHandover(member, { stop }) : undefined;
  if (!["following", "ready"].includes(handover.phase)) return;
  // The first checkpoint is slow on a server with much memory. Running it now keeps it from delaying the
  // agent.
  if (stop !== "gone")
    await withWriter(handover.from, async (client) => void (await client.query("checkpoint")));
  const stateDir = stateDirectoryOf(member);
  // Meanwhile the agent may have executed an earlier request, or another operator may have cancelled.
  const current = handoverOf(member);
  if (current?.phase === "following") await removeRequestFiles(stateDir);
  else if (current?.phase !== "ready" || current.stop === stop) return;
  else if ((await decideHandoverRequest(stateDir, current, "taken back")) !== "taken back") return;
  await updateHandover(member, { phase: "ready", stop, problem: "", order: `order-${randomUUID()}` });
}

/** Records that the operator's command could not stop the old primary. */
export async function reportStopFailure(member: Member, problem: string): Promise<void> {
  const handover = handoverOf(member);
  if (handover?.phase === "fenced")
    await writeStopFailure(stateDirectoryOf(member), problem, findOsUser(handover.runAs));
}

/** Cancels a request that no agent has acted on. Returns false if it is too late. */
export async function cancelHandoverOrder(member: Member): Promise<boolean> {
  const handover = handoverOf(member);
  if (handover?.phase !== "ready") return false;
  if ((await decideHandoverRequest(stateDirectoryOf(member), handover, "taken back")) !== "taken back")
    return false;
  await updateHandover(member, { phase: "following", stop: "agent" });
  return true;
}

/** Cancels a pending request. Rejects if the handover has begun or finished. */
async function requireNoHandover(member: Member): Promise<void> {
  const handover = handoverOf(member);
  if (handover === null || ["following", "cancelled"].includes(handover.phase)) return;
  if (await cancelHandoverOrder(member)) return;
  throw new DatabaseError(
    "HOLDFAST_PG_STATE",
    `${member.name} is already taking over the writes of ${addressesOf(handover.from)}: "holdfast adopt DATA-STORE --finish" shows the result`,
  );
}

const killTimeoutMs = 30_000;

/**
 * Stops the standby, keeps its data, and removes its slot and roles from the old primary. Resolves with a
 * description of what may remain there, or an empty string. After a full cleanup the monitoring password is
 * deleted, and further calls do nothing.
 */
export async function cancelCopy(member: Member): Promise<string> {
  const handover = handoverOf(member);
  if (handover?.phase === "adopted") {
    const stateDir = stateDirectoryOf(member);
    if (await endWatch(stateDir, handover, findOsUser(handover.runAs))) return "";
  }
  if (handover === null || handover.phase === "adopted")
    throw new DatabaseError("HOLDFAST_PG_STATE", `${member.name} no longer replicates from an old primary`);
  if (handover.phase === "cancelled" && handover.watch === undefined) return "";
  await requireNoHandover(member);
  await updateHandover(member, { phase: "cancelled", problem: "" });
  await killTree(treePathsOf(member.dataDir), AbortSignal.timeout(killTimeoutMs));
  try {
    await withWriter(handover.from, async (client) => {
      const slot = quoteText(slotOf(member.name));
      // The old primary may notice only now that the copy has gone.
      await client.query(
        `select pg_terminate_backend(active_pid, 5000) from pg_replication_slots where slot_name = ${slot} and active`,
      );
      await client.query(
        `select pg_drop_replication_slot(slot_name) from pg_replication_slots where slot_name = ${slot}`,
      );
      await client.query(`drop role if exists ${watchRoleOf(member.name)}`);
      // Other copies may still need the role.
      await client.query(
        `do ${quoteBody(`begin
           if not exists (select from pg_replication_slots where slot_name like 'holdfast\\_%') then drop role if exists holdfast; end if;
         end`)}`,
      );
    });
    // The passwords are needed only to replicate or to retry this cleanup.
    await updateHandover(member, { from: { ...handover.from, password: "" }, watch: undefined });
    await rm(join(stateDirectoryOf(member), oldPrimaryPassFile), { force: true });
    return "";
  } catch (error) {
    const because = error instanceof Error ? error.message : error;
    return `slot ${slotOf(member.name)} and the roles ${watchRoleOf(member.name)} and holdfast may still exist on the old primary (${because}): repeat the command to remove them`;
  }
}

async function updateHandover(member: Member, to: Partial<Handover>): Promise<void> {
  const before = handoverOf(member);
  if (before) await writeHandover(stateDirectoryOf(member), { ...before, ...to }, findOsUser(before.runAs));
}
