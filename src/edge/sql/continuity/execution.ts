/**
 * Applies the messages that PostgreSQL has completed to the session's state and its transaction, and predicts which statements later
 * messages will execute.
 */
import { mentionsCommitLevel } from "../text/effects.ts";
import type { ClientMessage } from "./client-message.ts";
import type { SequenceUse } from "./sequence-values.ts";
import type { SessionState } from "./session-state.ts";
import { isSequenceQuery, opaque, type Statement } from "./statement.ts";
import { type JournalBudget, Transaction } from "./transaction.ts";
import { bind, encodeMessage, execute, parse } from "./wire.ts";

interface Portal {
  readonly parse: ClientMessage | undefined;
  readonly bind: string;
}

const portalsMax = 1000;
const settingsMax = 100;

/** A map from statement or portal names. It allocates lazily, because most requests use only the unnamed statement and portal. */
class ByName<T> {
  #unnamed: T | undefined;
  #named: Map<string, T | undefined> | undefined;

  get size(): number {
    return this.#named?.size ?? 0;
  }

  get(name: string): T | undefined {
    return name === "" ? this.#unnamed : this.#named?.get(name);
  }

  set(name: string, value: T | undefined): void {
    if (name === "") this.#unnamed = value;
    else if (value === undefined) this.#named?.delete(name);
    else this.#named = (this.#named ?? new Map()).set(name, value);
  }

  clear(): void {
    this.#unnamed = this.#named = undefined;
  }
}

export class Execution {
  readonly state: SessionState;
  readonly sequenceUse: SequenceUse;
  readonly #budget: JournalBudget;
  readonly #portals = new ByName<Portal>();
  transaction: Transaction;
  /** The timeline of the current backend, or null if no ticket has shown it yet. */
  timeline: number | null = null;
  /** Statements of the current Query that have completed. */
  #completed = 0;

  constructor(state: SessionState, budget: JournalBudget, sequenceUse: SequenceUse) {
    this.sequenceUse = sequenceUse;
    this.state = state;
    this.#budget = budget;
    this.transaction = new Transaction(budget);
  }

  /** The statements that these messages execute if they come next, with `sync` wherever PostgreSQL commits outside a block. */
  predict(messages: readonly ClientMessage[]): readonly (Statement | "sync")[] {
    const found: (Statement | "sync")[] = [];
    const parsed = new ByName<readonly Statement[]>();
    const bound = new ByName<readonly Statement[]>();
    for (const { type, statementName: name, portalName, statements } of messages) {
      if (type === "Q")
        found.push(...statements.slice(0, portalsMax), statements.length > portalsMax ? opaque : "sync");
      else if (type === "S") found.push("sync");
      else if (type === "F") found.push(opaque);
      else if (type === "P") {
        // If the name is in use, the Parse fails and a later request executes the older statement.
        const isInUse =
          name !== "" && (this.state.prepared(name) !== undefined || parsed.get(name) !== undefined);
        parsed.set(name, isInUse ? [opaque] : statements);
      } else if (type === "B") {
        bound.set(portalName, parsed.get(name) ?? this.state.prepared(name)?.statements ?? [opaque]);
      } else if (type === "E") {
        const executed = bound.get(portalName) ?? this.#portals.get(portalName)?.parse?.statements;
        found.push(...(executed ?? [opaque]));
      }
    }
    return found;
  }

  /** The response to an extended-protocol message is complete, without an error. */
  completed(message: ClientMessage, response: string): void {
    const { type, text, statementName, portalName } = message;
    if (type === "P") this.state.prepare(statementName, message);
    else if (type === "B") {
      if (mentionsCommitLevel(text)) this.state.isKnown = false;
      if (this.#portals.size >= portalsMax) this.#portals.clear();
      this.#portals.set(portalName, { parse: this.state.prepared(statementName), bind: text });
    } else if (type === "C") {
      if (message.isForPortal) this.#portals.set(portalName, undefined);
      else this.state.close(statementName);
    } else if (type === "E") {
      const portal = this.#portals.get(portalName);
      for (const statement of portal?.parse?.statements ?? [opaque]) {
        this.#recordExecution(statement);
        this.#succeeded(
          statement,
          response,
          statement.kind === "setting" && portal ? messagesToRepeat(portal) : "",
        );
      }
    }
  }

