/** Reads a guide's commands, and compares the output that it shows with the real one. */
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";

/** The shell block of a guide that contains `words`, and the block of output after it. */
export function exampleIn(guide: string, words: string) {
  const page = readFileSync(new URL(`../docs/guide/${guide}.md`, import.meta.url), "utf8");
  const blocks = [...page.matchAll(/^ *```sh\n([^`]*)```\n(?:\n *```text\n([^`]*)```)?/gm)];
  const [, command = "", shown = ""] = blocks.find(([, one]) => one?.includes(words)) ?? assert.fail(words);
  return { command, shown };
}

const generalized = (line: string) =>
  line
    .replace(/holdfast-[\w-]{30,}/g, "TOKEN")
    .replace(/request \w+/, "request ID")
    .replace(/\d+(\.\d+)*( ?(ms|s|bytes|KiB|MiB)\b)?/g, "N")
    .replace(/ +/g, " ")
    .trim();

/** The lines that the guide shows, but the output lacks. Numbers may differ, and `...` stands for omitted lines or the rest of a line. */
export function outdatedLines(guide: string, words: string, output: string): readonly string[] {
  const shown = exampleIn(guide, words).shown.split("\n").map(generalized).filter(Boolean);
  assert.notEqual(shown.length, 0, `${guide}.md shows no output of ${words}`);
  const printed = output.split("\n").map(generalized);
  return shown.filter(
    (line) =>
      !printed.some((one) => (line.endsWith("...") ? one.startsWith(line.slice(0, -3)) : one === line)),
  );
}
