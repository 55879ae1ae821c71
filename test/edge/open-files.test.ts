/** The edge's startup warning about its open file limit. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { openFilesWarning } from "../../src/edge/open-files.ts";

const limits = (files: string) =>
  `Max processes  96000  96000  processes\nMax open files            ${files}                 65536                files     \n`;

test("an open file limit too low for connectionsMax produces a warning", () => {
  assert.match(
    openFilesWarning(20_000, limits("4096")) ?? "",
    /4096 files open.* about 2048 clients, and not for 20000/,
  );
  assert.equal(openFilesWarning(20_000, limits("65536")), null);
  assert.equal(openFilesWarning(20_000, limits("unlimited")), null);
  assert.equal(openFilesWarning(1), null, "this process may open two");
});
