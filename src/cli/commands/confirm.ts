/** `holdfast confirm`: be the second person for an act that takes two. */
import type { Command } from "commander";
import type { RequestRecord } from "../../core/model/record.ts";
import { agentCommand, type ConnectOptions, connect } from "../connect.ts";

export function register(program: Command): void {
  agentCommand(program, "confirm")
    .description("confirm what another user asked for, so that it is done now")
    .argument("<id>", 'id of what waits for a second user, from "holdfast status"')
    .option("--json", "print the agent's response as JSON")
    .action(async (id: string, options: ConnectOptions) => {
      const connection = connect(options);
      const answer = await connection.ask((client) => client.confirm(id));
      process.stdout.write(options.json ? `${JSON.stringify(answer, null, 2)}\n` : tell(id, answer));
    });
}

/** It is the answer to whatever was asked for. */
function tell(id: string, answer: unknown): string {
  const { kind, dataStore, token } = (answer ?? {}) as Partial<RequestRecord> & { readonly token?: string };
  if (typeof token === "string")
    return `confirmed. The new token is shown once; give it to its owner:\n${token}\n`;
  const what = kind && dataStore ? `${kind} of ${dataStore}` : id;
  return `${what} is confirmed and under way; follow it with "holdfast status"\n`;
}
