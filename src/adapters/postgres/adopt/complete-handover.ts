/**
 * Moves writes from an old primary to the member that replicates from it. The member's `initialize` calls
 * this once its agent holds the lease.
 *
 * - TAKEWRITES-1. The standby is promoted only when the old primary can no longer write and the standby has
 *   all its WAL. Either the WAL ends with a clean shutdown record and no server there accepts writes, or the
 *   old primary runs as a standby and has nothing that this one lacks.
 * - TAKEWRITES-2. Before it is stopped, the old primary gets a file that makes it start as a standby under
 *   any manager.
 * - TAKEWRITES-3. If the old primary still accepts writes after a timeout, it continues as before and the
 *   member follows it again. If it has stopped, the next call resumes the handover.
 * - TAKEWRITES-4. Writes pause from the old primary's stop until the lease is committed. The slow steps, a
 *   checkpoint and catching up, come first.
 */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { formatLsn, type Lsn, parseLsn } from "../../../core/model/database/lsn.ts";
import type { Epoch, Incarnation } from "../../../core/model/id.ts";
import { sealStandby } from "../changes/sealed.ts";
import { DatabaseError } from "../database-error.ts";
import { openWalSource, readLocalHistory } from "../replication/local-timeline.ts";
import { findFirstRecord, readRecords, type WalSource } from "../replication/wal-reader.ts";
import { readStandbyStatus as lookAtStandby, positionOf } from "../server/checks/standby-status.ts";
import { writeEpochRow } from "../server/epoch-row.ts";
import type { Server } from "../server/server.ts";
import { blockAllCommitsNames } from "../server/settings/settings.ts";
import { isMountPoint } from "../server/storage/data-directory.ts";
import type { Handover } from "../server/storage/handover.ts";
import type { MemberFile } from "../server/storage/member-file.ts";
import { until } from "../until.ts";
import { type ExternalStandby, withWriter } from "./external-standby.ts";
import {
  addressesOf,
  inspectAddress,
  inspectOldPrimary,
  type OldPrimaryState,
  runOnOldPrimary,
} from "./old-primary.ts";
import { dropWatchRoles } from "./old-primary-watch.ts";
import { createOwnRoles } from "./own-roles.ts";

/** The lag allowed when the old primary is stopped. It is sent within tens of milliseconds. */
const lagMaxBytes = 1024 * 1024;
/** Counts from when the lag last reached a new low (TIMELIMIT-1). */
const catchUpTimeoutMs = 30_000;
/** How long the operator's command may take to stop the old primary. */
const stopTimeoutMs = 60_000;
const inspectTimeoutMs = 500;

export async function completeHandover(
  server: Server,
  file: MemberFile,
  standby: ExternalStandby,
  epoch: Epoch,
  signal: AbortSignal,
): Promise<Incarnation> {
  const { incarnation, member, unfinished } = file.state;
  if (incarnation === null || unfinished !== "" || !server.hasData())
    throw new DatabaseError("HOLDFAST_PG_STATE", `${member} has no standby yet that could take over`);
  const handover = requireRequest(standby);
  if (!server.hasProcesses()) {
    // A standby that has never run has only its backup label.
    const isCopy = ["standby.signal", "backup_label"].some((name) => existsSync(join(server.dataDir, name)));
    if (isCopy) await standby.start(signal);
    else await startPromoted(server, signal);
  }
  if (await isStandby(server)) {
    await stopOldPrimary(server, standby, handover, signal);
    await sealStandby(server, file, 0, signal);
    await server.query("select pg_promote(false)");
    await until(async () => ((await isStandby(server)) ? undefined : true), 2, signal);
  } else if (handover.phase === "ready" && handover.stop !== "gone")
    throw new DatabaseError(
      "HOLDFAST_PG_STATE",
      `${member} was promoted while ${addressesOf(handover.from)} is the primary: run "holdfast adopt DATA-STORE --cancel", remove the data of ${member}, and start the adoption again`,
    );
  await createOwnRoles(server, handover.brings.superuser);
  await server.query("comment on role holdfast is null");
  await server.query(dropWatchRoles);
  await writeEpochRow(server, epoch, member);
  await file.update({
    floor: epoch,
    role: "primary",
    epoch,
    sealedBasis: 0,
    sealedPosition: 0,
    quorum: { epoch, acknowledgements: 0, standbys: [] },
    isMounted: await isMountPoint(server.dataDir),
  });
  await standby.end();
  return incarnation;
}

/** The operator may cancel the request until the old primary is about to be stopped. */
function requireRequest({ handover }: ExternalStandby): Handover {
  if (handover !== null && ["ready", "taken", "fenced"].includes(handover.phase)) return handover;
  throw new DatabaseError("HOLDFAST_PG_STATE", "the request to take over writes was cancelled");
}

/** An earlier attempt has promoted it, and the host or the server has failed since. */
async function startPromoted(server: Server, signal: AbortSignal): Promise<void> {
  await server.files.prepare({ role: "primary", conninfo: "", syncNames: blockAllCommitsNames });
  await server.start(signal);
}

