/** Finds what a function's body does beyond its `TextEffects`, as far as that decides whether a session can recover from a failover. */
import { type BodyEffects, beginsCommand } from "../text/effects.ts";
import { setOf } from "../text/functions.ts";

/** Placeholder identifiers for what an object is or does by itself. */
export const fact = {
  unlogged: "(unlogged)",
  foreign: "(foreign)",
  insteadTrigger: "(instead trigger)",
  /** A function that cannot be analyzed, and is not known to be stateless. */
  unknownCode: "(unknown code)",
  /** A volatile function that may write or lock. */
  sideEffect: "(side effect)",
  /** A function that may do something that a rollback does not undo, such as signal a process or write a file. */
  outsideEffect: "(outside effect)",
  changesSession: "(changes session)",
  /** Unlike `marker.computesNames`, this includes triggers. */
  dynamicSql: "(dynamic sql)",
  modifies: "(modifies)",
  locks: "(locks)",
  readsTable: "(reads table)",
  keepsSnapshot: "(keeps snapshot)",
} as const;

const lockingWords =
  "update delete truncate merge create alter drop grant revoke refresh reindex cluster analyze execute";
const wordsByFact = [
  [fact.locks, setOf(`${lockingWords} lock share`)],
  [fact.modifies, setOf(`${lockingWords} insert copy comment import reassign security call do`)],
] as const;
const sessionCommands = setOf("listen unlisten prepare deallocate discard load");
const beforeTemporary = setOf("create replace global local into");

export function factsOfBody(body: BodyEffects): readonly string[] {
  const { identifiers } = body;
  const facts: string[] = wordsByFact.flatMap(([name, words]) =>
    [...words].some((word) => identifiers.has(word)) ? name : [],
  );
  if (identifiers.has("table") || body.code.some(hasFromClause)) facts.push(fact.readsTable);
  if (identifiers.has("execute")) facts.push(fact.dynamicSql);
  // In a function, COPY can only use a file or a program.
  if (body.code.some((tokens) => tokens.some((token, at) => token === "copy" && beginsCommand(tokens, at))))
    facts.push(fact.outsideEffect);
  if (changesSession(body)) facts.push(fact.changesSession);
  return facts;
}

/** In PL/pgSQL, PERFORM and any expression can have one, without SELECT. */
function hasFromClause(tokens: readonly string[]): boolean {
  return tokens.some(
    (token, at) => token === "from" && tokens[at - 1] !== "distinct" && tokens[at - 3] !== "extract",
  );
}

function changesSession({ identifiers, assignments, code }: BodyEffects): boolean {
  if (
    assignments.some(
      ({ name, isLocal }) =>
        name === "seed" || !(isLocal || name === "constraints" || name === "transaction"),
    )
  )
    return true;
  if (identifiers.has("pg_temp") || (identifiers.has("update") && identifiers.has("pg_settings")))
    return true;
  return code.some((tokens) =>
    tokens.some((token, at) => {
      if (token === "temp" || token === "temporary") return beforeTemporary.has(tokens[at - 1] ?? "");
      if (token === "hold") return tokens[at - 1] === "with";
      return sessionCommands.has(token) && beginsCommand(tokens, at);
    }),
  );
}
