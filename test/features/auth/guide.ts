/** The measured tables of the permissions page: rewritten with UPDATE=1, and otherwise compared. */
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";

const page = new URL("../../../docs/reference/permissions.md", import.meta.url);

/** `name` identifies the comments around the table. */
export function compareTable(name: string, rows: readonly (readonly string[])[]): void {
  const [head = [], ...rest] = rows;
  const table = [head, head.map(() => "---"), ...rest].map((row) => `| ${row.join(" | ")} |`);
  const [start, end] = [`<!-- ${name} -->\n\n`, `\n\n<!-- /${name} -->`];
  const text = readFileSync(page, "utf8");
  const [from, to] = [text.indexOf(start) + start.length, text.indexOf(end)];
  if (process.env.UPDATE === "1")
    writeFileSync(page, text.slice(0, from) + table.join("\n") + text.slice(to));
  else
    assert.deepEqual(text.slice(from, to).split("\n"), table, "UPDATE=1 writes it: look at what has changed");
}