async function isStandby(server: Server): Promise<boolean> {
  const [row] = await server.query<{ standby: boolean }>("select pg_is_in_recovery() as standby");
  return row?.standby !== false;
}

async function stopOldPrimary(
  server: Server,
  standby: ExternalStandby,
  handover: Handover,
  signal: AbortSignal,
): Promise<void> {
  const { from, phase, stop } = handover;
  const where = addressesOf(from);
  const oldPrimary = await inspectOldPrimary(from);
  if (stop === "gone") {
    if (oldPrimary.kind === "ended" || oldPrimary.kind === "silent") return await standby.carryOut();
    const because = `${where} is still running: a server responds at that address`;
    if (phase === "ready") return resumeFollowing(standby, handover, because);
    if (oldPrimary.kind === "writes") return giveUp(standby, handover, oldPrimary, 0, because);
  }
  if (oldPrimary.kind === "writes") {
    await awaitCatchUp(server, handover, signal);
    await standby.carryOut();
    await standby.write({ phase: "taken", problem: "", fencedAt: oldPrimary.address });
    // TAKEWRITES-2
    const fencedAt = await withWriter(from, (client) => runOnOldPrimary(client, "refuse")).catch(
      (error: Error) => giveUpFencing(standby, handover, error),
    );
    await standby.write({ phase: "fenced", fencedAt });
    // The connection ends with the server.
    if (stop === "agent")
      await withWriter({ ...from, addresses: [fencedAt] }, (client) => runOnOldPrimary(client, "stop")).catch(
        (error: Error) => server.log(`${where} was told to stop: ${error.message}`),
      );
  } else if (phase !== "fenced" && !(await isFenced(handover))) {
    // Whoever stopped it may have promoted another server.
    const because = `${where} accepts no writes (${"because" in oldPrimary ? oldPrimary.because : "no primary runs there"}): start it, or, if it is gone for good and no other server has replaced it as primary, run "holdfast adopt DATA-STORE --finish --old-is-gone"`;
    if (phase === "ready") return resumeFollowing(standby, handover, because);
    // It may already be set to start as a standby, so the handover cannot be cancelled.
    throw new DatabaseError("HOLDFAST_PG_UPSTREAM", because, { retryable: true });
  }
  await awaitOldPrimaryStop(server, standby, signal);
}

/** The SQLSTATEs for a failed program and for insufficient privilege. */
const programErrorCodes = ["38000", "42501"];

/** TAKEWRITES-3, for a server that could never be fenced. */
async function giveUpFencing(
  standby: ExternalStandby,
  handover: Handover,
  error: Error & { readonly code?: string },
): Promise<never> {
  if (!programErrorCodes.includes(error.code ?? "")) throw error;
  // The file may have been created despite the error.
  await withWriter(handover.from, (client) => runOnOldPrimary(client, "allow")).catch(() => undefined);
  const because = `the old primary cannot be made to refuse writes at its next start (${error.message}): stop it, make sure that nothing starts it again, and run "holdfast adopt DATA-STORE --finish --old-is-gone"`;
  return resumeFollowing(standby, handover, because);
}

/** Whether an interrupted attempt has made the old primary a standby. */
async function isFenced({ phase, from, fencedAt }: Handover): Promise<boolean> {
  return phase === "taken" && fencedAt !== null && (await inspectAddress(from, fencedAt)).kind === "reads";
}

const inspectIntervalMs = 250;

/** TAKEWRITES-1 */
async function awaitOldPrimaryStop(
  server: Server,
  standby: ExternalStandby,
  signal: AbortSignal,
): Promise<void> {
  let deadline = performance.now() + stopTimeoutMs;
  let lastEnd: Lsn = 0;
  let nextInspectionAt = performance.now() + inspectIntervalMs;
  let isAttached = false;
  for (;;) {
    signal.throwIfAborted();
    const row = await lookAtStandby(server);
    const end = positionOf(row);
    const isStreaming = row.receiver_status === "streaming";
    const hasShutDown = !isStreaming && endsWithShutdown(server.dataDir, end);
    const { handover } = standby;
    if (handover === null) return;
    if (hasShutDown || nextInspectionAt < performance.now()) {
      const { from, fencedAt } = handover;
      const problem = handover.problem || (await standby.stopFailure());
      const oldPrimary = await inspectOldPrimary(from, inspectTimeoutMs);
      const isQuiet = oldPrimary.kind !== "writes" && oldPrimary.kind !== "changes";
      if (hasShutDown && isQuiet) return;
      if (handover.stop === "gone" && (oldPrimary.kind === "ended" || oldPrimary.kind === "silent")) return;
      const fenced =
        fencedAt && isQuiet ? await inspectAddress(from, fencedAt, inspectTimeoutMs) : oldPrimary;
      if (fenced.kind === "reads" && fenced.end !== null) {
        if (fenced.end <= end) return;
        // The old primary crashed with WAL that it had not sent.
        if (!isAttached) await standby.followAt(fenced.address);
        isAttached = true;
      }
      if (oldPrimary.kind === "writes" && problem !== "")
        return giveUp(standby, handover, oldPrimary, end, problem);
      // TIMELIMIT-1. The progress of a shutdown checkpoint is not visible from here, but the standby streams until it ends.
      const isStopping = oldPrimary.kind === "changes" && isStreaming;
      if (isStopping || (oldPrimary.kind !== "writes" && lastEnd < end))
        deadline = performance.now() + stopTimeoutMs;
      lastEnd = end;
      if (deadline < performance.now()) return giveUp(standby, handover, fenced, end);
      nextInspectionAt = performance.now() + inspectIntervalMs;
    }
    // Reading the end of the WAL is more expensive than checking whether it still streams.
    await pause(isStreaming ? 5 : 50);
  }
}

