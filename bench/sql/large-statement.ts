/** How long another session waits while a client sends one statement of 100 MB. */
import { setTimeout as pause } from "node:timers/promises";
import { message } from "../../src/host/postgres-messages.ts";
import { clientOf } from "../../test/edge/parts/postgres.ts";
import { median } from "../shared/median.ts";
import type { Route } from "./load.ts";

export const delayMaxMs = 100;
const bytes = 100_000_000;

const filled = (pattern: string): Buffer => Buffer.alloc(bytes - (bytes % pattern.length), pattern);
const simple = (before: string, pattern: string, after: string) => () =>
  message("Q", before, filled(pattern), `${after}\0`);
const contents: Readonly<Record<string, () => Buffer>> = {
  prose: simple("select length('", "12 set 2025;Rua do Porto;Caxias do Sul\n", "')"),
  escapes: simple("select length(E'", "\\\\''", "')"),
  code: simple("select length($x$", "do $$ execute set_config('client_min_messages', ", "$x$)"),
  comments: simple("select 1", " /* set */ -- do\n", ""),
  semicolons: simple("select 1", ";", ""),
  parameter: () => {
    const value = filled("client_min_message ");
    const length = Buffer.alloc(4);
    length.writeUInt32BE(value.length);
    return Buffer.concat([
      message("P", "\0select length($1)\0", 0),
      message("B", "\0\0", 0, 1, length, value, 0),
      message("E", "\0", 0, 0),
      message("S"),
    ]);
  },
};

/** By content and route: the slowest `select 1` in milliseconds, as the median of the rounds. */
export async function largeStatementDelays(
  routes: readonly Route[],
  rounds: number,
): Promise<Record<string, Record<string, number>>> {
  const figures: Record<string, Record<string, number>> = {};
  for (const [content, build] of Object.entries(contents)) {
    const request = build();
    const row: Record<string, number> = {};
    for (const route of routes) {
      const delays: number[] = [];
      for (let round = 0; round < rounds; round++) delays.push(await longestDelay(route, request));
      row[route.name] = Math.round(median(delays));
    }
    figures[content] = row;
  }
  return figures;
}

async function longestDelay({ port, database }: Route, request: Buffer): Promise<number> {
  const options = { database, query_timeout: 60_000 };
  const [sender, other] = [clientOf(port, options), clientOf(port, options)];
  for (const client of [sender, other]) {
    await client.connect();
    await client.query("select 1");
  }
  // The driver would block this process while it encodes the statement.
  const { stream } = sender.connection;
  let response = "";
  stream.removeAllListeners("data").on("data", (chunk: Buffer) => (response += chunk.toString("latin1")));
  stream.write(request);
  let longest = 0;
  while (!response.endsWith("Z\0\0\0\x05I") && !stream.destroyed) {
    const from = performance.now();
    await other.query("select 1");
    longest = Math.max(longest, performance.now() - from);
    await pause(2);
  }
  await Promise.all([sender.end(), other.end()]);
  if (!response.includes("SELECT 1"))
    throw new Error(`the large statement failed: ${JSON.stringify(response)}`);
  return longest;
}
