/**
 * Confirms, replays or rolls back an interrupted transaction in a new session, which starts with the state from before that
 * transaction.
 *
 * - CONTINUITY-6. A transaction is replayed one request at a time, and each response must equal what the client has received. Requests
 *   without a response, such as the COMMIT, follow only after that. Otherwise the replay is rolled back, and the client gets SQLSTATE
 *   40001.
 * - CONTINUITY-18. A statement runs again only if all code that it can reach is known to have no effect outside its transaction. Otherwise
 *   the connection is reset, because an error such as 40001 would say that nothing has happened.
 * - A recovery commits no client write and sends no response until it is complete, so it can restart at another primary.
 */
import { serializationFailure } from "../session-end.ts";
import { StateResponse } from "../state-query.ts";
import { type Interruption, needsCheck } from "./interruption.ts";
import { evaluateRecoveryCheck, type RecoveryCheckResult, recoveryCheck } from "./recovery-check.ts";
import {
  type Failover,
  mayHaveCrashedServer,
  type RollbackCause,
  replayRefusal,
  summaryOf,
} from "./replay-rules.ts";
import type { Request } from "./request.ts";
import { ResponseDigest } from "./response-digest.ts";
import { type CommitOutcome, commitOutcomeOf } from "./ticket.ts";
import { failingParse, type Tracker } from "./tracker.ts";
import { encodeMessage, flush, internalStatement, sync } from "./wire.ts";

export type RecoveryOutcome =
  | { readonly kind: "closed"; readonly because: string; readonly isOutcomeUnknown?: true }
  | {
      /** `resumed`: the session was between transactions. `rolled-back`: the client gets 40001. */
      readonly kind: "resumed" | "committed" | "replayed" | "rolled-back";
      readonly toClient: string;
      /** The client's requests that are still to be sent. */
      readonly requests: string;
      /** Why the transaction was rolled back. */
      readonly cause?: RollbackCause;
    };

/** Each `yield` waits for more from PostgreSQL. */
type Coroutine<T> = Generator<void, T, void>;

const idle = encodeMessage("Z", "I");
const notPrepared = closed("a statement of its transaction cannot be prepared again");
const run = (sql: string): string => internalStatement(sql).join("") + sync;
const textOf = (requests: readonly Request[]): string => requests.map(({ text }) => text).join("");

export class Recovery {
  readonly #interruption: Interruption;
  readonly #tracker: Tracker;
  readonly #coroutine: Coroutine<RecoveryOutcome>;
  /** Collects the response to the recovery check while that query runs. */
  #checkResponse: StateResponse | null = null;
  #onResponse: (text: string) => void = () => undefined;

  /** `tracker` follows the new session, and its client output must be passed to `responded`. `toServer` bypasses the tracker. */
  constructor(
    interruption: Interruption,
    tracker: Tracker,
    failover: Failover,
    toServer: (text: string) => void,
  ) {
    this.#interruption = interruption;
    this.#tracker = tracker;
    this.#coroutine = this.#recover(failover, toServer);
  }