  /** Handles a CommandComplete in the response to a Query. */
  completedInQuery({ statements }: ClientMessage, response: string): void {
    const statement = statements[this.#completed++] ?? opaque;
    this.#recordExecution(statement);
    const command = statement.kind === "setting" ? parse("", statement.sql) : "";
    this.#succeeded(statement, response, command && command + bind("", "") + execute(""));
  }

  failed(message: ClientMessage): void {
    const { type, statementName, statements } = message;
    this.transaction.hasRolledBack = true;
    if (type === "P" && statementName === "") this.state.prepare("");
    // Not all effects of a function are rolled back: a session-level advisory lock stays.
    const executed = type === "E" ? this.predict([message]) : statements.slice(this.#completed);
    if (type === "E" || type === "Q")
      for (const one of executed) if (one !== "sync") this.#recordExecution(one);
  }

  /** Handles the ReadyForQuery that responds to a client message. */
  ready({ type }: ClientMessage, status: string): void {
    const { transaction, state } = this;
    this.#completed = 0;
    if (type === "Q") state.prepare("");
    else if (type === "F") this.#recordExecution(opaque);
    transaction.isInBlock = status !== "I";
    transaction.isAborted = status === "E";
    if (transaction.isInBlock) return;
    if (!transaction.hasRolledBack)
      for (const [key, command] of transaction.settings) state.set(key, command);
    else if (transaction.hasCommitted && transaction.settings.length > 0) state.isKnown = false;
    if (transaction.hasRolledBack) state.sequences = null;
    else if (transaction.sequences !== "unchanged") state.sequences = transaction.sequences;
    state.endTransaction();
    this.#portals.clear();
    transaction.dropJournal();
    this.transaction = new Transaction(this.#budget);
  }

  #recordExecution(statement: Statement): void {
    const { kind, identifiers } = statement;
    this.transaction.recordStatement(statement);
    if (kind === "opaque") this.state.isKnown = false;
    if (isSequenceQuery(statement) && this.sequenceUse.calledFunction !== "currval")
      this.sequenceUse.calledFunction = statement.name === "currval" ? "currval" : "lastval";
    this.state.addIdentifiers(identifiers);
  }

  #succeeded({ kind, name, modes }: Statement, response: string, command: string): void {
    const { transaction, state } = this;
    if (modes !== undefined)
      transaction.modes = [...transaction.modes.filter((mode) => !modes.includes(mode)), ...modes];
    if (kind === "begin") transaction.isInBlock = true;
    else if (kind === "rollback-to") transaction.hasRolledBack = true;
    else if (kind === "commit" || kind === "rollback") {
      transaction.hasEnded = true;
      transaction.isInBlock = false;
      // The COMMIT of a failed block responds with ROLLBACK.
      if (response.startsWith("COMMIT", 5)) transaction.hasCommitted = true;
      else transaction.hasRolledBack = true;
    } else if (kind === "deallocate") state.deallocate(name);
    else if (kind === "unlisten") state.unlisten();
    else if (kind === "discard-all") {
      state.discardAll();
      transaction.hasEnded = true;
    } else if (kind === "setting") {
      if (transaction.hasEnded || transaction.settings.length >= settingsMax) state.isKnown = false;
      else transaction.settings.push([name, command]);
    }
  }
}

/** Messages that execute the same statement with the same parameters, as the unnamed statement and portal. */
function messagesToRepeat({ parse: parsed, bind: bound }: Portal): string {
  const text = parsed?.text ?? "";
  const parameters = bound.slice(bound.indexOf("\0", bound.indexOf("\0", 5) + 1));
  return (
    encodeMessage("P", text.slice(text.indexOf("\0", 5))) +
    encodeMessage("B", `\0${parameters}`) +
    execute("")
  );
}
