/**
 * What the gate records from the statements that it forwards, because PostgreSQL does not list it.
 *
 * No view shows custom settings (`SET app.tenant`), so their names are collected here and their values queried later. No view shows the
 * unnamed prepared statement either. The identifiers (including keywords) of the statements show which functions the session can have
 * called (`catalog.ts`).
 */

import type { InstantMs } from "../../../core/model/time.ts";
import type { StateItem } from "../../../core/sql/move.ts";
import { monotonicNow } from "../../../host/monotonic.ts";
import type { BorrowedBytes } from "../../clients/shared-read-buffer.ts";
import { type ClientMessage, observedMessage } from "../continuity/client-message.ts";
import { reportRequest } from "../continuity/tracker.ts";
import { parseIn } from "../continuity/wire.ts";
import { internalName, type MessageObserver, typeSet } from "../protocol/message-splitter.ts";
import { isAsynchronousLevel } from "../protocol/startup-packet.ts";
import { copyString } from "../text/cache.ts";
import {
  anyStatement,
  marker,
  messageLevelSetting,
  minLsnSetting,
  setsMinLsn,
  type TextEffects,
  temporaryWords,
  unknownEffects,
} from "../text/effects.ts";
import { firstUserOid } from "../text/functions.ts";
import { BackendSignals } from "./backend-signals.ts";

const reportComment = `-- ${reportRequest}`;
const settingNamesMax = 50;
/** This many identifiers take about 300 KB. */
const identifiersMax = 5000;
/** These are never evicted, so that their absence proves something in any session. */
const permanentIdentifiers: ReadonlySet<string> = new Set([anyStatement, ...unknownEffects.identifiers]);
/** The period number of identifiers that always count as used, such as those of a named prepared statement. */
const everyPeriod = 2 ** 30 - 1;
/** The OIDs of `setseed` and `set_config`. */
const settingFunctions = [1599, 2078];
const messageLevelName = new RegExp(messageLevelSetting, "i");

export class StatementHistory implements MessageObserver {
  readonly types = typeSet("QPBF");
  /** The edge has requested a state report, and has not received it. */
  wantsReport = false;
  /** STATEQUERY-2. The client may have set a WAL position that the gate has not checked. */
  hasUncheckedLsn = false;
  /** STATEQUERY-2. A read has followed such a position, so the gate could not wait in between. */
  hasUncheckedRead = false;
  /** A statement may have changed the catalog, and the gate has not announced that. */
  hasChangedCatalog = false;
  /** Whether the client has set `synchronous_commit` below `on`, or null if it has not set it. */
  isAsynchronous: boolean | null = null;
  /** When a statement last used an identifier for the first time. */
  newIdentifierAt: InstantMs = Number.NEGATIVE_INFINITY;
  readonly #settingNames = new Set<string>();
  /** The last busy period in which each identifier was used. A busy period lasts until the session is idle. */
  readonly #lastUsedIn = new Map<string, number>([[anyStatement, everyPeriod]]);
  #busyPeriod = 0;
  #isBusyPeriodOver = false;
  /** Old identifiers were dropped to bound the memory. */
  #hasEvicted = false;
  /** The Parse message that created the unnamed statement. */
  #unnamed: ClientMessage | null = null;
  /** Prepared statements that set `holdfast.after`, or a setting whose name is a parameter. */
  readonly #lsnSetters = new Map<string, "always" | "by-parameter">();
  /** Prepared statements that read no table, such as COMMIT. */
  readonly #nonReaders = new Set<string>();

  readonly #signals: BackendSignals;

  constructor(signals = new BackendSignals()) {
    this.#signals = signals;
  }

