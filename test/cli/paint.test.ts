/** When output is coloured. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { paintFor } from "../../src/cli/output/paint.ts";

test("colour is used only on terminals, and NO_COLOR disables it", (t) => {
  const before = { ...process.env };
  t.after(() => {
    process.env = before;
  });
  process.env = { ...before, TERM: "xterm" };
  delete process.env.NO_COLOR;
  assert.equal(paintFor({ isTTY: true })("red", "x"), "\u001b[31mx\u001b[39m");
  assert.equal(paintFor({ isTTY: false })("red", "x"), "x");
  assert.equal(paintFor({})("red", "x"), "x");
  process.env.NO_COLOR = "1";
  assert.equal(paintFor({ isTTY: true })("red", "x"), "x");
});
