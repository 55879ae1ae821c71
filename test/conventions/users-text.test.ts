/** Text reaches a shell or a terminal only through the one function of that destination. */
import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";

const src = join(import.meta.dirname, "../../src");
const files = globSync("**/*.ts", { cwd: src }).map((path) => ({
  path,
  text: readFileSync(join(src, path), "utf8"),
}));
const filesWith = (pattern: RegExp, within = /^/) =>
  files
    .filter(({ path, text }) => within.test(path) && pattern.test(text))
    .map(({ path }) => path)
    .sort();

test("only shellWord quotes for a shell", () => {
  assert.deepEqual(filesWith(/'\\\\''|'"'"'/), ["core/model/primitives/shell-word.ts"]);
});

test("a path in a printed command is quoted", () => {
  const unquotedPath = /holdfast [a-z -]+ \$\{[\w.]*(file|File|path|Path|Dir|directory)\}/;
  assert.deepEqual(filesWith(unquotedPath), []);
});

test("only the terminal's guard has escape sequences, and colours pass it", () => {
  assert.deepEqual(filesWith(/\\(u001b|x1b)/), ["host/terminal.ts"]);
  assert.deepEqual(filesWith(/\bstyleText\b/), ["adapters/system/logger.ts", "cli/output/paint.ts"]);
});

test("no command writes past the terminal's guard", () => {
  assert.deepEqual(filesWith(/\bguardOutput\(/), ["cli/command-line.ts", "host/terminal.ts"]);
  assert.deepEqual(
    filesWith(/write(File)?Sync\([12],|\/dev\/(tty|stdout|stderr)|std(out|err)\.write\(Buffer/, /^cli\//),
    [],
  );
  assert.deepEqual(filesWith(/forLineEditor\(/, /^(?!host)/), [
    "cli/input/prompt.ts",
    "cli/setup/interview.ts",
  ]);
});
