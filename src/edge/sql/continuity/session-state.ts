/**
 * The state of a PostgreSQL session that outlasts a transaction: the gate's last report, and the changes that the edge has seen since.
 *
 * Changes are applied when PostgreSQL confirms them. Prepared statements are not transactional; settings are (`transaction.ts`).
 */
import type { PreparedStatement, RestorableState } from "../../../core/sql/move.ts";
import { int32, message } from "../../../host/postgres-messages.ts";
import { internalName } from "../protocol/message-splitter.ts";
import { cachedEffects } from "../text/effects.ts";
import { type ClientMessage, clientMessage } from "./client-message.ts";
import { closeStatement, parseIn, sync } from "./wire.ts";

/** What a new session needs. `commands`: messages that repeat the settings made since the report. */
export type StateToRestore = RestorableState & { readonly commands?: string };

export interface SequenceValues {
  /** The values of `currval`, by the OID of the sequence. `lastval` has the key 0. */
  readonly values: Map<string, string>;
  /** Whether the values come from an earlier session, so that the current backend does not have them. */
  isInherited: boolean;
}

/** Drivers keep up to 1000 prepared statements. */
const entriesMax = 1200;
const bytesMax = 1024 * 1024;
const identifiersMax = 5000;
/** Settings that affect how PostgreSQL has parsed earlier statements. */
const lexicalSettings = ["client_encoding", "names", "standard_conforming_strings", "all"];

export class SessionState {
  #report: RestorableState = { settings: [], statements: [], unnamed: null };
  /** Parse messages by the name of their statement. */
  #prepared = new Map<string, ClientMessage>();
  /** What the open transaction has replaced in `prepared`. */
  readonly #replaced = new Map<string, ClientMessage | undefined>();
  /** Messages that repeat a setting, by its key, oldest first. */
  #settings = new Map<string, string>();
  #bytes = 0;
  /** The keywords and identifiers of the statements that ran since the report. */
  readonly identifiers = new Set<string>();
  #lastIdentifiers: readonly string[] | null = null;
  /** Whether this object lists all state of the session. Once false, it stays false until the next report. */
  isKnown = true;
  /** CONTINUITY-7. The sequence values at the start of the open transaction, or null if they are unknown. */
  sequences: SequenceValues | null = null;

  /** Replaces the state with a snapshot that the gate has queried between two transactions. */
  report(snapshot: RestorableState): void {
    // No view lists custom settings, so a report is complete only if it has each one that the edge has seen.
    const reported = new Set(snapshot.settings.map(([name]) => name));
    const overlooked = [...this.#settings.keys()].some((key) =>
      key.split(",").some((name) => name.includes(".") && !reported.has(name)),
    );
    if (overlooked) return;
    this.#reset({ ...snapshot, statements: snapshot.statements.filter(({ name }) => name === "") });
    this.identifiers.clear();
    this.#lastIdentifiers = null;
    this.isKnown = true;
    const named = snapshot.statements.filter(({ name }) => name !== "" && name !== internalName);
    for (const { name, text, types } of snapshot.unnamed === null ? named : [...named, snapshot.unnamed]) {
      const parse = message("P", `${name}\0${text}\0`, types.length, ...types.map(int32));
      this.prepare(name, clientMessage(parse.toString("latin1")));
    }
    this.endTransaction();
  }

  prepared(name: string): ClientMessage | undefined {
    return this.#prepared.get(name);
  }

