/** The options with which `switchover` and `failback` look at the SQL sessions that they would break. */
import { type Command, InvalidArgumentError } from "commander";
import { parseDuration } from "../core/config/decoding/units.ts";
import { hasWork, sessionWaitMaxMs, sessionWaitMs } from "../core/model/session.ts";
import type { RequestBody } from "../core/model/status.ts";
import type { SpanMs } from "../core/model/time.ts";
import type { Connection } from "./connect.ts";
import { exit, exitWith, fail } from "./exit.ts";
import { columns } from "./output/columns.ts";

export interface SessionOptions {
  readonly dryRun?: boolean;
  readonly sessionWait?: SpanMs;
  readonly keepSessions?: boolean;
}

export function addSessionOptions(command: Command): void {
  command
    .option("--dry-run", "only list the SQL sessions that it would break")
    .option(
      "--session-wait <duration>",
      `how long to wait for their work first; default: ${sessionWaitMs / 1000}s`,
      parseWait,
    )
    .option("--keep-sessions", "refuse instead of breaking a session");
}

function parseWait(text: string): SpanMs {
  const waitMs = text === "0" ? 0 : parseDuration(text);
  if (waitMs === null || sessionWaitMaxMs < waitMs)
    throw new InvalidArgumentError(`must be a duration from 0s to ${sessionWaitMaxMs / 60_000}m`);
  return Math.round(waitMs);
}

export function sessionPolicyOf({
  sessionWait: waitMs,
  keepSessions: keep,
}: SessionOptions): Pick<RequestBody, "sessions"> {
  return waitMs === undefined && !keep ? {} : { sessions: { waitMs, keep } };
}

type ListOptions = SessionOptions & { readonly json?: boolean | undefined };

export async function listSessionsAtRisk(
  dataStore: string,
  connection: Connection,
  options: ListOptions,
): Promise<void> {
  const { text, result } = await sessionsAtRisk(dataStore, connection);
  process.stdout.write(`${options.json ? JSON.stringify(result, null, 2) : text}\n`);
  exitWith(options.keepSessions && result.sessions.length > 0 ? exit.refused : exit.ok);
}

/** Skips external data stores, whose sessions are unknown. */
export async function listGroupSessionsAtRisk(
  names: readonly string[],
  connection: Connection,
  options: ListOptions,
): Promise<void> {
  const { dataStores } = await connection.ask((client) => client.status());
  const managed = dataStores.filter(({ name, external }) => names.includes(name) && !external);
  const all = await Promise.all(managed.map(({ name }) => sessionsAtRisk(name, connection)));
  const results = all.map(({ result }) => result);
  process.stdout.write(
    options.json ? `${JSON.stringify(results, null, 2)}\n` : all.map(({ text }) => `${text}\n`).join(""),
  );
  exitWith(
    options.keepSessions && results.some(({ sessions }) => sessions.length > 0) ? exit.refused : exit.ok,
  );
}

async function sessionsAtRisk(dataStore: string, connection: Connection) {
  const view = await connection.ask((client) => client.status());
  const store = view.dataStores.find(({ name }) => name === dataStore);
  if (!store) fail(`the topology has no data store ${dataStore}`, exit.usage);
  if (store.external)
    fail(`Holdfast does not see the sessions of ${dataStore}: a switchover closes all of them`, exit.usage);
  const member = store.primary?.member;
  if (member === undefined) fail(`${dataStore} has no primary`, exit.refused);
  const responses = await connection.askEach((client) => client.sessions());
  const list = responses.flatMap(({ answer }) => answer ?? []).find((one) => one.member === member);
  if (!list?.sessions)
    fail(
      `the sessions of ${member} are unknown: ${list?.because ?? "its agent was not reached"}`,
      exit.unreachable,
    );
  const sessions = list.sessions.filter(({ atRisk }) => atRisk !== undefined);
  const rows = sessions.map((one) => [
    String(one.backendPid),
    one.address,
    one.application ?? "-",
    hasWork(one) ? "yes" : "no",
    one.atRisk?.because ?? "",
  ]);
  const table =
    rows.length > 0 ? columns([["PID", "CLIENT", "APPLICATION", "AWAITED", "REASON"], ...rows]) : "";
  const summary = `${sessions.length} of ${list.sessions.length} SQL sessions of ${member} could not move now. Nothing was changed.`;
  return { text: table + summary, result: { dataStore, member, sessions } };
}
