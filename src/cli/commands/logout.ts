/** `holdfast logout`: forget the token that `holdfast login` saved. */
import type { Command } from "commander";
import { agentCommand, type ConnectOptions, connect } from "../connect.ts";
import { removeLogin } from "../login/login-file.ts";

export function register(program: Command): void {
  agentCommand(program, "logout")
    .description("remove your saved token from this machine")
    .action((options: ConnectOptions) => {
      const connection = connect(options, "nobody");
      removeLogin(connection.login);
      process.stdout.write("logged out\n");
      process.stderr.write(
        'this does not revoke the token or a copy of it: "holdfast auth users revoke" does (a session: "holdfast auth users sign-out")\n',
      );
    });
}
