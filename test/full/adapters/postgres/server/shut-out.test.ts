/**
 * A chmod or chown locks a running PostgreSQL out of its data directory: sessions continue, but no new one
 * starts.
 */
import assert from "node:assert/strict";
import { chmodSync } from "node:fs";
import { test } from "node:test";
import type { Database } from "../../../../../src/ports/database.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";

const [{ binDir } = { binDir: "" }] = await installations();

test("a primary without access to its data directory does not count as healthy", {
  skip: process.getuid?.() !== 0 && "an agent that is not root is shut out itself",
}, async () => {
  await using lab = await Lab.make(binDir, ["pg-a"]);
  const [a] = (await lab.cluster(0)) as [Database];
  assert.equal((await a.inspect(5000)).state, "primary");
  const { dataDir } = lab.member("pg-a");
  chmodSync(dataDir, 0);
  const { state, problem } = await a.inspect(5000);
  chmodSync(dataDir, 0o700);
  assert.equal(state, "hung");
  assert.match(problem, /may not use its data directory/);
});
