/** Builds the psql command with which an operator runs a statement as the superuser on a member's host. */
import { typedAs } from "../os-user.ts";
import type { Server } from "../server.ts";

export function byHand(server: Server, statement: string, database?: string | null): string {
  const { account, conf } = server.place;
  const words = [
    `${typedAs(account)} psql -h ${conf.socketDir} -p ${conf.member.address.port} -U holdfast`,
    shellWord(database ?? conf.database),
    `-c ${shellWord(statement)}`,
  ];
  return `on the host of ${conf.member.region} run: ${words.join(" ")}`;
}

/** Quotes a word for the shell, because database names may contain any character. */
function shellWord(text: string): string {
  return /^\w[\w.-]*$/.test(text) ? text : `'${text.replaceAll("'", "'\\''")}'`;
}
