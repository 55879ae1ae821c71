/** Generates and shrinks the scripts of SQL sessions. A script goes on after every error, like a driver that ignores responses. */
import { hash } from "node:crypto";
import * as fc from "fast-check";
import { basics, copyIn, dateConstants, groups, migrations, probes } from "./statements.ts";

export type ClientMessage =
  | { readonly kind: "query"; readonly statements: readonly string[] }
  | { readonly kind: "parse"; readonly name: string; readonly sql: string }
  | { readonly kind: "bind" | "close" | "describe"; readonly name: string }
  | { readonly kind: "execute"; readonly rowsMax: number }
  | { readonly kind: "describe-portal" | "flush" | "sync" };

/** Its response ends with one ReadyForQuery. */
export type Request = readonly ClientMessage[];

export type Step =
  /** The client sends all requests, and then waits for their responses. */
  | { readonly kind: "send"; readonly requests: readonly Request[] }
  /** Skipped while the session is in a transaction, whose locks would block it. */
  | { readonly kind: "migrate"; readonly change: string };

/** A session idles between `early` and `before`. The fault interrupts the only step of `during`, if there is one. */
const phases = ["early", "before", "during", "after"] as const;
export type Phase = (typeof phases)[number];

export interface Script extends Readonly<Record<Phase, readonly Step[]>> {
  /** `other` may not call several of PostgreSQL's own functions. */
  readonly role: string;
  readonly options: string;
  /** How many messages pass between gate and PostgreSQL in `during`. */
  readonly messagesBeforeFault: number;
  /** Whether the standby receives what `during` writes. */
  readonly isReplicated: boolean;
}

export const sync: ClientMessage = { kind: "sync" };
export const query = (...statements: string[]): Request => [{ kind: "query", statements }];
export const run = (name: string, rowsMax = 0): Request => [
  { kind: "bind", name },
  { kind: "execute", rowsMax },
];
export const parse = (name: string, sql: string): ClientMessage => ({ kind: "parse", name, sql });
const send = (...requests: Request[]): Step => ({ kind: "send", requests });

const ending = [
  ...probes.map((sql) => query(...sql.split("; "))),
  ...["s", "u"].map((name) => [...run(name), sync]),
];

export function generateScripts(seed: number, count: number): Promise<Script[]> {
  const rank = (group: readonly string[]) => hash("sha1", `${seed} ${group[0]}`);
  const drawn = groups.toSorted((a, b) => rank(a).localeCompare(rank(b))).slice(0, 5);
  // A new temporary schema makes all other sessions analyze their statements again, at a moment that no direct run can repeat.
  const hasTemporary = drawn.flat().some((sql) => sql.startsWith("create temp"));
  const ofBatch = drawn.map((group) => group.filter((sql) => !hasTemporary || sql !== dateConstants));
  const chosen = fc.subarray(ofBatch, { minLength: 1, maxLength: 3 });
  const script = fc.tuple(chosen, fc.nat(2)).chain(([some, style]) => scriptOf(some.flat(), style === 0));
  return fc.sample<Script>(script, { seed, numRuns: count, plugins: [fc.unbiased()] });
}

function weighted<T>(...choices: [number, fc.Arbitrary<T>][]): fc.Arbitrary<T> {
  return fc.oneof(...choices.map(([weight, arbitrary]) => ({ weight, arbitrary })));
}

/** Unless `isWild`, a session behaves like most drivers: one statement at a time, and no unknown or duplicate statement names. */
function scriptOf(statements: readonly string[], isWild: boolean): fc.Arbitrary<Script> {
  const several = <T>(item: fc.Arbitrary<T>) => fc.array(item, { minLength: 2, maxLength: 3 });
  const sql = fc.oneof(fc.constantFrom(...basics), fc.constantFrom(...statements));
  const name = fc.constantFrom("", "", "s", "u");
  const named = fc.tuple(name, sql);
  const prepare = (name: string, sql: string): Request =>
    isWild || name === "" ? [parse(name, sql)] : [{ kind: "close", name }, parse(name, sql)];
  const part = weighted<Request>(
    [
      6,
      named.map(([name, sql]) => [
        ...prepare(name, sql),
        ...run(name).toSpliced(1, 0, { kind: "describe-portal" }),
      ]),
    ],
    [isWild ? 2 : 0, fc.tuple(name, fc.constantFrom(0, 0, 1)).map(([name, rowsMax]) => run(name, rowsMax))],
    [1, named.map(([name, sql]) => [...prepare(name, sql), { kind: "describe", name }])],
    [1, name.map((name) => [{ kind: "close", name }, { kind: "flush" }])],
  );
  const request = weighted<Request>(
    [20, sql.map((text) => query(text))],
    [20, part.map((messages) => [...messages, sync])],
    [isWild ? 8 : 0, several(sql).map((texts) => query(...texts))],
    [isWild ? 8 : 0, several(part).map((parts) => [...parts.flat(), sync])],
    [isWild ? 1 : 0, fc.constant(query(copyIn))],
  );
  const sending = weighted(
    [4, request.map((one) => send(one))],
    [isWild ? 1 : 0, several(request).map((some) => send(...some))],
  );
  const migration = fc.constantFrom(...migrations).map((change): Step => ({ kind: "migrate", change }));
  const steps = fc.array(weighted([9, sending], [1, migration]), { maxLength: isWild ? 6 : 4 });
  const maybe = (sql: string) => fc.constantFrom<Step[]>([], [send(query(sql))]);
  const joined = (...lists: fc.Arbitrary<Step[]>[]) => fc.tuple(...lists).map((all) => all.flat());
  return fc.record({
    role: fc.constantFrom(...Array(9).fill("app"), "other"),
    options: fc.constantFrom("", "-c app.tenant=a"),
    early: joined(steps, maybe("commit")),
    before: joined(maybe("begin"), steps),
    during: weighted<readonly Step[]>(
      [3, fc.tuple(sending)],
      [1, fc.constant([send(query("commit"))])],
      [1, fc.constant([])],
    ),
    after: joined(steps, maybe("commit"), fc.constant(ending.map((one) => send(one)))),
    messagesBeforeFault: fc.oneof(fc.nat(4), fc.nat(30)),
    isReplicated: fc.boolean(),
  });
}

/** Scripts with a run of steps, a request or a statement removed; the shortest first. */
export function smallerScripts(script: Script): Script[] {
  const candidates = phases.flatMap((phase) => {
    const steps = script[phase];
    const simpler = steps.flatMap((step, at) => smallerSteps(step).map((other) => steps.with(at, other)));
    return [...withoutRuns(steps), ...simpler].map((other) => ({ ...script, [phase]: other }));
  });
  return candidates.sort((a, b) => JSON.stringify(a).length - JSON.stringify(b).length);
}

function smallerSteps(step: Step): Step[] {
  if (step.kind === "migrate") return [];
  const [[first] = [], ...others] = step.requests;
  const fewer = <T>(items: readonly T[]) => withoutRuns(items).filter(({ length }) => length > 0);
  if (others.length > 0) return fewer(step.requests).map((requests) => send(...requests));
  return first?.kind === "query" ? fewer(first.statements).map((texts) => send(query(...texts))) : [];
}

function withoutRuns<T>(items: readonly T[]): T[][] {
  const results: T[][] = [];
  for (let length = items.length; length > 0; length >>= 1)
    for (let at = 0; at < items.length; at += length) results.push(items.toSpliced(at, length));
  return results;
}
