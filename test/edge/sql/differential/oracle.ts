/**
 * Judges a session that ran through the edge, by running it again directly at PostgreSQL.
 *
 * - Responses, reported parameters and the final rows must be equal.
 * - Where the edge returned 40001, the direct run fails the same message, and the comparison goes on.
 * - Where the edge closed the connection, the rows must equal those of a direct run that disconnects within the open requests.
 *   After 57P03, it must disconnect before them.
 */
import { staleStatementMarker } from "../../../../src/edge/sql/protocol/stale-statement.ts";
import { type ClientMessage, parse, query, type Request, run, sync } from "./script.ts";
import type { Response, Session } from "./session.ts";
import {
  checkTransactions,
  describeEntry,
  type Entry,
  type Exchange,
  isComplete,
  lostError,
  splitAtError,
  type Violation,
} from "./transcript.ts";

export type Fault = "none" | "switchover" | "failover" | "two-failovers";

/** A session in a new schema. */
export interface Sandbox {
  readonly name: string;
  readonly session: Session;
  migrate(change: string): Promise<void>;
  /** Reads the schema's rows, and drops it. */
  finish(): Promise<{ readonly rows: string; readonly ids: readonly number[] }>;
}

export async function judge(
  played: Sandbox,
  entries: readonly Entry[],
  fault: Fault,
  openDirect: () => Promise<Sandbox>,
): Promise<Violation | null> {
  const stored = await played.finish();
  const exchanges = entries.filter((entry) => entry.kind === "exchange");
  const open = exchanges.filter((exchange) => !isComplete(exchange));
  if (played.session.hasTimedOut) return { code: "timeout", because: "a response did not arrive" };
  const failed = exchanges.find((exchange) => !isComplete(exchange) || exchange.response.includes(lostError));
  if (failed && (fault === "none" || failed.phase === "early" || failed.phase === "before"))
    return { code: "error-without-fault", because: failed.response.join() || "the connection closed" };
  const broken = checkTransactions(exchanges, fault === "failover" || fault === "two-failovers");
  if (broken) return broken;
  const lines = new Set(exchanges.flatMap(({ response }) => response));
  if (open.length === 0 && stored.ids.some((id) => !lines.has(`D ~${id}`)))
    return { code: "rows-differ", because: `the client did not receive all of the IDs ${stored.ids}` };

  const allowed = new Set<string>();
  const partial = open[0]?.response ?? [];
  for (const last of possibleEndings(open)) {
    const direct = await openDirect();
    const differs = await compare(direct, entries, fault !== "none");
    const rest = await direct.session.close([...last, { kind: "flush" }]);
    const { rows } = await direct.finish();
    if (differs) return differs;
    if (countCommits(rest) < countCommits(partial)) continue;
    if (rows === stored.rows)
      return open.length === 0 ? compareParameters(played.session, direct.session) : null;
    allowed.add(rows);
  }
  return { code: "rows-differ", because: `${stored.rows}; directly: ${[...allowed].join(" or ")}` };
}

const countCommits = (response: Response) => response.filter((line) => line === "C COMMIT").length;

/** The parts of the open requests that PostgreSQL may have executed. */
function possibleEndings(open: readonly Exchange[]): ClientMessage[][] {
  const partial = open[0]?.response ?? [];
  if (partial.includes("E 57P03") && countCommits(partial) === 0) return [[]];
  const messages = open.flatMap(({ request }) => request);
  const mayCommit = ({ kind }: ClientMessage) => ["query", "execute", "sync"].includes(kind);
  const endingsAt = (sent: ClientMessage, at: number) =>
    [...committedParts(sent), sent].map((last) => [...messages.slice(0, at), last]);
  return [[], ...messages.flatMap((sent, at) => (mayCommit(sent) ? endingsAt(sent, at) : []))];
}

/** A server may die within a query of several transactions. */
function committedParts(sent: ClientMessage): ClientMessage[] {
  const statements = sent.kind === "query" ? sent.statements.slice(0, -1) : [];
  return statements.flatMap((sql, at) => (sql === "commit" ? query(...statements.slice(0, at + 1)) : []));
}

