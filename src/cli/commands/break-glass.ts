/** `holdfast break-glass`: act as an admin in an emergency, when no user can log in. */
import { type Command, Option } from "commander";
import { formatDuration } from "../../core/model/primitives/describe.ts";
import { userName } from "../../host/accounts.ts";
import { agentCommand, type ConnectOptions, connect } from "../connect.ts";
import { exit, reportError } from "../exit.ts";
import { parseSpanWithin } from "../input/span.ts";
import { endEmergency, saveEmergency } from "../login/login-file.ts";

interface Options extends ConnectOptions {
  readonly reason?: string;
  readonly for: number;
  readonly end?: boolean;
}

const hourMs = 3_600_000;

export function register(program: Command): void {
  agentCommand(program, "break-glass")
    .description(
      "in an emergency: act as an admin, without a second user and for a limited time; visible to all users",
    )
    .option("--reason <text>", "reason, recorded in the audit and shown to all users")
    .addOption(
      new Option("--for <span>", "duration of the access, at most 4h")
        .argParser(parseSpanWithin(1000, 4 * hourMs))
        .default(hourMs, "1h"),
    )
    .option("--end", "revoke all emergency access now")
    .action(async (options: Options) => {
      const { reason = "", end } = options;
      if (reason === "" && !end)
        return reportError(
          "break-glass needs --reason <text>, which is recorded in the audit log",
          exit.usage,
        );
      const connection = connect(options, "host");
      const body = { by: userName(), why: reason || "over", forMs: end ? 0 : options.for };
      const { token, until } = await connection.ask((client) => client.breakGlass(body));
      if (token === undefined || until === undefined) {
        endEmergency(connection.login);
        return void process.stdout.write("all emergency access is revoked\n");
      }
      saveEmergency(connection.login, { token, until });
      // With sudo, the token is saved in root's directory.
      const how = process.env.SUDO_USER ? " Run those commands with sudo too." : "";
      process.stdout.write(
        `for ${formatDuration(options.for)} (until ${new Date(until).toISOString()}) your commands have admin rights, and need no confirmation by a second user.${how} All users see this emergency access in "holdfast status". When you are done: holdfast auth break-glass --end\n`,
      );
    });
}
