/** Temporary directories that remove themselves. The runner fails a test file that leaves files behind. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestContext } from "node:test";

const untilExit: string[] = [];
process.on("exit", () => {
  for (const path of untilExit) remove(path);
});

/**
 * An empty directory with mode 0700. It is removed after the test `t`, before any later `t.after` hook runs, or otherwise when the
 * process exits. Pass `t` for a large directory, because the run's files are usually in memory.
 */
export function temporaryDirectory(t?: Pick<TestContext, "after">): string {
  // The name is short, because the path of a Unix socket is limited to 107 bytes.
  const path = mkdtempSync(join(tmpdir(), "hf-"));
  if (t) t.after(() => remove(path));
  else untilExit.push(path);
  return path;
}

function remove(path: string): void {
  rmSync(path, { recursive: true, force: true });
}
