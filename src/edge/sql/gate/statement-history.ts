/**
 * What the gate records from the statements that it forwards, because PostgreSQL does not list it.
 *
 * No view shows custom settings (`SET app.tenant`), so their names are collected here and their values queried later. No view shows the
 * unnamed prepared statement either. The words (keywords and identifiers) of the statements show which functions the session can have
 * called (`catalog.ts`).
 */
import type { StateItem } from "../../../core/sql/move.ts";
import { reportRequest } from "../continuity/tracker.ts";
import { parseIn } from "../continuity/wire.ts";
import {
  code,
  cstringAt,
  internalName,
  isInternalNameAt,
  type MessageTap,
  typeSet,
} from "../protocol/message-splitter.ts";
import { isAsynchronousLevel } from "../protocol/startup-packet.ts";
import { detached } from "../text/cache.ts";
import {
  afterSetting,
  cachedEffects,
  marker,
  type TextEffects,
  unknownEffects,
  warningsSetting,
} from "../text/effects.ts";

/** A word that every request uses. It stands for operators, policies and other objects that a statement need not name. */
export const anyStatement = "(any statement)";

const [query, parse, bind] = [..."QPB"].map(code);
const reportComment = `-- ${reportRequest}`;
const namesMax = 50;
/** This many words take about 300 KB. */
const wordsMax = 5000;
/** The round number of words that count as used in every round, such as those of a named prepared statement. */
const everyRound = 2 ** 30 - 1;
/** The OIDs of `setseed` and `set_config`, and the first OID that is not PostgreSQL's own. */
const settingFunctions = [1599, 2078];
const firstUserOid = 16_384;
const warningsName = Buffer.from(warningsSetting).map((byte) => byte | 0x20);

export class StatementHistory implements MessageTap {
  readonly types = typeSet("QPBF");
  /** The edge has requested a state report, and has not received it. */
  wantsReport = false;
  /** STATEQUERY-2. The client may have set a WAL position that the gate has not checked. */
  hasNewPosition = false;
  /** A statement may have changed the catalog, and the gate has not announced that. */
  hasChangedCatalog = false;
  /** Whether the client has set `synchronous_commit` below `on`, or null if it has not set it. */
  isAsynchronous: boolean | null = null;
  readonly #names = new Set<string>();
  /** The last round in which each word was used. A round lasts until the session is idle. */
  readonly #words = new Map<string, number>([[anyStatement, everyRound]]);
  #round = 0;
  #isRoundOver = false;
  /** Old words were dropped to bound the memory. */
  #hasEvictedWords = false;
  /** The body of the Parse message that created the unnamed statement. */
  #unnamed: string | null = null;
  #unnamedEffects: TextEffects | null = null;
  /** Prepared statements that set `holdfast.after`, or a setting whose name is a parameter. */
  readonly #positionSetters = new Map<string, "always" | "by-parameter">();

