/** `holdfast incident silence`: stop notifications during planned work, or list the silences. */
import type { Command } from "commander";
import { suggestNames } from "../../core/config/decoding/scalar.ts";
import { describeSpan } from "../../core/model/primitives/describe.ts";
import {
  describeScope,
  describeSilences,
  type SilenceScope,
  silenceMaxMs,
} from "../../core/model/review/silence.ts";
import { conditionCodes } from "../../core/review/conditions/codes.ts";
import { conditionsOf } from "../../core/review/conditions.ts";
import { covers } from "../../core/review/silences.ts";
import { userName } from "../../host/accounts.ts";
import { agentCommand, type ConnectOptions, connect } from "../connect.ts";
import { exit, reportError } from "../exit.ts";
import { parseSpanWithin } from "../input/span.ts";

interface Options extends ConnectOptions, SilenceScope {
  readonly all?: boolean;
  readonly for?: number;
  readonly off?: boolean;
  readonly reason?: string;
  readonly json?: boolean;
}

export function register(program: Command): void {
  agentCommand(program, "silence")
    .description("stop notifications for a limited time, or list the active silences")
    .option("--service <name>", "silence the problems of this service")
    .option("--data-store <name>", "silence the problems of this data store and its members")
    .option("--region <name>", "silence the problems of this region, its hosts and its members")
    .option("--code <code>", "silence only problems with this code, such as budget-burn")
    .option("--all", "silence every problem, except break-glass access")
    .option("--for <duration>", "how long, up to 7 days, such as 2h", parseSpanWithin(1000, silenceMaxMs))
    .option("--off", "end the silence that has the same scope")
    .option("--reason <text>", "reason, shown in the status and recorded in the audit log")
    .option("--json", "print the list as JSON")
    .action(async (options: Options) => {
      const { service, dataStore, region, code, all = false, off = false, reason = "" } = options;
      const scope = { service, dataStore, region, code };
      const hasScope = Object.values(scope).some((name) => name !== undefined);
      if (!hasScope && !all && !off && options.for === undefined && reason === "") return list(options);
      if (hasScope === all)
        return reportError(
          "give either --all, or any of --service, --data-store, --region and --code",
          exit.usage,
        );
      if (off === (options.for !== undefined))
        return reportError("give either --for DURATION or --off: every silence has an end", exit.usage);
      if (!off && reason.trim() === "") return reportError("give the reason with --reason TEXT", exit.usage);
      const connection = connect(options);
      const view = await connection.ask((client) => client.status());
      // A later agent, a hook, a singleton or a replicated table has further codes.
      const codes = [...conditionCodes, ...conditionsOf(view).map((condition) => condition.code)];
      if (!off && code !== undefined && !codes.includes(code) && !/^(hook|singleton)-| /.test(code))
        return reportError(
          `no problem has the code ${code}; ${suggestNames(code, codes, "code")}`,
          exit.usage,
        );
      const body = {
        ...scope,
        forMs: options.for ?? 0,
        by: userName(),
        why: reason.trim() || "no reason given",
      };
      await connection.ask((client) => client.silence(body));
      if (off) return print([`${describeScope(scope)} are no longer silenced`]);
      const covered = conditionsOf(view).filter((condition) => covers(scope, condition, view));
      print([
        `${describeScope(scope)} are silenced for ${describeSpan(body.forMs)}`,
        covered.length === 0 ? "No current problem matches." : "These current problems match:",
        ...covered.map(({ key, text }) => `  ${key}  ${text}`),
      ]);
    });
}

async function list(options: Options): Promise<void> {
  const { silences = [], saidAt = Date.now() } = await connect(options).ask((client) => client.status());
  if (options.json) print([JSON.stringify(silences, null, 2)]);
  else print(silences.length === 0 ? ["no silence is active"] : describeSilences({ silences, saidAt }));
}

function print(lines: readonly string[]): void {
  process.stdout.write(`${lines.join("\n")}\n`);
}
