/** `holdfast failover`: promote a standby that may lack acknowledged writes; a recorded request, never a setting. */
import type { Command } from "commander";
import { agentCommand } from "../connect.ts";
import { exit, reportError } from "../exit.ts";
import { confirmOffOption, parseEpoch, type RequestOptions, submitAndFollow } from "../request.ts";

export function register(program: Command): void {
  agentCommand(program, "failover")
    .description("last resort: promote a standby although acknowledged writes may be lost")
    .argument("<data-store>", "data store to fail over")
    .requiredOption(
      "--if-epoch <n>",
      'current epoch in "holdfast status"; the request is refused if the epoch has changed',
      parseEpoch,
    )
    .showHelpAfterError('(it needs --if-epoch with the epoch that "holdfast status" shows, and --reason)')
    .requiredOption("--reason <text>", 'reason, shown by "holdfast incident review" of the incident')
    .option("--allow-data-loss", "confirm that acknowledged writes may be lost")
    .addOption(confirmOffOption())
    .option("--no-wait", "do not wait for the outcome")
    .option("--json", "print the request as JSON")
    .action(async (dataStore: string, options: RequestOptions & { readonly allowDataLoss?: boolean }) => {
      if (!options.allowDataLoss)
        return reportError(
          'this may lose acknowledged writes. Agents fail over on their own when it is safe; "holdfast status" shows what they wait for. To accept the loss, add --allow-data-loss.',
          exit.refused,
        );
      await submitAndFollow({ kind: "allow-data-loss", dataStore, toRegion: null }, options);
    });
}
