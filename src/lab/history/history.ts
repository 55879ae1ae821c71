/**
 * Judges a history of clients' operations and their answers. A pure function that uses no other evidence.
 *
 * - LINEARIZE-1. Every object by itself behaves as if there were one copy of it and every operation took effect at one instant
 *   between its sending and its answer (linearizability, Herlihy and Wing 1990). So no acknowledged write is lost or doubled, no
 *   read at the primary is stale, and refused operations have no effect.
 * - An operation without an answer takes effect once, at any time after it was sent, or never.
 * - LINEARIZE-3. Every snapshot of a bank keeps the sum, and no account is overdrawn where that is forbidden.
 * - LINEARIZE-4. Two members never acknowledge at the same time; epochs never go down, for one client or between them (SAFE-2, SAFE-3).
 * - LINEARIZE-5. A history that could not have failed is `unknown`, and `problems` has the reasons. The same holds if a search
 *   reaches its limit.
 * - LINEARIZE-6. A session that continues at another member is still one client: it sees all that it was told, by LINEARIZE-1 and LINEARIZE-4.
 *
 * Serializability across objects is not checked: snapshot isolation permits write skew, which PostgreSQL shows without any fault,
 * and a failover does not make it worse.
 */
import { checkAcknowledgements } from "./acknowledgements.ts";
import { checkBank } from "./banks.ts";
import type { Checked, Finding, FindingKind, Verdict } from "./finding.ts";
import { checkList } from "./lists.ts";
import { type History, mayWrite, type ObjectKind, type Operation, objectOf, resultOf } from "./operation.ts";
import { checkRegister } from "./registers.ts";

export interface CheckOptions {
  /**
   * Most steps of the search for one object; beyond, the verdict is unknown. 2 million took 12 to 21 s and 600 MB on a busy
   * machine. A higher limit helps if very many operations with unknown outcome meet on one object.
   */
  readonly stepsMax: number;
}

export const checkDefaults: CheckOptions = { stepsMax: 2_000_000 };

export type CheckName = ObjectKind | "acknowledgements";

export interface CheckFigures {
  readonly name: CheckName;
  readonly verdict: Verdict;
  /** Number of objects of this kind. */
  readonly objects: number;
  readonly operations: number;
  /** Steps of all searches. */
  readonly steps: number;
}

export interface HistoryVerdict {
  /** The worst verdict of the checks: invalid, then unknown, then valid. Only `valid` is a proof. */
  readonly verdict: Verdict;
  readonly checks: readonly CheckFigures[];
  /** Number of findings of each kind. */
  readonly found: Readonly<Partial<Record<FindingKind, number>>>;
  /** The first findings of each kind, at most 20. */
  readonly findings: readonly Finding[];
  /** Why the verdict is unknown. Otherwise empty. */
  readonly problems: readonly string[];
  readonly outcomes: {
    readonly ok: number;
    readonly failed: number;
    readonly unknown: number;
    /** How often a client's session continued at another member. */
    readonly moved: number;
  };
}

export function checkHistory(history: History, options: Partial<CheckOptions> = {}): HistoryVerdict {
  const { stepsMax } = { ...checkDefaults, ...options };
  const { operations, bank } = history;
  const objects = Map.groupBy(operations, ({ ask }) => objectOf(ask));
  const check: Readonly<Record<ObjectKind, (key: string, some: readonly Operation[]) => Checked>> = {
    register: (key, some) => checkRegister(key, some, stepsMax),
    list: (key, some) => checkList(key, some, stepsMax),
    bank: (key, some) => checkBank(key, some, bank, stepsMax),
  };
  const figures: CheckFigures[] = [];
  const all: Checked[] = [];
  const addCheck = (name: CheckName, count: number, checked: readonly Checked[]) => {
    all.push(...checked);
    figures.push({
      name,
      verdict: worstOf(checked.map(({ verdict }) => verdict)),
      objects: checked.length,
      operations: count,
      steps: checked.reduce((sum, { steps }) => sum + steps, 0),
    });
  };
  for (const [kind, some] of objects)
    addCheck(
      kind,
      some.length,
      [...Map.groupBy(some, ({ ask }) => ask.key)].map(([key, ofOne]) => check[kind](key, ofOne)),
    );
  addCheck("acknowledgements", operations.length, [checkAcknowledgements(history)]);

  const findings = all.flatMap((one) => one.findings);
  const problems = [
    ...all.flatMap(({ because }) => (because === "" ? [] : [because])),
    ...whyItProvesNothing(history),
  ];
  const worst = worstOf(figures.map(({ verdict }) => verdict));
  const count = (kind: Operation["outcome"]["kind"]) =>
    operations.filter(({ outcome }) => outcome.kind === kind).length;
  return {
    verdict: worst === "valid" && problems.length > 0 ? "unknown" : worst,
    checks: figures,
    found: Object.fromEntries(
      [...Map.groupBy(findings, ({ kind }) => kind)].map(([kind, some]) => [kind, some.length]),
    ),
    findings: [...Map.groupBy(findings, ({ kind }) => kind).values()].flatMap((some) =>
      some.slice(0, examplesMax),
    ),
    problems,
    outcomes: {
      ok: count("ok"),
      failed: count("failed"),
      unknown: count("unknown"),
      moved: countMoves(operations),
    },
  };
}

/** LINEARIZE-6: after any other outcome a client begins a new session. */
function countMoves(operations: readonly Operation[]): number {
  let moves = 0;
  for (const some of Map.groupBy(operations, ({ client }) => client).values())
    for (const [at, { outcome }] of some.entries()) {
      const before = some[at - 1]?.outcome;
      if (before?.kind !== "ok" || outcome.kind !== "ok" || !before.by || !outcome.by) continue;
      if (before.by.member !== outcome.by.member) moves++;
    }
  return moves;
}

const examplesMax = 20;

function worstOf(verdicts: readonly Verdict[]): Verdict {
  if (verdicts.includes("invalid")) return "invalid";
  return verdicts.includes("unknown") ? "unknown" : "valid";
}

/** LINEARIZE-5: a write without a later read may be lost, and a history without writes or reads shows nothing. */
function whyItProvesNothing({ operations }: History): readonly string[] {
  const acknowledged = operations.filter((operation) => resultOf(operation) !== null);
  const writes = acknowledged.filter(mayWrite);
  if (writes.length === 0) return ["no write was acknowledged"];
  const unseen = [...Map.groupBy(acknowledged, ({ ask }) => ask.key)].flatMap(([key, some]) => {
    const lastWrite = some.filter(mayWrite).reduce((last, { doneAt }) => Math.max(last, doneAt), -Infinity);
    const wasRead = some.some((one) => !mayWrite(one) && isRead(one) && lastWrite < one.sentAt);
    return lastWrite === Number.NEGATIVE_INFINITY || wasRead ? [] : [key];
  });
  if (unseen.length === 0) return [];
  return [`no read followed the last acknowledged write of ${unseen.slice(0, 5).join(", ")}: it may be lost`];
}

function isRead({ ask }: Operation): boolean {
  return ask.kind === "read" || ask.kind === "list" || ask.kind === "balances";
}
