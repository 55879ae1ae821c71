/**
 * A control plane for tests: reads a signed table from standard input, keeps sending it to an edge, and
 * prints when it is accepted.
 */
import { text } from "node:stream/consumers";
import { setTimeout as pause } from "node:timers/promises";
import { adminToken } from "./tables.ts";

const [admin] = process.argv.slice(2);
const table = await text(process.stdin);
for (;;) {
  const headers = { authorization: `Bearer ${adminToken}` };
  const answer = await fetch(`${admin}/v1/table`, { method: "POST", headers, body: table });
  if (answer.ok) console.log("taken");
  await pause(100);
}
