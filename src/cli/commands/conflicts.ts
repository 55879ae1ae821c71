/** `holdfast conflicts`: versions of rows that lost against another region's, and what becomes of them. */
import type { Command } from "commander";
import type { AgentClient } from "../../adapters/client.ts";
import type { LostVersion } from "../../core/model/database/active-active.ts";
import { HoldfastError } from "../../core/model/error-code.ts";
import { userName } from "../../host/accounts.ts";
import { agentCommand, type Connection, type ConnectOptions, connect } from "../connect.ts";
import { exit, reportError } from "../exit.ts";

interface Options extends ConnectOptions {
  readonly bringBack?: string;
  readonly leave?: string;
  readonly open?: boolean;
}

export function register(program: Command): void {
  agentCommand(program, "conflicts")
    .description("show row versions that lost a conflict in active-active replication, and restore one")
    .option("--bring-back <id>", "restore this row version, overwriting the current row")
    .option(
      "--leave <id>",
      "keep the current row: the losing version is marked as settled, and stored for 30 days",
    )
    .option("--open", "show only conflicts that are not settled")
    .option("--json", "print the conflicts as JSON")
    .action(async (options: Options) => {
      const connection = connect(options);
      const id = options.bringBack ?? options.leave;
      if (options.bringBack !== undefined && options.leave !== undefined)
        return reportError("--bring-back and --leave cannot be combined", exit.invalid);
      if (id !== undefined) return decide(connection, id, options.bringBack !== undefined);
      const responses = await connection.askEach(versionsIn);
      const shown = together(responses.flatMap(({ answer }) => answer?.versions ?? [])).filter(
        ({ settled }) => !options.open || settled === "",
      );
      process.stdout.write(options.json ? `${JSON.stringify(shown, null, 2)}\n` : render(shown));
      for (const { region, answer, because } of responses) {
        const why = answer ? answer.because : because;
        if (why !== "")
          reportError(`the row versions of ${region} could not be listed: ${why}`, exit.unreachable);
      }
    });
}

/** `because` says why the region's database gave no result, and is empty on success. */
async function versionsIn(client: AgentClient) {
  try {
    return { versions: await client.lostVersions(), because: "" };
  } catch (error) {
    if (!(error instanceof HoldfastError) || error.code !== "HOLDFAST_REQUEST_FAILED") throw error;
    return { versions: [], because: error.message };
  }
}

/**
 * Each region that saw the version lose keeps it. One writes it again, and only then do the others settle it: what could not be written
 * stays open.
 */
export async function decide(
  connection: Pick<Connection, "askEach">,
  id: string,
  restores: boolean,
): Promise<void> {
  const by = userName();
  let isTaken = false;
  const responses = await connection.askEach(async (client) => {
    if (!(await versionsIn(client)).versions.some((one) => one.id === id)) return false;
    if (restores && isTaken) return false;
    isTaken = true;
    await client.settleVersion(id, { act: restores ? "bring-back" : "leave", by });
    return true;
  });
  if (!responses.some(({ answer }) => answer === true)) {
    const silent = responses.filter(({ answer }) => answer === null);
    return silent.length === 0
      ? reportError(`no region has a row version ${id}: "holdfast conflicts" lists them`, exit.invalid)
      : reportError(
          `${id} is not settled: ${silent.map(({ region, because }) => `${region}: ${because}`).join("; ")}`,
          exit.unreachable,
        );
  }
  if (restores)
    await connection.askEach(async (client) => {
      const isOpen = (await versionsIn(client)).versions.some((one) => one.id === id && one.settled === "");
      if (isOpen) await client.settleVersion(id, { act: "leave", by });
    });
  process.stdout.write(`${id} is ${restores ? "written again" : "settled: the row stays as it is"}\n`);
}

/** Merges the regions' lists. A decision counts wherever it was made. */
function together(all: readonly LostVersion[]): readonly LostVersion[] {
  const found = new Map<string, LostVersion>();
  for (const one of all) {
    const before = found.get(one.id);
    if (!before || before.settled === "" || one.settled.startsWith("brought back")) found.set(one.id, one);
  }
  return [...found.values()].sort((a, b) => b.at - a.at);
}

function render(versions: readonly LostVersion[]): string {
  if (versions.length === 0) return "no row version has lost a conflict\n";
  return versions
    .map(({ id, table, key, values, instead, from, at, winner, settled }) => {
      const changed = Object.keys({ ...values, ...instead }).filter(
        (name) => values?.[name] !== instead?.[name],
      );
      const show = (row: LostVersion["values"]) =>
        row === null ? "removed" : changed.map((name) => `${name} = ${row[name] ?? "null"}`).join(", ");
      return `${id}  ${table} ${key.join(", ")}${settled && ` (${settled})`}
  lost    ${show(values)}  (${from}, ${new Date(at).toISOString()})
  counts  ${show(instead)}  (${winner})
`;
    })
    .join("");
}
