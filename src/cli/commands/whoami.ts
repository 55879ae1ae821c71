/** `holdfast whoami`: in whose name commands run, and what they may do. */
import type { Command } from "commander";
import { type ConnectOptions, connect, withConnection } from "../connect.ts";
import { sayMe } from "../login/identity.ts";

export function register(program: Command): void {
  withConnection(
    program.command("whoami").description("show in whose name your commands run, and what they may do"),
  )
    .option("--json", "print as JSON")
    .action(async (options: ConnectOptions & { readonly json?: boolean }) => {
      const connection = connect(options);
      const me = await connection.ask((client) => client.me());
      process.stdout.write(options.json ? `${JSON.stringify(me, null, 2)}\n` : `${sayMe(me)}\n`);
    });
}
