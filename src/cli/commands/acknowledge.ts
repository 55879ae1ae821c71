/** `holdfast acknowledge`: tell the others that you take care of the open alarm. */
import type { Command } from "commander";
import { userName } from "../../host/accounts.ts";
import { askAgents, type ConnectOptions, withConnection } from "../connect.ts";

export function register(program: Command): void {
  withConnection(
    program
      .command("acknowledge")
      .description("acknowledge the open alarm, so that the others know that you take care of it"),
  ).action((options: ConnectOptions) =>
    askAgents(options, async (connection) => {
      const by = userName();
      await connection.ask((client) => client.acknowledge(by));
      process.stdout.write(`acknowledged by ${by}: everybody who got the message hears it\n`);
    }),
  );
}
