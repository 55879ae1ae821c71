/** What a client sent and received, and the rules that it must satisfy without a comparison. */
import type { ClientMessage, Phase, Request } from "./script.ts";
import type { Response } from "./session.ts";
import { commits, locking, rollbacks } from "./statements.ts";

export interface Exchange {
  readonly kind: "exchange";
  readonly phase: Phase;
  readonly request: Request;
  readonly response: Response;
}
export type Entry = Exchange | { readonly kind: "migrate"; readonly change: string };

export interface Violation {
  readonly code:
    | "lost-transaction-committed"
    | "lost-transaction-continued"
    | "lock-replayed"
    | `${"unlogged" | "lock" | "commit" | "state"}-loss-hidden`
    | "error-without-fault"
    | "error-hidden"
    | "values-differ"
    | "response-differs"
    | "parameters-differ"
    | "rows-differ"
    | "timeout";
  readonly because: string;
}

/** No generated statement causes this SQLSTATE by itself. */
export const lostError = "E 40001";
export const isComplete = ({ response }: Exchange) => response.at(-1)?.[0] === "Z";

/** The messages of a request that succeeded, with a query cut to its completed statements, and the message that failed. */
export function splitAtError({ request, response }: Exchange): {
  done: Request;
  failed?: ClientMessage | undefined;
} {
  const count = (types: string) => response.filter((line) => types.includes(line.charAt(0))).length;
  const [first] = request;
  if (first?.kind === "query")
    return { done: [{ kind: "query", statements: first.statements.filter(Boolean).slice(0, count("C")) }] };
  const messages = request.filter(({ kind }) => kind !== "flush" && kind !== "sync");
  const completed = count("123TnCIs");
  return { done: messages.slice(0, completed), failed: messages[completed] };
}

/** A lost transaction completes nothing but its rollback. If the primary was lost, so is a transaction that held a lock. */
export function checkTransactions(exchanges: readonly Exchange[], isPrimaryLost: boolean): Violation | null {
  const completedIn = statementTracker();
  let isLost = false;
  let lock: string | null = null;
  for (const exchange of exchanges) {
    const { phase, response } = exchange;
    for (const sql of completedIn(exchange)) {
      if (rollbacks.includes(sql)) isLost = false;
      const because = `"${sql}" succeeded`;
      if (isLost)
        return {
          code: commits.includes(sql) ? "lost-transaction-committed" : "lost-transaction-continued",
          because,
        };
      if (sql.startsWith("rollback") || rollbacks.includes(sql)) lock = null;
      if (isPrimaryLost && lock !== null && phase === "after")
        return { code: "lock-replayed", because: `${because} after "${lock}"` };
      if (commits.includes(sql)) lock = null;
      if (locking.includes(sql) && (phase === "early" || phase === "before")) lock = sql;
    }
    if (response.includes(lostError)) isLost = true;
    if (response.includes("Z I")) isLost = false;
    if (!response.includes("Z T")) lock = null;
  }
  return null;
}

/** Returns a function that lists the statements that each exchange completed, following prepared statements across calls. */
function statementTracker(): (exchange: Exchange) => string[] {
  const prepared = new Map<string, string>();
  let portal = "";
  return (exchange) =>
    splitAtError(exchange).done.flatMap((sent) => {
      if (sent.kind === "parse") prepared.set(sent.name, sent.sql);
      if (sent.kind === "bind") portal = prepared.get(sent.name) ?? "";
      const completed = sent.kind === "query" ? [...sent.statements] : [];
      if (sent.kind === "execute" && portal !== "") completed.push(portal);
      for (const sql of completed) if (sql.startsWith("prepare s ")) prepared.set("s", "execute s");
      return completed;
    });
}

export function describeEntry(entry: Entry): string {
  if (entry.kind === "migrate") return `another session: alter table items ${entry.change}`;
  const sent = entry.request.map(
    ({ kind, ...fields }) => `${kind}[${Object.values(fields).flat().join("; ")}]`,
  );
  return `${entry.phase}: ${sent.join(" ").replaceAll("[]", "")}  ->  ${entry.response.join(", ") || "closed"}`;
}
