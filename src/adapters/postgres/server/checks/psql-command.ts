/** Builds the psql command with which an operator runs a statement as the superuser on a member's host. */
import { shellWord } from "../../../../core/model/primitives/shell-word.ts";
import { runAsPrefix } from "../os-user.ts";
import type { Server } from "../server.ts";

export function psqlInstruction(server: Server, statement: string, database?: string | null): string {
  const { account, conf } = server.context;
  const commandParts = [
    `${runAsPrefix(account)} psql -h ${conf.socketDir} -p ${conf.member.address.port} -U holdfast`,
    shellWord(database ?? conf.database),
    `-c ${shellWord(statement)}`,
  ];
  return `on the host of ${conf.member.region} run: ${commandParts.join(" ")}`;
}