  /** Call it first with an empty string, and then with each chunk from PostgreSQL. Returns null while the recovery continues. */
  advance(chunk: string): RecoveryOutcome | null {
    if (this.#checkResponse === null) this.#tracker.fromServer(chunk);
    else if (this.#checkResponse.read(Buffer.from(chunk, "latin1")).isComplete) this.#checkResponse = null;
    return this.#coroutine.next().value ?? null;
  }

  responded(text: string): void {
    this.#onResponse(text);
  }

  *#recover(failover: Failover, toServer: (text: string) => void): Coroutine<RecoveryOutcome> {
    const { hasWork, commit, transaction } = this.#interruption;
    const resumed = { kind: "resumed", toClient: "", requests: "" } as const;
    if (!needsCheck(this.#interruption)) return resumed;
    const check = yield* this.#check(failover, toServer);
    if (check === null) return closed("the next primary did not respond to the recovery check");
    if (check.outsideEffectSource !== null) {
      const because = `${check.outsideEffectSource} may have had an effect outside its transaction`;
      return { kind: "closed", because, isOutcomeUnknown: true };
    }
    if (check.sessionStateSetter !== null)
      return closed(`${check.sessionStateSetter} may keep state in the session`);
    if (check.nonWalTable !== null)
      return closed(`it may have used a foreign or unlogged table: ${check.nonWalTable}`);
    if (!hasWork) return resumed;
    if (commit.kind === "reads" && check.sideEffectSource !== null)
      return closed(`the transaction may have committed an effect of ${check.sideEffectSource}`);
    if (commit.kind === "ticket") {
      const commitOutcome: CommitOutcome = check.ticket
        ? commitOutcomeOf(commit.ticket, { ...check.ticket, forks: failover.forks })
        : "unknown";
      const mayLackRecord =
        commitOutcome === "committed" && commit.response === null && check.hasInsteadTrigger;
      if (commitOutcome === "unknown" || mayLackRecord)
        return closed("the outcome of its commit cannot be proven");
      if (commitOutcome === "committed") return yield* this.#confirm(commit.response);
    }
    if (mayHaveCrashedServer(this.#interruption, failover))
      return closed("its statement may have crashed the server");
    const refusal = replayRefusal(this.#interruption, check, failover);
    return yield* refusal === null ? this.#replay(transaction.journal ?? []) : this.#rollBack(refusal);
  }

  *#check({ effects }: Failover, toServer: (text: string) => void): Coroutine<RecoveryCheckResult | null> {
    if (effects === null) return null;
    const response = new StateResponse();
    this.#checkResponse = response;
    toServer(recoveryCheck(this.#interruption).toString("latin1"));
    while (this.#checkResponse !== null) yield;
    return response.items === null || response.hasFailed
      ? null
      : evaluateRecoveryCheck(this.#interruption, effects, response.items);
  }

  /** The transaction has committed. `response`: see `CommitInFlight`. */
  *#confirm(response: string | null): Coroutine<RecoveryOutcome> {
    const { transaction, pending } = this.#interruption;
    if (transaction.settings.length > 0) {
      const commands = transaction.settings.map(([, command]) => command).join("");
      if (transaction.hasRolledBack || (yield* this.#exchange(commands + sync)) === null)
        return closed("the settings of its transaction cannot be restored");
    }
    if (!(yield* this.#restorePrepared([]))) return notPrepared;
    // CONTINUITY-7.
    if (transaction.sequences !== "unchanged")
      this.#tracker.execution.state.sequences = transaction.sequences && {
        ...transaction.sequences,
        isInherited: true,
      };
    if (response !== null) return { kind: "committed", toClient: response + idle, requests: "" };
    // The client's own request commits an empty transaction, so the response has the form that it expects.
    const toClient = (yield* this.#exchange(run("begin"))) && (yield* this.#exchange(textOf(pending)));
    return toClient === null
      ? closed("its COMMIT could not be answered")
      : { kind: "committed", toClient, requests: "" };
  }

  *#replay(journal: readonly Request[]): Coroutine<RecoveryOutcome> {
    const { transaction, pending } = this.#interruption;
    transaction.isRetry = true;
    this.#tracker.execution.transaction.isRetry = true;
    for (const request of journal)
      if ((yield* this.#replayAndCompare(request, true)) !== "")
        return yield* this.#rollBack(this.#mismatchCause(request));
    const [first, ...others] = pending;
    if (first === undefined || first.delivered.bytes === 0)
      return { kind: "replayed", toClient: "", requests: textOf(pending) };
    const toClient = yield* this.#replayAndCompare(first, false);
    if (toClient === null) return yield* this.#rollBack(this.#mismatchCause(first));
    return { kind: "replayed", toClient, requests: textOf(others) };
  }

  #mismatchCause({ messages }: Request): RollbackCause {
    const statement = this.#tracker.execution.predict(messages).find((one) => one !== "sync");
    return { code: "differs", because: `the response to ${summaryOf(statement)} differs` };
  }

  /** Returns what follows the part of the response that the client has, or null if that part differs. */
  *#replayAndCompare({ text, messages, delivered }: Request, isComplete: boolean): Coroutine<string | null> {
    const digest = new ResponseDigest();
    let rest = "";
    this.#onResponse = (response) => {
      const wanted = delivered.bytes - digest.bytes;
      digest.add(response.slice(0, wanted));
      // If the original response was complete, any additional byte is a difference.
      if (!isComplete || rest === "") rest += response.slice(wanted);
    };
    this.#tracker.fromClient("SQH".includes(messages.at(-1)?.type ?? "") ? text : text + flush);
    while (this.#tracker.pending.size > 0 && (isComplete || digest.bytes < delivered.bytes)) yield;
    return digest.equals(delivered) ? rest : null;
  }

  *#rollBack(cause: RollbackCause): Coroutine<RecoveryOutcome> {
    const { transaction, pending, pendingStatements, isMidResponse, withheld } = this.#interruption;
    // Without its block, the requests that a client has sent behind a failed BEGIN would commit one by one.
    const needsBlock = transaction.isInBlock || pendingStatements.some(({ kind }) => kind === "begin");
    const { execution } = this.#tracker;
    const replayed = execution.state.changedNames;
    // Outside a block only an error keeps the Sync from committing.
    if (!this.#tracker.isIdle) yield* this.#exchange(failingParse + sync);
    if (execution.transaction.isInBlock) yield* this.#exchange(run("rollback"));
    if (!(yield* this.#restorePrepared(replayed))) return notPrepared;
    // ROLLBACK AND CHAIN passes the modes on to the next transaction.
    const begin = run(["begin", ...transaction.modes].join(" "));
    if (!this.#tracker.isIdle || (needsBlock && (yield* this.#exchange(begin)) === null))
      return closed("its replay could not be rolled back");
    // ReadyForQuery must keep reporting a block that had already failed.
    if (transaction.isAborted) yield* this.#exchange(failingParse + sync);
    execution.transaction.isRetry = true;
    this.#tracker.abort(serializationFailure.toString("latin1"), isMidResponse);
    // The client must learn which of its statements were prepared.
    return { kind: "rolled-back", toClient: withheld, requests: textOf(pending), cause };
  }

  /** Prepared statements outlast a rollback. Returns false if PostgreSQL refuses a named one, which may have depended on a SET LOCAL. */
  *#restorePrepared(extraNames: readonly string[]): Coroutine<boolean> {
    const { state } = this.#interruption;
    const names = new Set([...state.changedNames, ...extraNames]);
    // Drivers parse the unnamed statement for each use, so its loss is no reason to close the session.
    if (names.delete("")) yield* this.#exchange(state.requestToPrepare(""));
    return (yield* this.#exchange([...names].map((name) => state.requestToPrepare(name)).join(""))) !== null;
  }

  /** Sends the requests and returns their response, or null if it contains an ErrorResponse. */
  *#exchange(requests: string): Coroutine<string | null> {
    let response: string | null = "";
    // Discard the rest of a response that differed, which may be long.
    this.#onResponse = () => undefined;
    while (this.#tracker.pending.size > 0) yield;
    this.#onResponse = (text) => {
      response = text[0] === "E" || response === null ? null : response + text;
    };
    this.#tracker.fromClient(requests);
    while (this.#tracker.pending.size > 0) yield;
    return response;
  }
}

function closed(because: string): RecoveryOutcome {
  return { kind: "closed", because };
}
