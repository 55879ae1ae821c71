/** Ten histories of the model in `history-model.ts`, with real promotions, base backups and restores. */
import assert from "node:assert/strict";
import { chmodSync } from "node:fs";
import { test } from "node:test";
import { drawHistory, playHistory } from "../../../../adapters/postgres/archive/history-model.ts";
import { temporaryDirectory } from "../../../../temporary-directory.ts";
import { postgresEngine } from "./history-postgres.ts";

for (let seed = 1; seed <= 10; seed++) {
  const steps = drawHistory(seed, 14);
  test(`PostgreSQL restores the rows of the model after ${steps.join(", ")}`, {
    timeout: 600_000,
  }, async (t) => {
    const root = temporaryDirectory(t);
    chmodSync(root, 0o711);
    await using engine = await postgresEngine(root, t.signal);
    assert.ok(1 <= (await playHistory(engine, seed, steps, t.signal, 4)));
  });
}