async function compare(
  direct: Sandbox,
  entries: readonly Entry[],
  hasFault: boolean,
): Promise<Violation | null> {
  const comparable = (response: Response) =>
    response
      .filter((line) => !hasFault || line[0] !== "N")
      .map((line) => (line.startsWith("D ~") ? "D ~" : line));
  for (const [at, entry] of entries.entries()) {
    if (entry.kind === "migrate") await direct.migrate(entry.change);
    else if (!isComplete(entry)) break;
    else if (entry.response.includes(lostError) || (hasFault && staysStale(entry, entries.slice(0, at))))
      await failLike(direct.session, entry);
    else {
      const expected = comparable((await direct.session.send(entry.request)).flat());
      const received = comparable(entry.response);
      if (received.join() !== expected.join() && !(hasFault && isStaleStatement(received, expected)))
        return {
          code: differenceOf(received, expected),
          because: `entry ${at + 1} directly: ${expected.join(", ")}`,
        };
    }
  }
  return null;
}

/**
 * A statement that was stale when its session moved keeps failing with 0A000. PostgreSQL would run it again after a change of the search
 * path to a table with its original columns, or after a migration that was rolled back is repeated.
 */
function staysStale(exchange: Exchange, earlier: readonly Entry[]): boolean {
  const history = earlier.map(describeEntry).join();
  const isRefused = exchange.response.includes("E 0A000") && splitAtError(exchange).failed?.kind === "bind";
  const isMigratedAgain = /C ALTER TABLE.*C ROLLBACK.*C ALTER TABLE/.test(history);
  return isRefused && (isMigratedAgain || (history.includes("alter table") && history.includes("annex")));
}

/** A prepared statement that has become invalid fails at the same message in the next session, but as stale or missing. */
function isStaleStatement(received: Response, expected: Response): boolean {
  const isInvalid = (line = "") => line.startsWith("E 42") || line === "E 0A000";
  // The portal of an SQL EXECUTE is described before it is planned, so the same error comes one message later.
  const isBeforeError = (line: string, at: number) =>
    line.startsWith(`T ${staleStatementMarker}`) && received[at + 1] === "E 0A000";
  return received
    .filter((line, at) => !isBeforeError(line, at))
    .every(
      (line, at) =>
        line === expected[at] || (["E 0A000", "E 26000"].includes(line) && isInvalid(expected[at])),
    );
}

function differenceOf(received: Response, expected: Response): Violation["code"] {
  if (received.some((line) => line[0] === "E")) return "response-differs";
  return expected.some((line) => line[0] === "E") ? "error-hidden" : "values-differ";
}

/** Runs what succeeded of the request, fails the rest, and reaches the transaction status that the edge reported. */
async function failLike(session: Session, exchange: Exchange): Promise<void> {
  const { done, failed } = splitAtError(exchange);
  const [first] = done;
  const fail = (name = "oracle"): Request => [parse(name, "invalid"), sync];
  // A simple query would drop the client's unnamed statement.
  const own = (sql: string): Request => [
    parse("oracle", sql),
    ...run("oracle"),
    { kind: "close", name: "oracle" },
    sync,
  ];
  if (first?.kind === "query") await session.send(query(...first.statements, "select 1 / 0"));
  else await session.send([...done, ...fail(failed?.kind === "parse" ? failed.name : undefined)]);
  if (exchange.response.includes(`Z ${session.status}`)) return;
  if (session.status === "I") await session.send(own("begin"), fail());
  else await session.send(own("rollback"));
}

function compareParameters(played: Session, direct: Session): Violation | null {
  const containSchema = ["application_name", "search_path"];
  for (const [name, value] of direct.parameters)
    if (!containSchema.includes(name) && played.parameters.get(name) !== value)
      return {
        code: "parameters-differ",
        because: `${name} is ${played.parameters.get(name)}; directly: ${value}`,
      };
  return null;
}