/** TAKEWRITES-3 */
async function giveUp(
  standby: ExternalStandby,
  handover: Handover,
  oldPrimary: OldPrimaryState,
  end: Lsn,
  failure = `the old primary did not stop within ${stopTimeoutMs / 1000} s`,
): Promise<never> {
  const where = addressesOf(handover.from);
  if (oldPrimary.kind === "writes") {
    // HANDOVER-1: if this agent dies after the next step, the old primary may accept writes at its next
    // start.
    await standby.write({ phase: "taken" });
    await withWriter(handover.from, (client) => runOnOldPrimary(client, "allow"));
    return resumeFollowing(standby, handover, failure);
  }
  const because =
    oldPrimary.kind === "reads"
      ? "the old primary no longer accepts writes, but has writes that the standby lacks"
      : `the old primary did not shut down cleanly, and may have writes that the standby lacks: start it again, and it sends them as a standby; if it is gone for good, run "holdfast adopt DATA-STORE --finish --old-is-gone"`;
  throw new DatabaseError(
    "HOLDFAST_PG_UPSTREAM",
    `${where}: ${because} (the standby's WAL ends at ${formatLsn(end)})`,
    {
      retryable: true,
    },
  );
}

async function resumeFollowing(
  standby: ExternalStandby,
  { from }: Handover,
  because: string,
): Promise<never> {
  const problem = `the handover was cancelled, and ${addressesOf(from)} is still the primary: ${because}`;
  await standby.write({ phase: "following", stop: "agent", problem });
  throw new DatabaseError("HOLDFAST_PG_STATE", problem);
}

/** TAKEWRITES-4 */
async function awaitCatchUp(server: Server, { from }: Handover, signal: AbortSignal): Promise<void> {
  await withWriter(from, async (client) => {
    await client.query("checkpoint");
    const { rows: now } = await client.query<{ end: string }>(
      "select pg_current_wal_flush_lsn()::text as end",
    );
    const checkpointed = parseLsn(now[0]?.end ?? "0/0");
    let giveUpAt = performance.now() + catchUpTimeoutMs;
    let lowestBytes = Number.POSITIVE_INFINITY;
    await until(
      async () => {
        const row = await lookAtStandby(server);
        const position = positionOf(row);
        const { rows } = await client.query<{ bytes: string }>(
          "select pg_wal_lsn_diff(pg_current_wal_lsn(), $1)::text as bytes",
          // Clients would wait for the replay too. The promotion lifts a configured delay.
          [row.startup_waits === "RecoveryApplyDelay" ? formatLsn(position) : row.replayed],
        );
        const lagBytes = Number(rows[0]?.bytes);
        if (lagBytes < lowestBytes)
          [lowestBytes, giveUpAt] = [lagBytes, performance.now() + catchUpTimeoutMs];
        // Otherwise the WAL could end with an earlier shutdown record, which would be mistaken for the coming
        // one.
        const isFollowing = row.receiver_status === "streaming" && checkpointed <= position;
        if (isFollowing && lagBytes < lagMaxBytes) return true;
        if (giveUpAt < performance.now())
          throw new DatabaseError(
            "HOLDFAST_PG_UPSTREAM",
            `the standby is ${rows[0]?.bytes} bytes behind ${addressesOf(from)}${isFollowing ? "" : ", and does not replicate from it"}; the handover needs a lag of at most ${lagMaxBytes} bytes`,
            { retryable: true },
          );
        return undefined;
      },
      50,
      signal,
    );
  });
}

const pageBytes = 8192;

/**
 * Checks whether the WAL that a standby has received up to `end` shows a clean shutdown. A primary writes the
 * shutdown record last, after all commits, and waits until its standbys have received it.
 */
export function endsWithShutdown(dataDir: string, end: Lsn): boolean {
  if (end === 0) return false;
  const source = openWalSource(join(dataDir, "pg_wal"), readLocalHistory(dataDir, end));
  const page = end - 1 - ((end - 1) % pageBytes);
  // The record may have begun on the page before.
  return [page, page - pageBytes].some((from) => {
    const start = 0 < from ? findFirstRecord(source, from) : null;
    return start !== null && start < end && isLastShutdown(source, start, end);
  });
}

function isLastShutdown(source: WalSource, start: Lsn, end: Lsn): boolean {
  // XLOG_CHECKPOINT_SHUTDOWN of the resource manager XLOG.
  for (const record of readRecords(source, start))
    if (end <= record.end)
      return record.end === end && record.resourceManager === 0 && (record.info & 0xf0) === 0;
  return false;
}