  /** The names of the custom settings that the statements have set. */
  get settingNames(): readonly string[] {
    return [...this.#settingNames];
  }

  /** The unnamed prepared statement as a state item, or an empty list if there is none. */
  get unnamed(): readonly StateItem[] {
    if (!this.#unnamed?.isComplete) return [];
    const { text, types } = parseIn(this.#unnamed.text.slice(5));
    return [{ what: "unnamed", name: "", value: text, types }];
  }

  get mayHaveHiddenState(): boolean {
    return this.#lastUsedIn.has(marker.setsHiddenState);
  }

  /** Whether any statement since the login may have used the identifier. */
  hasEverUsed(identifier: string): boolean {
    return this.#mayBeEvicted(identifier) || this.#lastUsedIn.has(identifier);
  }

  #mayBeEvicted(identifier: string): boolean {
    return this.#hasEvicted && !permanentIdentifiers.has(identifier);
  }

  firstEverUsed(identifiers: Iterable<string>): string | undefined {
    return [...identifiers].find((identifier) => this.hasEverUsed(identifier));
  }

  /** Whether a statement of this busy period, or a prepared statement, uses one of the identifiers. */
  uses(identifiers: ReadonlySet<string>): boolean {
    const period = this.#isBusyPeriodOver ? everyPeriod : this.#busyPeriod;
    for (const identifier of identifiers.size < this.#lastUsedIn.size ? identifiers : this.#lastUsedIn.keys())
      if (period <= (this.#lastUsedIn.get(identifier) ?? -1) && identifiers.has(identifier)) return true;
    return false;
  }

  /** Like `uses`, but only for identifiers that no prepared statement has. */
  isRunning(identifiers: Iterable<string>): boolean {
    return [...identifiers].some((identifier) => this.#lastUsedIn.get(identifier) === this.#busyPeriod);
  }

  /** The session is idle, and its last response is safe to forward. */
  endBusyPeriod(): void {
    this.#isBusyPeriodOver = true;
  }

  message(type: number, bytes: BorrowedBytes, from: number, to: number, isComplete: boolean): void {
    if (this.#isBusyPeriodOver) this.#busyPeriod = (this.#busyPeriod + 1) % everyPeriod;
    this.#isBusyPeriodOver = false;
    const message = observedMessage(type, bytes, from, to, isComplete);
    this.#signals.observe(message);
    if (message.type === "Q") {
      this.#unnamed = null;
      this.#add(message.effects, null);
    } else if (message.type === "P") this.#parse(message);
    else {
      if (messageLevelName.test(message.text)) this.#recordUse(marker.hidesWarnings, this.#busyPeriod);
      if (message.type === "B") this.#bind(message);
      else if (from + 4 <= to) this.#call(bytes.readUInt32BE(from));
    }
  }

  #parse(message: ClientMessage): void {
    const { statementName: name, sql } = message;
    if (sql === reportComment) this.wantsReport = true;
    if (name === internalName) return;
    const { effects } = message;
    if (name === "") this.#unnamed = message;
    if (this.#lsnSetters.size > 0) this.#lsnSetters.delete(name);
    if (effects.reads !== "no") this.#nonReaders.delete(name);
    else if (this.#nonReaders.size < identifiersMax && !this.#nonReaders.has(name))
      this.#nonReaders.add(copyString(name));
    this.#add(effects, name);
  }

  #bind({ statementName: name, text }: ClientMessage): void {
    // The unnamed statement may be from an earlier busy period.
    const unnamed = name === "" ? this.#unnamed?.effects : undefined;
    if (unnamed !== undefined) {
      for (const identifier of unnamed.identifiers) this.#recordUse(identifier, this.#busyPeriod);
      this.hasChangedCatalog ||= unnamed.changesCatalog;
    }
    if (this.#lsnSetters.size === 0 && !this.hasUncheckedLsn) return;
    const sets = this.#lsnSetters.get(name);
    this.hasUncheckedLsn ||=
      sets === "by-parameter" ? text.toLowerCase().includes(minLsnSetting) : sets === "always";
    this.hasUncheckedRead ||= this.hasUncheckedLsn && !this.#nonReaders.has(name);
  }

  /** Records a FunctionCall message. */
  #call(oid: number): void {
    if (firstUserOid <= oid || settingFunctions.includes(oid))
      this.#recordUse(marker.setsHiddenState, this.#busyPeriod);
  }

  /** `statement` is the statement name in a Parse message, or null for a simple query. */
  #add(
    { identifiers, assignments, definesPrivateCode, changesCatalog, reads }: TextEffects,
    statement: string | null,
  ): void {
    // A view of a temporary table is temporary too, and the catalog's analysis leaves it out.
    const mayBeTemporary = changesCatalog && [...temporaryWords].some((word) => this.#lastUsedIn.has(word));
    if (statement || definesPrivateCode || (mayBeTemporary && identifiers.has("view")))
      for (const identifier of identifiers) this.#recordUse(identifier, everyPeriod);
    else if (statement === null || identifiers === unknownEffects.identifiers)
      for (const identifier of identifiers) this.#recordUse(identifier, this.#busyPeriod);
    this.hasChangedCatalog ||= changesCatalog;
    if (statement === null) {
      this.hasUncheckedRead ||= reads === "after-min-lsn" || (reads === "yes" && this.hasUncheckedLsn);
      this.hasUncheckedLsn ||= assignments.some(setsMinLsn);
    }
    for (const assignment of assignments) {
      const { name, value } = assignment;
      if (name === "synchronous_commit" && value !== null) this.isAsynchronous = isAsynchronousLevel(value);
      if (statement !== null && (name === null || setsMinLsn(assignment)))
        this.#addLsnSetter(statement, name !== null);
      if (name?.includes(".") && !this.#settingNames.has(name)) this.#addSettingName(name);
    }
  }

  #addLsnSetter(statement: string, isCertain: boolean): void {
    const setters = this.#lsnSetters;
    // Some drivers use a new name for each execution.
    if (identifiersMax <= setters.size) setters.delete(setters.keys().next().value ?? "");
    if (isCertain || !setters.has(statement))
      setters.set(copyString(statement), isCertain ? "always" : "by-parameter");
  }

  #addSettingName(name: string): void {
    if (this.#settingNames.size < settingNamesMax) this.#settingNames.add(copyString(name));
    else this.#recordUse(marker.setsHiddenState, this.#busyPeriod);
  }

  #recordUse(identifier: string, period: number): void {
    const last = this.#lastUsedIn.get(identifier);
    if (last === undefined) {
      this.newIdentifierAt = monotonicNow();
      if (identifiersMax <= this.#lastUsedIn.size) this.#evictOldIdentifiers();
      this.#lastUsedIn.set(copyString(identifier), period);
    } else if (last !== everyPeriod) this.#lastUsedIn.set(identifier, period);
  }

  /**
   * Evicts identifiers to bound memory. If identifiers that are still in use are evicted too, the session is treated as if they had every
   * effect.
   */
  #evictOldIdentifiers(): void {
    const lastUsedIn = this.#lastUsedIn;
    const dropBefore = (period: number) => {
      for (const [identifier, last] of lastUsedIn)
        if (last < period && !permanentIdentifiers.has(identifier)) lastUsedIn.delete(identifier);
    };
    this.#hasEvicted = true;
    dropBefore(this.#busyPeriod);
    for (const period of [this.#busyPeriod, everyPeriod]) {
      if (lastUsedIn.size < 0.8 * identifiersMax) return;
      dropBefore(period + 1);
      for (const identifier of [marker.hidesWarnings, marker.writes])
        lastUsedIn.set(identifier, Math.max(period, lastUsedIn.get(identifier) ?? 0));
    }
  }
}
