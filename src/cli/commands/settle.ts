/** `holdfast settle`: say that a person has dealt with writes that a failover has lost. */
import type { Command } from "commander";
import { userName } from "../../host/accounts.ts";
import { askAgents, type ConnectOptions, withConnection } from "../connect.ts";

export function register(program: Command): void {
  withConnection(
    program
      .command("settle")
      .description("settle a loss of writes: status and messages no longer name it, and its files stay")
      .argument("<loss>", 'its name, as in "holdfast status"'),
  )
    .requiredOption("--why <text>", "what became of these writes; it is kept")
    .action((loss: string, options: ConnectOptions & { readonly why: string }) =>
      askAgents(options, async (connection) => {
        await connection.ask((client) => client.settle(loss, { by: userName(), why: options.why }));
        process.stdout.write(`${loss} is settled: ${options.why}\n`);
      }),
    );
}
