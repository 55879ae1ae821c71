/** `holdfast settle`: say that an operator has dealt with writes that a failover has lost. */
import type { Command } from "commander";
import { userName } from "../../host/accounts.ts";
import { agentCommand, type ConnectOptions, connect } from "../connect.ts";

export function register(program: Command): void {
  agentCommand(program, "settle")
    .description("settle a loss of writes: status and notifications no longer report it, and its files stay")
    .argument("<loss>", 'id of the loss, as in "holdfast status"')
    .requiredOption("--reason <text>", "how the lost writes were handled; stored with the loss")
    .action(async (loss: string, options: ConnectOptions & { readonly reason: string }) => {
      const connection = connect(options);
      await connection.ask((client) => client.settle(loss, { by: userName(), why: options.reason }));
      process.stdout.write(`${loss} is settled: ${options.reason}\n`);
    });
}
