/** Operations on the PostgreSQL member beside an agent: each command of the machine becomes a call of the port `database`. */

import type { MemberOp } from "../../core/machine/command.ts";
import type { MemberOutcome } from "../../core/machine/event.ts";
import { isLimitedByProgress } from "../../core/machine/progress/progress.ts";
import { messageOf } from "../../core/model/error-code.ts";
import type { MemberName } from "../../core/model/id.ts";
import { describeRisks, drainExtensionMaxMs, hasWork } from "../../core/model/session.ts";
import { watchProgress, workMaxMs } from "../../host/stall.ts";
import type { Clock } from "../../ports/clock.ts";
import type { Outcome } from "../../ports/database.ts";
import type { ReadWalTail } from "../../ports/wal-tail.ts";
import type { AgentParts, MemberParts } from "../parts.ts";

/** Time that an operation has after its deadline to report how it ended. */
const graceMs = 1000;
/** A shutdown waits no longer for a standby. */
const flushStallMs = 3000;
/** The same while writes are held. It allows for one retransmission between distant regions. */
const flushInPauseMs = 600;
/** Clients wait while the gate lists the sessions that a drain has left. */
const listInPauseWithinMs = 250;

interface Limits {
  readonly timeoutMs: number;
  readonly superseded: AbortSignal;
  readonly stopping: AbortSignal;
  /** See `Database.progress`. */
  readonly progress: (() => string) | undefined;
}

/**
 * Runs an operation within its time limit (TIMELIMIT-1). Later the outcome is `unknown`, and the next inspection shows it: an
 * operation without an end would block all further ones on the member for ever.
 */
export function withDeadline(
  clock: Clock,
  op: MemberOp,
  { timeoutMs, superseded, stopping, progress }: Limits,
  work: (signal: AbortSignal) => Promise<MemberOutcome>,
): Promise<MemberOutcome> {
  const stall = progress && isLimitedByProgress(op) ? watchProgress(timeoutMs, progress, clock) : undefined;
  const limitMs = stall ? timeoutMs + workMaxMs : timeoutMs;
  const interrupted = stall ? AbortSignal.any([superseded, stall.signal]) : superseded;
  const running = work(
    stall ? AbortSignal.any([stopping, interrupted]) : clock.timeout(limitMs, stopping, interrupted),
  );
  return new Promise<MemberOutcome>((resolve) => {
    const settle = (outcome: MemberOutcome) => {
      interrupted.removeEventListener("abort", hurry);
      cancel();
      stall?.[Symbol.dispose]();
      resolve(outcome);
    };
    const giveUp = (because: string) => settle({ kind: "unknown", op: op.kind, because });
    const giveUpAfterMs = limitMs + graceMs + (op.kind === "drain" ? drainExtensionMaxMs : 0);
    let cancel = clock.after(giveUpAfterMs, () => giveUp(`no answer within ${Math.round(giveUpAfterMs)} ms`));
    const hurry = () => {
      cancel();
      cancel = clock.after(graceMs, () =>
        giveUp(`the operation did not report its outcome: ${messageOf(interrupted.reason)}`),
      );
    };
    interrupted.addEventListener("abort", hurry, { once: true });
    running.then(settle, (error: unknown) => giveUp(String(error)));
  });
}

