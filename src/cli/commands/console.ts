/** `holdfast console`: print the address of the console, with the token in it. */
import type { Command } from "commander";
import { agentCommand, type ConnectOptions, connect } from "../connect.ts";
import { exit, reportError } from "../exit.ts";

const withoutAccount = `The shared token does not work in a browser. Unless you log in there with an identity provider, create an account, and run this command again:
  holdfast auth users add NAME --role admin | holdfast auth login --with-token
Your commands then act as NAME, for whom a restore in place needs a second user, until "holdfast auth logout".`;

export function register(program: Command): void {
  agentCommand(program, "console")
    .description("print the address of the console, which shows the status in a browser")
    .action(async (options: ConnectOptions) => {
      const connection = connect(options);
      const { region, regions, certificates = [] } = await connection.ask((client) => client.status());
      const agent = regions.find(({ name }) => name === region)?.agent;
      if (agent === undefined)
        return reportError(`the agent of ${region} is too old to serve the console: upgrade it`, exit.failed);
      const isSecure = certificates.length > 0;
      const page = `${isSecure ? agent.replace(/^http:/, "https:") : agent}/console/`;
      if (!isSecure || (await connection.ask((client) => client.me())).how !== "shared-token")
        return void process.stdout.write(`${page}#/now&token=${encodeURIComponent(connection.token)}\n`);
      process.stdout.write(`${page}\n`);
      process.stderr.write(`${withoutAccount}\n`);
    });
}
