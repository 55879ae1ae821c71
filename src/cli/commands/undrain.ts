/** `holdfast undrain`: let requests into a drained region again. */

import type { Command } from "commander";
import { holdsOf } from "../../core/model/traffic/drain.ts";
import { undrainResult } from "../../core/review/order-result.ts";
import { agentCommand, type ConnectOptions, connect } from "../connect.ts";
import { order, untilRouted } from "../drains.ts";
import { printResult } from "../output/result.ts";

interface Options extends ConnectOptions {
  readonly service?: string;
  readonly wait: boolean;
}

export function register(program: Command): void {
  agentCommand(program, "undrain")
    .description("route requests to a drained region again")
    .argument("<region>", "region that was drained")
    .option("--service <name>", "stop draining this service")
    .option("--no-wait", "do not wait until edges and routers have applied the change")
    .option("--json", "print the request as JSON")
    .action(async (region: string, options: Options) => {
      const connection = connect(options);
      const { service = null } = options;
      const record = await order(connection, region, { service, percent: 0 });
      if (options.json) process.stdout.write(`${JSON.stringify(record, null, 2)}\n`);
      const waits = options.wait && holdsOf(record.order).length === 0;
      printResult(undrainResult(record, waits ? await untilRouted(connection, record) : null), options.json);
    });
}
