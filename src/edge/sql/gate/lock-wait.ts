/**
 * Decides whether a session's next requests must wait because they may take a lock (GATE-8).
 *
 * Example: a worker holds a job with `FOR UPDATE SKIP LOCKED`, and its region is cut off. The successor opens after 2 s, but the old
 * gate closes that worker's session only after 4.8 s. If the successor granted the lock in between, two workers would run the job.
 *
 * The analysis must be cautious, and need not be exact: a needless wait costs a statement a few seconds, once per failover.
 */
import type { BorrowedBytes } from "../../clients/shared-read-buffer.ts";
import type { IdentifiersByEffect } from "../catalog/call-graph.ts";
import { observedMessage } from "../continuity/client-message.ts";
import { type MessageObserver, MessageSplitter, typeSet } from "../protocol/message-splitter.ts";
import { anyStatement, type TextEffects, unknownEffects } from "../text/effects.ts";
import { firstUserOid, isAdvisoryLockOid } from "../text/functions.ts";

export class LockWait implements MessageObserver {
  readonly types = typeSet("QPBF");
  readonly #splitter = new MessageSplitter(() => undefined, this);
  /** A prepared statement waits when it runs. Otherwise one such statement would keep a moved session from being restored. */
  readonly #prepared = new Map<string, TextEffects>();
  /** What the requests would run that have arrived since the last release. */
  readonly #pending = new Set<TextEffects>();

  /** Must be called with every byte after the startup packet, before it is forwarded. */
  received(chunk: BorrowedBytes): void {
    this.#splitter.feed(chunk);
  }

  get hasPending(): boolean {
    return this.#pending.size > 0;
  }

  /** Whether the received requests may be forwarded. `effects` is undefined if the catalog could not be read. */
  tryRelease(effects: IdentifiersByEffect | undefined): boolean {
    for (const statement of this.#pending) if (!effects || mayLock(statement, effects)) return false;
    this.#pending.clear();
    return true;
  }

  message(type: number, bytes: BorrowedBytes, from: number, to: number, isComplete: boolean): void {
    const message = observedMessage(type, bytes, from, to, isComplete);
    if (message.type === "Q") this.#run(message.effects);
    else if (message.type === "P") this.#prepared.set(message.statementName, message.effects);
    else if (message.type === "B") this.#runPrepared(message.statementName);
    else {
      const oid = from + 4 <= to ? bytes.readUInt32BE(from) : 0;
      if (firstUserOid <= oid || isAdvisoryLockOid(oid)) this.#run(unknownEffects);
    }
  }

  /** The gate has not seen the text of a statement that a function has prepared. */
  #runPrepared(name: string): void {
    this.#run(this.#prepared.get(name) ?? unknownEffects);
  }

  #run(statement: TextEffects): void {
    if (this.#pending.has(statement)) return;
    const { commands } = statement;
    const onlyPrepares = commands.length > 0 && commands.every((command) => command?.kind === "prepare");
    if (!onlyPrepares) this.#pending.add(statement);
    // EXPLAIN and CREATE TABLE AS can run a prepared statement too.
    if (statement.identifiers.has("execute") && commands.includes(null)) this.#pending.add(unknownEffects);
    for (const command of commands) {
      if (command?.kind === "prepare") this.#prepared.set(command.name, { ...statement, commands: [] });
      else if (command?.kind === "execute") this.#runPrepared(command.name);
    }
  }
}

/** A change of the catalog waits too, so that one analysis of the catalog stays valid until the wait is over. */
function mayLock({ identifiers, changesCatalog }: TextEffects, effects: IdentifiersByEffect): boolean {
  const uses = (names: ReadonlySet<string>) => names.has(anyStatement) || !names.isDisjointFrom(identifiers);
  return changesCatalog || uses(effects.takesLock) || (uses(effects.mayWrite) && uses(effects.locksOnWrite));
}
