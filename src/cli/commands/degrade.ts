/** `holdfast degrade`: order a degradation level for a service, or end it. */

import { type Command, InvalidArgumentError } from "commander";
import { describeSpan } from "../../core/model/primitives/describe.ts";
import type { LevelRecord } from "../../core/model/traffic/degradation.ts";
import { userName } from "../../host/accounts.ts";
import { poll } from "../../host/poll.ts";
import { agentCommand, type Connection, type ConnectOptions, connect, nullWhilePending } from "../connect.ts";
import { exit, reportError } from "../exit.ts";
import { parseSpan } from "../input/span.ts";

interface Options extends ConnectOptions {
  readonly level?: number;
  readonly off?: boolean;
  readonly for?: number;
  readonly reason?: string;
  readonly wait: boolean;
}

/** A table is published and applied in milliseconds. A leader election in the control store takes a second or two. */
const waitMaxMs = 10_000;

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
      const isRouted = options.wait && (await untilRouted(connection, record));
      if (options.wait && !isRouted)
        return reportError(
          `level ${level} of ${service} was requested, but not every edge and router has applied it after ${waitMaxMs / 1000} s; see the routing table and the agents in "holdfast status"`,
          exit.unknown,
        );
      if (!options.json) process.stdout.write(`${sentence(record, isRouted)}\n`);
    });
}

async function untilRouted(connection: Connection, { service, order }: LevelRecord): Promise<boolean> {
  const isRouted = async () => {
    const view = await nullWhilePending(connection.ask((client) => client.status()));
    const isInTable = view?.services.find(({ name }) => name === service)?.level === order.level;
    return isInTable && (view?.routing?.waitsFor ?? []).length === 0;
  };
  return (await poll(50, waitMaxMs, isRouted)) !== null;
}

function sentence({ service, order }: LevelRecord, isRouted: boolean): string {
  const state = isRouted ? "is at" : "is being set to";
  if (order.level === 0)
    return `${service} ${state} level 0: everything is on, unless an edge degrades on its own`;
  const end = order.forMs === 0 ? "until you end it with --off" : `for ${describeSpan(order.forMs)}`;
  return `${service} ${state} level ${order.level}, ${end}`;
}

function parseLevel(text: string): number {
  if (!/^\d$/.test(text)) throw new InvalidArgumentError("must be a number from 0 to 9");
  return Number(text);
}
