/** `holdfast confirm`: confirm an action that needs a second user. */
import type { Command } from "commander";
import type { RequestRecord } from "../../core/model/record.ts";
import { agentCommand, connect } from "../connect.ts";
import { type RequestOptions, reportOutcome } from "../request.ts";

export function register(program: Command): void {
  agentCommand(program, "confirm")
    .description("confirm another user's pending action, which then runs")
    .argument("<id>", 'id of the action that waits for a second user, from "holdfast status"')
    .option("--no-wait", "do not wait for the outcome of a switchover, failover, restart, reseed or restore")
    .option("--json", "print the agent's response as JSON")
    .action(async (id: string, options: RequestOptions) => {
      const connection = connect(options);
      const response = await connection.ask((client) => client.confirm(id));
      if (isRequest(response)) return await reportOutcome(connection, response, options);
      process.stdout.write(
        options.json ? `${JSON.stringify(response, null, 2)}\n` : describeResult(id, response),
      );
    });
}

function isRequest(response: unknown): response is RequestRecord {
  return typeof response === "object" && response !== null && "ifEpoch" in response && "status" in response;
}

/** `response`: that of the confirmed action. */
function describeResult(id: string, response: unknown): string {
  const { token } = (response ?? {}) as { readonly token?: string };
  if (typeof token === "string")
    return `confirmed. The new token is shown once; give it to its owner:\n${token}\n`;
  return `${id} is confirmed and in progress; follow it with "holdfast status"\n`;
}