/** Runs one operation on the member, and translates the outcome for the machine. */
export async function runOp(
  { peers, clock }: Pick<AgentParts, "peers" | "clock">,
  unit: MemberParts,
  name: MemberName,
  op: MemberOp,
  signal: AbortSignal,
  progress: (text: string) => void,
): Promise<MemberOutcome> {
  const { database } = unit;
  const plain = (outcome: Outcome<object>): MemberOutcome =>
    outcome.kind === "succeeded" ? { kind: "succeeded", op: op.kind } : { ...outcome, op: op.kind };
  switch (op.kind) {
    case "initialize": {
      const { epoch, restores } = op;
      const outcome = await database.initialize({ epoch, ...(restores && { restores }) }, signal);
      if (outcome.kind !== "succeeded") return { ...outcome, op: op.kind };
      const seen = await database.inspect(1000);
      return {
        kind: "succeeded",
        op: op.kind,
        incarnation: outcome.incarnation,
        position: seen.position,
        timeline: seen.timeline,
      };
    }
    case "rejoin": {
      const { upstream, neighbour, reseed } = op;
      const request = { upstream, neighbour, replace: reseed !== undefined, onProgress: progress };
      const outcome = await database.rejoin(request, signal);
      if (outcome.kind !== "succeeded") return { ...outcome, op: op.kind };
      const lost = outcome.divergence;
      const detail = lost
        ? `${outcome.how}; ${lost.transactions.length} transaction(s) beyond ${lost.forkedAt} kept in ${lost.keptIn}`
        : outcome.how;
      const seen = await database.inspect(1000);
      return {
        kind: "succeeded",
        op: op.kind,
        detail,
        ...(seen.incarnation ? { incarnation: seen.incarnation } : {}),
      };
    }
    case "start-sealed":
    case "seal":
    case "stop-in-order": {
      const outcome =
        op.kind === "seal"
          ? await database.seal({ basis: op.basis }, signal)
          : op.kind === "start-sealed"
            ? await database.startSealed({ basis: op.basis }, signal)
            : await database.stopGracefully(signal);
      return outcome.kind === "succeeded"
        ? { kind: "succeeded", op: op.kind, position: outcome.position }
        : { ...outcome, op: op.kind };
    }
    case "take-wal": {
      const { from: copy, region, ...request } = op;
      const read: ReadWalTail = (from, length, signal) =>
        peers.readWal(region, { copy, from, length }, signal);
      return { ...(await database.takeWal({ ...request, read }, signal)), op: op.kind };
    }
    case "replay-archive": {
      const outcome = await database.replayArchive?.(op, signal);
      if (!outcome) return { kind: "failed", op: op.kind, because: "this member cannot read an archive" };
      if (outcome.kind !== "succeeded") return { ...outcome, op: op.kind };
      const { position, summary: detail } = outcome;
      return { kind: "succeeded", op: op.kind, position, ...(detail !== null && { detail }) };
    }
    case "promote": {
      const outcome = await database.promote(op, signal);
      return { ...outcome, op: op.kind };
    }
    case "switch-data":
      return plain(await database.switchData(op, signal));
    case "follow":
      return plain(await database.follow(op, signal));
    case "set-quorum":
      return plain(await database.setQuorum(op, signal));
    case "freeze":
      return plain(await database.freeze(signal));
    case "thaw":
      return plain(await database.thaw(signal));
    case "prepare-stop": {
      // Sessions that are not ready in time log in after the change.
      if (op.next) await unit.gate?.prepareMoves?.(name, op.next, signal).catch(() => undefined);
      const prepared = await database.prepareStop(signal, op.skipsCheckpoint);
      if (prepared.kind !== "succeeded" || !op.next) return plain(prepared);
      return plain((await database.confirmFlush?.(op.next.member, flushStallMs, signal)) ?? prepared);
    }
    case "restart":
      return plain(await database.restart(op, signal));
    case "end":
      return plain(await database.end(signal));
    case "drain": {
      if (!unit.gate) return { kind: "succeeded", op: op.kind };
      const open = await unit.gate.drain(name, signal, op.isUrgent);
      const left = await unit.gate.sessions(name, clock.timeout(listInPauseWithinMs)).catch(() => []);
      const sessions = describeRisks(left);
      const result = { op: op.kind, ...(sessions !== "" && { sessions }) };
      if (open === 0) return { kind: "succeeded", ...result };
      // The sessions may be waiting for the very standby that is to take over.
      const flushed =
        op.target &&
        (await database.confirmFlush?.(op.target, flushInPauseMs, clock.timeout(2 * flushInPauseMs)));
      if (flushed && flushed.kind !== "succeeded")
        return { kind: "failed", op: op.kind, because: flushed.because, isTargetStalled: true };
      return { kind: "failed", ...result, because: `${open} session(s) still have a transaction open` };
    }
    default:
      return op satisfies never;
  }
}

/**
 * Names the sessions that keep a planned change waiting. A gate that does not respond serves no work that is worth a wait, but it
 * cannot show that no session would break.
 */
export async function blockingSessions(
  { gate }: MemberParts,
  name: MemberName,
  which: "work" | "any",
  signal: AbortSignal,
): Promise<string> {
  try {
    const sessions = (await gate?.sessions(name, signal)) ?? [];
    return describeRisks(which === "work" ? sessions.filter(hasWork) : sessions);
  } catch (error) {
    return which === "work" ? "" : `the gate did not list them: ${messageOf(error)}`;
  }
}
