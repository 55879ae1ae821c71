/** `holdfast logout`: end the SSO session, and forget the token that `holdfast login` saved. */
import type { Command } from "commander";
import { sessionPrefix } from "../../core/model/access/users.ts";
import { readToken } from "../../host/token.ts";
import { agentCommand, type ConnectOptions, connect } from "../connect.ts";
import { exit, reportError } from "../exit.ts";
import { removeLogin } from "../login/login-file.ts";

export function register(program: Command): void {
  agentCommand(program, "logout")
    .description("end your SSO sessions, and remove your saved token from this machine")
    .action(async (options: ConnectOptions) => {
      const { login } = connect(options, "nobody");
      const withSession = isSession(login)
        ? connect({ ...options, tokenFile: login, isTokenNamed: true })
        : null;
      // The file goes first, so that an unreachable agent cannot keep it on this machine.
      removeLogin(login);
      try {
        await withSession?.ask((client) => client.logout());
      } catch (error) {
        return reportError(
          `the session was removed from this machine, but a copy of it may still work ("holdfast auth users sign-out" ends all sessions): ${(error as Error).message}`,
          exit.unknown,
        );
      }
      process.stdout.write("logged out\n");
      if (withSession === null)
        process.stderr.write(
          'the token of an account stays valid: "holdfast auth users revoke" revokes it\n',
        );
    });
}

function isSession(file: string): boolean {
  try {
    return readToken(file)?.startsWith(sessionPrefix) === true;
  } catch {
    // A logout is the way to remove a damaged file.
    return false;
  }
}
