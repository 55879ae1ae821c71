/** `holdfast drain`: route requests away from a region, fully, partly, or for one service. */
import type { Command } from "commander";
import { drainResult } from "../../core/review/order-result.ts";
import { agentCommand, type ConnectOptions, connect } from "../connect.ts";
import { noteOtherHolds, order, untilRouted } from "../drains.ts";
import { parsePercent } from "../input/percent.ts";
import { parseSpan } from "../input/span.ts";
import { printResult } from "../output/result.ts";

interface Options extends ConnectOptions {
  readonly service?: string;
  readonly percent: number;
  readonly toVersion?: string;
  readonly for?: number;
  readonly reason: string;
  readonly wait: boolean;
}

export function register(program: Command): void {
  agentCommand(program, "drain")
    .description("route requests out of a region; its databases stay as they are")
    .argument("<region>", "region that gets no more requests; it does not have to be reachable")
    .requiredOption("--reason <text>", "reason, shown in the status")
    .option("--service <name>", "drain only this service")
    .option("--percent <n>", "share of the region's requests to drain, 1 to 100", parsePercent, 100)
    .option(
      "--to-version <name>",
      "route the drained requests to this version of the service in the same region",
    )
    .option(
      "--for <duration>",
      "stop draining after this time, such as 2h (default: until undrain)",
      parseSpan,
    )
    .option("--no-wait", "do not wait until edges and routers have applied the change")
    .option("--json", "print the request as JSON")
    .action(async (region: string, options: Options) => {
      const connection = connect(options);
      const { service = null, percent, toVersion: version, reason: why, for: forMs = 0 } = options;
      const record = await order(connection, region, { service, percent, version, forMs, why });
      if (options.json) process.stdout.write(`${JSON.stringify(record, null, 2)}\n`);
      const routed = options.wait ? await untilRouted(connection, record) : null;
      const result = drainResult(record, { percent, version, forMs }, routed);
      printResult(result, options.json);
      if (result.kind === "ok" && !options.json) noteOtherHolds(record);
    });
}
