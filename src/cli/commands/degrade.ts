/** `holdfast degrade`: order a degradation level for a service, or end it. */

import { type Command, InvalidArgumentError } from "commander";
import type { LevelRecord } from "../../core/model/traffic/degradation.ts";
import { isLevelRouted, levelResult, levelRoutedWithinMs } from "../../core/review/order-result.ts";
import { userName } from "../../host/accounts.ts";
import { poll } from "../../host/poll.ts";
import { agentCommand, type Connection, type ConnectOptions, connect, nullWhilePending } from "../connect.ts";
import { exit, reportError } from "../exit.ts";
import { parseSpan } from "../input/span.ts";
import { printResult } from "../output/result.ts";

interface Options extends ConnectOptions {
  readonly level?: number;
  readonly off?: boolean;
  readonly for?: number;
  readonly reason?: string;
  readonly wait: boolean;
}

export function register(program: Command): void {
  agentCommand(program, "degrade")
    .description("turn features of a service off while capacity is short, or back on")
    .argument("<service>", "service to degrade")
    .option("--level <n>", "degradation level from the topology, 0 to 9; 0 turns everything on", parseLevel)
    .option("--off", "the same as --level 0")
    .option(
      "--for <duration>",
      "return to level 0 automatically after this time, such as 30m. Default: keep the level until it is changed",
      parseSpan,
    )
    .option("--reason <text>", "reason, recorded with the request")
    .option("--no-wait", "do not wait until edges and routers have applied the change")
    .option("--json", "print the request as JSON")
    .action(async (service: string, options: Options) => {
      const level = options.off ? 0 : options.level;
      if (level === undefined || (options.off && options.level !== undefined))
        return reportError("give either --level N or --off", exit.usage);
      if (level === 0 && options.for !== undefined)
        return reportError("--for needs a level above 0: level 0 has no end", exit.usage);
      const connection = connect(options);
      const body = {
        level,
        forMs: options.for ?? 0,
        by: userName(),
        why: options.reason ?? "",
      };
      const record = await connection.ask((client) => client.degrade(service, body));
      if (options.json) process.stdout.write(`${JSON.stringify(record, null, 2)}\n`);
      printResult(
        levelResult(record, options.wait ? await untilRouted(connection, record) : null),
        options.json,
      );
    });
}

async function untilRouted(connection: Connection, record: LevelRecord): Promise<boolean> {
  const isRouted = async () =>
    isLevelRouted(await nullWhilePending(connection.ask((client) => client.status())), record);
  return (await poll(50, levelRoutedWithinMs, isRouted)) !== null;
}

function parseLevel(text: string): number {
  if (!/^\d$/.test(text)) throw new InvalidArgumentError("must be a number from 0 to 9");
  return Number(text);
}
