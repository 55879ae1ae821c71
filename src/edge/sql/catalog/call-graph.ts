/**
 * Computes which identifiers (including keywords) of a statement can have an effect through functions, views, rules, triggers and
 * policies. An identifier matches every object of that name, so the result has too many identifiers rather than too few.
 */
import type { StateItem } from "../../../core/sql/move.ts";
import { copyString } from "../text/cache.ts";
import { anyStatement, effectsOfBody, marker } from "../text/effects.ts";
import {
  sessionChangingFunctions,
  sessionLockFunctions,
  signalFunctions,
  transactionLockFunctions,
} from "../text/functions.ts";
import { isAscii, lowerCase } from "../text/tokens.ts";
import { fact, factsOfBody } from "./body-facts.ts";

/** A placeholder identifier for the statements that fire triggers and rules, and evaluate defaults and constraints. */
export const anyWrite = "(any write)";
export const anyDdl = "(any ddl)";
/** With these prefixes, the name of a table stands for its inserts, or for its other writes. */
export const insertInto = "(insert into) ";
const writeTo = "(write to) ";
/** With this prefix, the name of a table stands for what its foreign keys cascade to. */
const cascadeFrom = "(cascade from) ";

const keywords = new Map([
  [anyWrite, ["insert", "update", "delete", "merge", "copy", "truncate"]],
  [anyDdl, ["create", "alter", "drop", "comment", "grant", "revoke"]],
]);

/** Returns the further identifiers that stand for a placeholder. It decides which statements count as firing a trigger. */
type Aliases = (identifier: string) => readonly string[];
const anyWriteFires: Aliases = (identifier) => keywords.get(identifier) ?? [];
const anyUseOfTableFires: Aliases = (identifier) => [identifier.replace(insertInto, "").replace(writeTo, "")];
const insertFires: Aliases = () => [];
const anyWriteOrUseFires: Aliases = (identifier) => [
  ...anyWriteFires(identifier),
  ...anyUseOfTableFires(identifier),
];

const ddlFires: Aliases = (identifier) => (identifier === anyDdl ? anyWriteFires(identifier) : []);
const writeOrCascadeFires: Aliases = (identifier) => anyUseOfTableFires(identifier.replace(cascadeFrom, ""));

/** GATE-8. Dynamic SQL may name any table or view, and so reach any trigger. TRUNCATE follows every foreign key. */
const locking = [
  ...sessionLockFunctions,
  ...transactionLockFunctions,
  marker.locksExplicitly,
  marker.runsUnknownCode,
  marker.computesNames,
  fact.unknownCode,
  fact.dynamicSql,
  "truncate",
];

export type IdentifiersByEffect = Readonly<ReturnType<CallGraph["identifiersByEffect"]>>;

export class CallGraph {
  /** Custom settings that functions set. */
  readonly settingNames = new Set<string>();
  readonly #callers = new Map<string, Set<string>>();

