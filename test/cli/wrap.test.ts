/** Help text on an 80-column terminal: no word is split, and examples are not wrapped. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { wrapProse } from "../../src/cli/help/wrap.ts";

test("paragraphs fit the terminal, and everything else stays as it is", () => {
  const words = (count: number) => Array.from({ length: count }, () => "word").join(" ");
  const example = `  holdfast ${words(30)}`;
  const text = `\nExample:\n${example}\n\n${words(28)}\n\nshort\nlines\n`;
  const wrapped = wrapProse(text, 80);
  assert.equal(wrapped, `\nExample:\n${example}\n\n${words(16)}\n${words(12)}\n\nshort\nlines\n`);
  assert.equal(wrapProse(text, 200), `\nExample:\n${example}\n\n${words(28)}\n\nshort\nlines\n`);
  assert.equal(wrapProse("x".repeat(90), 80), "x".repeat(90));
});
