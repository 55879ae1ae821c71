/** `holdfast status`: show which region serves, which member is primary, and what happens if that region fails now. */

import { setTimeout as sleep } from "node:timers/promises";
import type { Command } from "commander";
import { HoldfastError } from "../../core/model/error-code.ts";
import { isUnserved } from "../../core/model/shutdown-blockers.ts";
import type { StatusView } from "../../core/model/status.ts";
import { clearScreen, ownSequences } from "../../host/terminal.ts";
import { agentCommand, type Connection, type ConnectOptions, connect } from "../connect.ts";
import { exit, exitWith, reportError } from "../exit.ts";
import { describeFailure } from "../failure.ts";
import { paintFor } from "../output/paint.ts";
import { print, printJson } from "../output/print.ts";
import { statusText } from "../status/status.ts";

interface Options extends ConnectOptions {
  readonly watch?: boolean;
}

export function register(program: Command): void {
  agentCommand(program, "status")
    .description(
      "show which region serves, which member is primary, and what happens if that region fails now",
    )
    .option("--json", "print the status as JSON")
    .option("--watch", "refresh every second until Ctrl-C")
    .action(async (options: Options) => {
      const connection = connect(options);
      for (;;) {
        const view = await bestStatus(connection).catch((error: Error) => error);
        // Operators watch during failures, and agents may be back in a moment.
        const isGone = view instanceof HoldfastError && view.code === "HOLDFAST_AGENT_UNREACHABLE";
        if (view instanceof Error && !(options.watch && isGone)) throw view;
        if (options.watch && process.stdout.isTTY)
          process.stdout.write(ownSequences(clearScreen, process.stdout));
        if (view instanceof Error) {
          reportError(describeFailure(view)?.text ?? view.message, exit.unreachable);
          await sleep(1000);
          continue;
        }
        if (options.json) printJson(view);
        else print(statusText(view, paintFor(process.stdout)));
        exitWith(view.dataStores.some((store) => isUnserved(store, view)) ? exit.failed : exit.ok);
        if (!options.watch) return;
        await sleep(1000);
      }
    });
}

/** Prefers an agent that reaches the control store, because one that does not may be isolated. */
async function bestStatus(connection: Connection): Promise<StatusView> {
  const first = await connection.ask((client) => client.status());
  if (!first.isStoreLost) return first;
  const others = await connection.askEach((client) => client.status()).catch(() => []);
  return others.find(({ answer }) => answer !== null && !answer.isStoreLost)?.answer ?? first;
}
