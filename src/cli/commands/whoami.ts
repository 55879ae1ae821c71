/** `holdfast whoami`: show the current user and their permissions. */
import type { Command } from "commander";
import { agentCommand, type ConnectOptions, connect } from "../connect.ts";
import { describeIdentity } from "../login/identity.ts";

export function register(program: Command): void {
  agentCommand(program, "whoami")
    .description("show the current user and that user's permissions")
    .option("--json", "print as JSON")
    .action(async (options: ConnectOptions) => {
      const connection = connect(options);
      const me = await connection.ask((client) => client.me());
      process.stdout.write(options.json ? `${JSON.stringify(me, null, 2)}\n` : `${describeIdentity(me)}\n`);
    });
}
