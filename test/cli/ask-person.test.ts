/** Terminal prompts, and how a user cancels them. */
import assert from "node:assert/strict";
import { PassThrough } from "node:stream";
import { test } from "node:test";
import { promptUser } from "../../src/cli/input/prompt.ts";

test("Ctrl-C and Ctrl-D cancel a prompt without an answer", async () => {
  for (const [typed, answer] of [
    [" y \r", "y"],
    ["\r", ""],
    ["\x03", null],
    ["\x04", null],
  ] as const) {
    const [input, output] = [new PassThrough(), Object.assign(new PassThrough(), { isTTY: true })];
    const asked = promptUser("Apply it? [y/N] ", { input, output });
    input.write(typed);
    assert.equal(await asked, answer, JSON.stringify(typed));
  }
});