  /** The names of the custom settings that the statements have set. */
  get settingNames(): readonly string[] {
    return [...this.#names];
  }

  /** The unnamed prepared statement as a state item, or an empty list if there is none. */
  get unnamed(): readonly StateItem[] {
    if (this.#unnamed === null) return [];
    const { text, types } = parseIn(this.#unnamed);
    return [{ what: "unnamed", name: "", value: text, types }];
  }

  get hidesState(): boolean {
    return this.#words.has(marker.hidesState);
  }

  /** Whether any statement since the login may have used the word. */
  hasEverUsed(word: string): boolean {
    return this.#hasEvictedWords || this.#words.has(word);
  }

  /** Whether a statement of this round, or a prepared statement, uses one of the words. */
  uses(words: ReadonlySet<string>): boolean {
    const round = this.#isRoundOver ? everyRound : this.#round;
    for (const word of words.size < this.#words.size ? words : this.#words.keys())
      if (round <= (this.#words.get(word) ?? -1) && words.has(word)) return true;
    return false;
  }

  /** The session is idle, and its last response is safe to forward. */
  endRound(): void {
    this.#isRoundOver = true;
  }

  message(type: number, bytes: Buffer, from: number, to: number, isWhole: boolean): void {
    if (this.#isRoundOver) this.#round = (this.#round + 1) % everyRound;
    this.#isRoundOver = false;
    // Of the edge's own statements only the report request matters, which is a comment.
    if (
      type === parse &&
      isInternalNameAt(bytes, from) &&
      bytes[from + internalName.length + 1] !== code("-")
    )
      return;
    if (type === query) {
      this.#unnamed = this.#unnamedEffects = null;
      this.#add(
        isWhole ? cachedEffects.ofQuery(bytes.toString("latin1", from, to - 1)) : unknownEffects,
        null,
      );
    } else if (type === parse) this.#parse(bytes.toString("latin1", from, to), isWhole);
    else {
      if (mentionsWarnings(bytes, from, to)) this.#use(marker.hidesWarnings, this.#round);
      if (type === bind) this.#bind(bytes, from, to);
      else if (from + 4 <= to) this.#call(bytes.readUInt32BE(from));
    }
  }

  #parse(body: string, isWhole: boolean): void {
    const { name, text } = parseIn(body);
    if (text === reportComment) this.wantsReport = true;
    if (name === internalName) return;
    const effects = isWhole ? cachedEffects.ofStatement(text) : unknownEffects;
    if (name === "") {
      this.#unnamed = isWhole ? body : null;
      this.#unnamedEffects = effects;
    }
    if (this.#positionSetters.size > 0) this.#positionSetters.delete(name);
    this.#add(effects, name);
  }

  #bind(bytes: Buffer, from: number, to: number): void {
    const nameAt = from + cstringAt(bytes, from, to).length + 1;
    // The unnamed statement may be from an earlier round.
    const unnamed = bytes[nameAt] === 0 ? this.#unnamedEffects : null;
    if (unnamed !== null) {
      for (const word of unnamed.words) this.#use(word, this.#round);
      this.hasChangedCatalog ||= unnamed.changesCatalog;
    }
    if (this.#positionSetters.size === 0) return;
    const sets = this.#positionSetters.get(cstringAt(bytes, nameAt, to));
    this.hasNewPosition ||=
      sets === "by-parameter"
        ? bytes.toString("latin1", from, to).toLowerCase().includes(afterSetting)
        : sets === "always";
  }

  /** Records a FunctionCall message. */
  #call(oid: number): void {
    if (firstUserOid <= oid || settingFunctions.includes(oid)) this.#use(marker.hidesState, this.#round);
  }

  /** `statement` is the statement name in a Parse message, or null for a simple query. */
  #add({ words, assignments, isStored, changesCatalog }: TextEffects, statement: string | null): void {
    if (statement || isStored) for (const word of words) this.#use(word, everyRound);
    else if (statement === null || words === unknownEffects.words)
      for (const word of words) this.#use(word, this.#round);
    this.hasChangedCatalog ||= changesCatalog;
    for (const { name, value } of assignments) {
      if (name === "synchronous_commit" && value !== null) this.isAsynchronous = isAsynchronousLevel(value);
      if (name === afterSetting) this.hasNewPosition = true;
      if (statement !== null && (name ?? afterSetting) === afterSetting)
        this.#addPositionSetter(statement, name !== null);
      if (name?.includes(".") && !this.#names.has(name)) this.#addName(name);
    }
  }

  #addPositionSetter(statement: string, isCertain: boolean): void {
    const setters = this.#positionSetters;
    // Some drivers use a new name for each execution.
    if (wordsMax <= setters.size) setters.delete(setters.keys().next().value ?? "");
    if (isCertain || !setters.has(statement))
      setters.set(detached(statement), isCertain ? "always" : "by-parameter");
  }

  #addName(name: string): void {
    if (this.#names.size < namesMax) this.#names.add(detached(name));
    else this.#use(marker.hidesState, this.#round);
  }

  #use(word: string, round: number): void {
    const last = this.#words.get(word);
    if (last === undefined) {
      if (wordsMax <= this.#words.size) this.#evictOldWords();
      this.#words.set(detached(word), round);
    } else if (last !== everyRound) this.#words.set(word, round);
  }

  /** Evicts words to bound memory. If words that are still in use are evicted too, the session is treated as if they had every effect. */
  #evictOldWords(): void {
    const words = this.#words;
    const dropBefore = (round: number) => {
      for (const [word, last] of words)
        if (last < round && word !== anyStatement && !unknownEffects.words.has(word)) words.delete(word);
    };
    this.#hasEvictedWords = true;
    dropBefore(this.#round);
    for (const round of [this.#round, everyRound]) {
      if (words.size < 0.8 * wordsMax) return;
      dropBefore(round + 1);
      for (const word of [marker.hidesWarnings, marker.writes])
        words.set(word, Math.max(round, words.get(word) ?? 0));
    }
  }
}

/**
 * Searches for `client_min_messages`, ignoring case. The first letter of the name occurs in it only once, so the search never has to go
 * back.
 */
function mentionsWarnings(bytes: Buffer, from: number, to: number): boolean {
  let matched = 0;
  for (let at = from; at < to && matched < warningsName.length; at++) {
    const byte = (bytes[at] as number) | 0x20;
    matched = byte === warningsName[matched] ? matched + 1 : Number(byte === warningsName[0]);
  }
  return matched === warningsName.length;
}
