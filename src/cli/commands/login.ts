/** `holdfast login`: save a token for the next commands, from the identity provider or from an admin. */
import { rmSync } from "node:fs";
import { text } from "node:stream/consumers";
import { type Command, Option } from "commander";
import { agentCommand, type Connection, type ConnectOptions, connect } from "../connect.ts";
import { exit, fail } from "../exit.ts";
import { orReportError } from "../failure.ts";
import { describeIdentity } from "../login/identity.ts";
import { endEmergency, saveLogin } from "../login/login-file.ts";

interface Options extends ConnectOptions {
  readonly withToken?: boolean;
  readonly by?: "code" | "browser";
}

export function register(program: Command): void {
  agentCommand(program, "login")
    .description("log in, so that the next commands are run in your name")
    .addOption(
      new Option(
        "--by <way>",
        "how to log in at the identity provider: with a code for any browser, also on a phone, or in a browser on this machine. Default: what the provider offers, in this order",
      ).choices(["code", "browser"]),
    )
    .option("--with-token", "read a token from standard input instead: the one that an admin gave you")
    .action(async (options: Options) => {
      const connection = connect(options, "nobody");
      const token = options.withToken ? await fromInput() : await atProvider(connection, options);
      // An unknown token must not replace a working one.
      const tried = `${connection.login}.new`;
      saveLogin(tried, token);
      const trial = await orReportError(() => connect({ ...options, tokenFile: tried, isTokenNamed: true }));
      rmSync(tried);
      const me = await trial?.ask((client) => client.me());
      if (!me) return;
      saveLogin(connection.login, token);
      // The break-glass session would take precedence, and other users may have closed it.
      endEmergency(connection.login);
      process.stdout.write(`${describeIdentity(me)}\n`);
    });
}

async function fromInput(): Promise<string> {
  // Users may copy the token from an Authorization header.
  const token = (await text(process.stdin)).trim().replace(/^Bearer\s+/i, "");
  if (/^[!-~]+$/.test(token)) return token;
  const found = token === "" ? "is empty" : "contains more than a token";
  fail(
    `standard input ${found}: pass only the token that "holdfast auth users add" or "holdfast auth users token" has printed`,
    exit.invalid,
  );
}

async function atProvider(connection: Connection, options: Options): Promise<string> {
  const { provider } = await connection.ask((client) => client.provider());
  if (provider === null)
    fail(
      'there is no identity provider. With a token from an admin: "holdfast auth login --with-token < FILE"',
      exit.refused,
    );
  // Loaded only here: other commands must start quickly.
  const { logInAtProvider } = await import("../login/provider-login.ts");
  const report = (line: string) => void process.stderr.write(`${line}\n`);
  try {
    const tokens = await logInAtProvider({ ...provider, how: options.by ?? null, report });
    return (await connection.ask((client) => client.login(tokens))).token;
  } catch (error) {
    if ((error as { code?: string }).code?.startsWith("HOLDFAST_")) throw error;
    const { whyLoginFailed } = await import("../../features/auth/browser-login.ts");
    const why = whyLoginFailed(error);
    fail(
      `the login at ${provider.issuer} failed: ${why}. If it cannot be reached and an operator must act now: "holdfast auth break-glass --reason REASON" on an agent's host`,
      exit.failed,
    );
  }
}
