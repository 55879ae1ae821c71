/** Builds the psql command with which an operator runs a statement as the superuser on a member's host. */
import { runAsPrefix } from "../os-user.ts";
import type { Server } from "../server.ts";

export function psqlInstruction(server: Server, statement: string, database?: string | null): string {
  const { account, conf } = server.context;
  const commandParts = [
    `${runAsPrefix(account)} psql -h ${conf.socketDir} -p ${conf.member.address.port} -U holdfast`,
    shellQuote(database ?? conf.database),
    `-c ${shellQuote(statement)}`,
  ];
  return `on the host of ${conf.member.region} run: ${commandParts.join(" ")}`;
}

/** Quotes a word for the shell, because database names may contain any character. */
function shellQuote(text: string): string {
  return /^\w[\w.-]*$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}
