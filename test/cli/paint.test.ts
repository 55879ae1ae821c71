/** When output is coloured. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";

test("a pipe gets colours only with FORCE_COLOR", () => {
  const script = `import { paintFor } from "${new URL("../../src/cli/output/paint.ts", import.meta.url)}";
    process.stdout.write(paintFor(process.stdout)("red", "x"));`;
  const output = (env: NodeJS.ProcessEnv) =>
    spawnSync(process.execPath, ["--input-type=module", "-e", script], { env, encoding: "utf8" }).stdout;
  assert.equal(output({ TERM: "xterm" }), "x");
  assert.equal(output({ FORCE_COLOR: "1" }), "\u001b[31mx\u001b[39m");
});
