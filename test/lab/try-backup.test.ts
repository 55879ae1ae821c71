/** The lab's fault `backup`. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { LabLayout } from "../../src/lab/layout.ts";
import { tryBackup } from "../../src/lab/scenarios/try-backup.ts";

test("a command that exceeds its time limit is reported as such", async () => {
  const layout = { regions: [], topologyFile: "none.yaml", secretsDir: "none" } as unknown as LabLayout;
  await assert.rejects(tryBackup(layout, "none", 1), /backup take did not end within 1 ms/);
});