  /** Without `parse`, the statement is removed. */
  prepare(name: string, parse?: ClientMessage): void {
    const before = this.#prepared.get(name);
    if (before === undefined && parse === undefined) return;
    if (!this.#replaced.has(name)) this.#replaced.set(name, before);
    if (parse === undefined) this.#prepared.delete(name);
    else this.#prepared.set(name, parse);
    this.#grow((parse?.text.length ?? 0) - (before?.text.length ?? 0));
  }

  /** A Close message also removes a statement of SQL's PREPARE, which the report would create again. */
  close(name: string): void {
    const isReported = ({ text }: PreparedStatement) =>
      cachedEffects.ofStatement(text).commands[0]?.name === name;
    if (this.#report.statements.some(isReported)) this.isKnown = false;
    this.prepare(name);
  }

  /** Applies DEALLOCATE. An empty name means ALL. Statements of SQL's PREPARE are known only by their text. */
  deallocate(name: string): void {
    if (this.#report.statements.length > 0) this.isKnown = false;
    for (const one of name === "" ? [...this.#prepared.keys()] : [name]) if (one !== "") this.prepare(one);
  }

  /** Applies UNLISTEN. The last report may contain LISTEN statements, which would then be outdated. */
  unlisten(): void {
    if (this.#report.statements.length > 0) this.isKnown = false;
  }

  discardAll(): void {
    const unnamed = this.#prepared.get("");
    this.#reset({ settings: [], defaults: this.#report.defaults ?? [], statements: [], unnamed: null });
    this.prepare("", unnamed);
  }

  /** A transaction with this setting has committed. */
  set(key: string, command: string): void {
    if (key.split(",").some((name) => lexicalSettings.includes(name)) && this.#hasEscapesOrNonAscii)
      this.isKnown = false;
    const before = this.#settings.get(key) ?? "";
    this.#settings.delete(key);
    this.#settings.set(key, command);
    this.#grow(command.length - before.length);
  }

  addIdentifiers(identifiers: readonly string[]): void {
    if (identifiers === this.#lastIdentifiers) return;
    this.#lastIdentifiers = identifiers;
    for (const identifier of identifiers)
      if (this.identifiers.size < identifiersMax) this.identifiers.add(identifier);
      else this.isKnown = false;
  }

  endTransaction(): void {
    if (this.#replaced.size > 0) this.#replaced.clear();
  }

  /** The state when the open transaction began. */
  beforeTransaction(): SessionState {
    const state = new SessionState();
    state.#report = this.#report;
    for (const [key, command] of this.#settings) state.set(key, command);
    for (const [name, parse] of new Map([...this.#prepared, ...this.#replaced])) state.prepare(name, parse);
    state.isKnown = this.isKnown;
    state.sequences = this.sequences;
    state.endTransaction();
    return state;
  }

  /** The names of the statements that the open transaction has prepared or removed. */
  get changedNames(): readonly string[] {
    return [...this.#replaced.keys()];
  }

  /** Returns the messages that make the prepared statement `name` in another session match this one, by recreating or closing it. */
  requestToPrepare(name: string): string {
    return closeStatement(name) + (this.#prepared.get(name)?.text ?? "") + sync;
  }

  get stateToRestore(): StateToRestore {
    const all = [...this.#prepared].map(([name, { text }]) => preparedIn(name, text));
    return {
      ...this.#report,
      statements: [...this.#report.statements, ...all.filter(({ name }) => name !== "")],
      unnamed: all.find(({ name }) => name === "") ?? null,
      commands: [...this.#settings.values()].join(""),
    };
  }

  get #hasEscapesOrNonAscii(): boolean {
    const named = [...this.#prepared].flatMap(([name, { text }]) =>
      name === "" ? [] : preparedIn(name, text).text,
    );
    // The length fields of the message headers are removed, because they can contain any byte.
    const commands = [...this.#settings.values()].map((command) => command.replace(/\0\0./gs, ""));
    return [...named, ...commands].some((text) => /[\\\x80-\xff]/.test(text));
  }

  #reset(report: RestorableState): void {
    this.#report = report;
    this.#prepared = new Map();
    this.#settings = new Map();
    this.#replaced.clear();
    this.#bytes = 0;
  }

  #grow(bytes: number): void {
    this.#bytes += bytes;
    const entries = Math.max(this.#prepared.size + this.#settings.size, this.#replaced.size);
    if (entries <= entriesMax && this.#bytes <= bytesMax) return;
    this.#reset(this.#report);
    this.isKnown = false;
  }
}

function preparedIn(name: string, parse: string): PreparedStatement {
  return { ...parseIn(parse.slice(5)), name };
}
