/** `holdfast operations`: list everything that is in progress, or cancel one operation. */
import type { Command } from "commander";
import { agentCommand, type Connection, type ConnectOptions, connect } from "../connect.ts";
import { exit, fail } from "../exit.ts";
import { cancel, operationLines } from "../operations.ts";
import { printResult } from "../output/print.ts";

export function register(program: Command): void {
  const operations = program
    .command("operations")
    .description("list the changes that are in progress, or cancel one");
  agentCommand(operations, "list", { isDefault: true })
    .description("list each open operation with its owner, reason, age and progress")
    .option("--json", "print as JSON")
    .action(async (options: ConnectOptions) => {
      const view = await statusFrom(connect(options));
      printResult(
        options,
        view.operations ?? [],
        operationLines(view).join("\n") || "no operation is in progress",
      );
    });
  agentCommand(operations, "cancel")
    .description("stop an operation, unless it has passed its point of no return")
    .argument("<id>", 'id from "holdfast operations"')
    .option("--reason <text>", "recorded in the audit log", "")
    .action(async (id: string, options: ConnectOptions & { readonly reason: string }) => {
      const connection = connect(options);
      const operation = (await statusFrom(connection)).operations?.find((one) => one.id === id);
      if (!operation)
        fail(`no operation ${id} is in progress; it may have finished: see "holdfast status"`, exit.refused);
      await cancel(connection, operation, options.reason);
    });
}

async function statusFrom(connection: Connection) {
  const view = await connection.ask((client) => client.status());
  if (view.isStoreLost)
    process.stderr.write("warning: the control store does not respond, so this may be outdated\n");
  return view;
}
