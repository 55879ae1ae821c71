/** A temporary directory that is removed when the test finishes. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { TestContext } from "node:test";

export function temporaryFolder(t: TestContext): string {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-system-"));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  return folder;
}
