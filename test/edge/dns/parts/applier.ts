/**
 * A process that applies each table from its standard input to all edges, as an agent does, and prints the
 * results, such as `7 applied`.
 */
import { createInterface } from "node:readline";
import type { SignedTable } from "../../../../src/core/model/routing.ts";

const [token = "", ...edges] = process.argv.slice(2);
for await (const line of createInterface(process.stdin)) {
  const { table } = JSON.parse(line) as SignedTable;
  await Promise.all(
    edges.map(async (edge) => {
      const headers = { authorization: `Bearer ${token}` };
      const answer = await fetch(`${edge}/v1/table`, { method: "POST", headers, body: line });
      const { kind } = (await answer.json()) as { kind: string };
      console.log(`${table.generation} ${kind}`);
    }),
  );
}