  /** Adds a row of `catalog-queries.ts`. */
  add({ what, name, value }: Omit<StateItem, "types">): void {
    // The bytes of other names depend on the client's encoding.
    const caller = (prefix = "") => (isAscii(name) ? prefix + lowerCase(name) : anyStatement);
    if (what === "body" || what === "trigger")
      return this.#addBody(
        caller(),
        Buffer.from(value ?? "", "base64").toString("latin1"),
        what === "trigger",
      );
    const callee = lowerCase(value ?? "");
    if (what === "on-insert") this.#addCall(caller(insertInto), callee);
    else if (what === "on-write") this.#addCall(caller(writeTo), callee);
    else if (what === "cascades") this.#addCall(caller(cascadeFrom), callee);
    else this.#addCall(caller(), callee);
    if (what === "contains") this.#addCall(caller(insertInto), insertInto + callee);
  }

  #addBody(caller: string, text: string, isTrigger: boolean): void {
    const body = effectsOfBody(text, isTrigger);
    const inserts = body.identifiers.has("insert") || body.identifiers.has("copy");
    for (const identifier of body.identifiers) {
      // Only the declared volatility shows whether a function writes: in PL/pgSQL, SELECT INTO is a read.
      if (identifier !== marker.writes) this.#addCall(caller, identifier);
      if (inserts) this.#addCall(caller, insertInto + identifier);
    }
    for (const one of factsOfBody(body)) this.#addCall(caller, one);
    for (const { name } of body.assignments) if (name?.includes(".")) this.settingNames.add(copyString(name));
  }

  #addCall(caller: string, callee: string): void {
    this.#callers.set(callee, (this.#callers.get(callee) ?? new Set<string>()).add(caller));
  }

  /** For each effect, the identifiers that reach it. `marker` and `fact` describe most effects. */
  identifiersByEffect() {
    const { computesNames, commitsAsynchronously } = marker;
    const readsTable = this.#reaching(insertFires, [fact.readsTable]);
    const modifies = this.#reaching(insertFires, [fact.modifies, fact.sideEffect, computesNames]);
    const copying = [...readsTable].filter((name) => modifies.has(name));
    const usesProcessId = this.#reaching(anyUseOfTableFires, [marker.usesProcessId]);
    const opaque = [fact.unknownCode, fact.foreign];
    return {
      usesProcessId,
      /** CONTINUITY-18. A trigger's dynamic SQL may name any table, also a foreign one. */
      actsOutside: this.#reaching(anyWriteOrUseFires, [
        ...opaque,
        fact.outsideEffect,
        marker.setsHiddenState,
        computesNames,
        ...(opaque.some((one) => this.#callers.has(one)) ? [fact.dynamicSql] : []),
      ]),
      setsHiddenState: this.#reaching(anyWriteFires, [marker.setsHiddenState, fact.unknownCode]),
      hidesWarnings: this.#reaching(anyWriteFires, [marker.hidesWarnings]),
      changesMessageLevel: this.#reaching(anyWriteFires, [marker.changesMessageLevel]),
      commitsAsynchronously: this.#reaching(anyWriteFires, [commitsAsynchronously]),
      // The command tags of the statements that fire triggers already show that they write.
      writes: this.#reaching(insertFires, [marker.writes]),
      usesUnlogged: this.#reaching(
        anyUseOfTableFires,
        this.#callers.has(fact.unlogged) ? [fact.unlogged, fact.dynamicSql, computesNames] : [],
      ),
      usesForeign: this.#reaching(anyWriteFires, [fact.foreign]),
      usesInsteadTrigger: this.#reaching(anyWriteFires, [fact.insteadTrigger]),
      changesSession: this.#reaching(anyWriteFires, [
        fact.changesSession,
        fact.unknownCode,
        computesNames,
        commitsAsynchronously,
        ...sessionChangingFunctions,
      ]),
      signalsBackend: this.#reaching(anyUseOfTableFires, ["pg_cancel_backend"]).union(signalFunctions),
      notifies: this.#reaching(anyWriteFires, ["notify", "pg_notify"]),
      modifies,
      // A replay requires that the client has seen no write but inserts, so only their triggers count (CONTINUITY-11).
      locks: this.#reaching(insertFires, [fact.locks, fact.sideEffect, computesNames]),
      takesAdvisoryLock: this.#reaching(anyUseOfTableFires, transactionLockFunctions),
      /** GATE-8. What locks in any statement, and what locks only in one that also uses something of `mayWrite`. */
      takesLock: this.#reaching(ddlFires, locking),
      locksOnWrite: this.#reaching(writeOrCascadeFires, locking),
      mayWrite: new Set([...modifies, ...anyWriteFires(anyWrite), "alter"]),
      readsTable,
      /** A function may copy rows or return a cursor. */
      keepsSnapshot: this.#reaching(insertFires, [fact.keepsSnapshot, ...copying]),
    };
  }

  #reaching(aliasesOf: Aliases, effects: Iterable<string>): ReadonlySet<string> {
    const found = new Set(effects);
    // The loop also visits the identifiers that it adds.
    for (const identifier of found) {
      for (const caller of this.#callers.get(identifier) ?? []) found.add(caller);
      for (const alias of aliasesOf(identifier)) found.add(alias);
    }
    for (const one of Object.values(fact)) found.delete(one);
    return found;
  }
}
