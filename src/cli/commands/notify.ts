/** `holdfast notify`: send a test notification, and say whether it arrived. */
import type { Command } from "commander";
import { userName } from "../../host/accounts.ts";
import { agentCommand, type ConnectOptions, connect } from "../connect.ts";

export function register(program: Command): void {
  agentCommand(program, "notify")
    .description("send a test notification to a notifier of the topology")
    .argument("<name>", "name of the Notification in the topology")
    .action(async (name: string, options: ConnectOptions) => {
      const connection = connect(options);
      await connection.ask((client) => client.tryNotifier(name, userName()));
      process.stdout.write(`${name} accepted the test notification\n`);
    });
}
