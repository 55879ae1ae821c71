/** `holdfast sessions`: list the clients behind PostgreSQL's sessions, which pg_stat_activity shows with the gate's address. */
import type { Command } from "commander";
import { HoldfastError } from "../../core/model/error-code.ts";
import type { MemberSessions, SessionInfo } from "../../core/model/session.ts";
import { agentCommand, type ConnectOptions, connect } from "../connect.ts";
import { exit, exitWith } from "../exit.ts";
import { columns } from "../output/columns.ts";

interface RegionSessions {
  readonly region: string;
  /** Null if the agent gave no list, see `because`. */
  readonly members: readonly MemberSessions[] | null;
  readonly because: string;
}

export function register(program: Command): void {
  agentCommand(program, "sessions")
    .description("list the clients connected to PostgreSQL, with the process id of each session")
    .option("--json", "print the agents' responses as JSON")
    .action(list);
}

async function list(options: ConnectOptions): Promise<void> {
  const connection = connect(options);
  const responses = await connection.askEach((client) =>
    client.sessions().then(
      (members) => ({ members, because: "" }),
      (error: unknown) => {
        // The agent responds, but refuses or fails to list sessions.
        if (error instanceof HoldfastError && error.code !== "HOLDFAST_AGENT_UNREACHABLE")
          return { members: null, because: error.message };
        throw error;
      },
    ),
  );
  const regions = responses.map(
    ({ region, answer, because }): RegionSessions =>
      answer ? { region, ...answer } : { region, members: null, because },
  );
  process.stdout.write(options.json ? `${JSON.stringify(regions, null, 2)}\n` : render(regions));
  for (const { region, because } of regions)
    if (because !== "") process.stderr.write(`the sessions in ${region} are unknown: ${because}\n`);
  exitWith(responses.every(({ answer }) => answer === null) ? exit.unreachable : exit.ok);
}

function render(regions: readonly RegionSessions[]): string {
  const members = regions.flatMap(({ members }) => members ?? []);
  const rows = members.flatMap(({ member, sessions }) => (sessions ?? []).map((one) => rowOf(member, one)));
  const silent = members.flatMap(({ member, sessions, because }) =>
    sessions === null ? `the sessions of ${member} are unknown: ${because}\n` : [],
  );
  const table = [["PID", "MEMBER", "CLIENT", "THROUGH", "STATE", "FOR"], ...rows];
  const isWhole = silent.length === 0 && regions.every((region) => region.members !== null);
  const shown = rows.length > 0 ? columns(table) : isWhole ? "no sessions\n" : "";
  return `${shown}${silent.join("")}`;
}

function rowOf(member: string, { backendPid, address, region, busy, forMs }: SessionInfo): string[] {
  const state = backendPid === null ? "waits" : busy ? "busy" : "idle";
  const pid = backendPid === null ? "-" : String(backendPid);
  return [pid, member, address, region ?? "-", state, `${Math.round(forMs / 1000)} s`];
}
