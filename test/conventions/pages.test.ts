/** The guide for the person on call covers every code that pages, and shows the status as it is printed. */
import assert from "node:assert/strict";
import { globSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { conditionCodes, pagesGuide, pagingCodes } from "../../src/core/review/conditions/codes.ts";

const root = join(import.meta.dirname, "../..");
const read = (file: string) => readFileSync(join(root, file), "utf8");

test("every condition's code is listed, and each that pages has its own entry", () => {
  const source = globSync("src/core/review/conditions/*.ts", { cwd: root }).map(read).join("");
  const calls = [
    ...source.matchAll(/\bdiagnostic\(\s*"([a-z-]+)",([^;]*?)("error"|"warning"|"notice"|[sS]everity)/g),
  ];
  assert.ok(30 < calls.length);
  const missing = calls.filter(
    ([, code = "", , severity]) => !(severity === '"error"' ? pagingCodes : conditionCodes).includes(code),
  );
  assert.deepEqual(
    missing.map(([, code]) => code),
    [],
  );
  assert.deepEqual(read(pagesGuide).match(/(?<=^## ).*/gm), pagingCodes);
});

test("the status in the guides is that of the transcript", () => {
  const shown = read("docs/guide/troubleshooting.md").match(/^(OK|CRITICAL): [^`]*/gm) ?? [];
  assert.equal(shown.length, 2);
  for (const text of shown) assert.ok(read("test/cli/status-text.txt").includes(text), text);
});
