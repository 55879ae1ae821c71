/** `holdfast acknowledge`: tell other operators that you are handling the open alert. */
import type { Command } from "commander";
import { HoldfastError } from "../../core/model/error-code.ts";
import { userName } from "../../host/accounts.ts";
import { agentCommand, type ConnectOptions, connect } from "../connect.ts";

export function register(program: Command): void {
  agentCommand(program, "acknowledge")
    .description("acknowledge the open alert, so that other operators know that you are handling it")
    .action(async (options: ConnectOptions) => {
      const connection = connect(options);
      const by = userName();
      const first = await connection.ask(async (client) => {
        // The acknowledgement does not depend on the status.
        const before = await client.status().catch((error: unknown) => {
          if (error instanceof HoldfastError && error.code === "HOLDFAST_AGENT_UNREACHABLE") throw error;
        });
        await client.acknowledge(by);
        return before?.alarm?.acknowledgedBy;
      });
      process.stdout.write(
        first
          ? `${first} has already acknowledged the alert: nothing was changed, and no notification is sent\n`
          : `acknowledged by ${by}: all receivers of the alert are notified\n`,
      );
    });
}
