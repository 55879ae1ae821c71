/** Whole agents run for 40 virtual days with traffic and twelve changes of primary a day. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { temporaryDirectory } from "../../temporary-directory.ts";

const main = fileURLToPath(new URL("month-main.ts", import.meta.url));

/** Anything that is never deleted grows by a third in the last ten days. */
function marginOf(name: string, bytes: number): number {
  // The heap has three agents and the simulator, and may gain 4 KiB for each change of primary.
  if (name === "heap") return 120 * 4096;
  // Each of the two histories gains a bucket of 85 bytes a day, up to 400.
  return 0.15 * bytes + 100 + (name === "disk history" ? 2 * 85 * 10 : 0);
}

test("after 30 days, the heap and every stored size have levelled off", { timeout: 1_200_000 }, async (t) => {
  const args = ["--expose-gc", main, temporaryDirectory(t)];
  const { stdout } = await promisify(execFile)(process.execPath, args, { signal: t.signal });
  t.diagnostic(stdout.trim());
  const { before, after, epoch, boots, auditBytesMax } = JSON.parse(stdout);
  assert.ok(480 <= epoch);
  assert.equal(boots, 1);
  for (const kind of ["incident", "request", "evidence", "review", "audit"])
    assert.ok(before[`store ${kind}`], kind);
  // One append can exceed a file of this small log, so its size varies between runs. Without deletion, it has over 2 MB.
  const { "disk audit": auditBytes, ...others } = after;
  assert.ok(auditBytes < 2 * auditBytesMax, `the audit log has ${auditBytes} bytes`);
  const changed = Object.keys(others).filter((name) => {
    const bytes = before[name] ?? 0;
    // A size that falls would show that the measurement is too noisy to find growth.
    return marginOf(name, bytes) < Math.abs(after[name] - bytes);
  });
  assert.deepEqual(changed, []);
});
