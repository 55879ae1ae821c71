/** `holdfast restore --verify` on the archive of a real deployment that has lost its newest WAL. */
import assert from "node:assert/strict";
import { chmodSync, mkdtempDisposableSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { Client } from "pg";
import { statusOf } from "../../../src/cli/fetch-status.ts";
import { compileTopology } from "../../../src/core/config/spec.ts";
import { digest } from "../../../src/host/digest.ts";
import { archiveIn } from "../../../src/lab/dropped-table.ts";
import { layOut } from "../../../src/lab/layout.ts";
import { holdfast } from "../../cli/run.ts";
import { eventually } from "../../eventually.ts";
import { newWorld } from "../../lab/world.ts";

test("the loss of the newest WAL is damage while an agent responds, and an unchecked end without one", {
  timeout: 240_000,
}, async (t) => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "hf-"));
  const root = directory.path;
  chmodSync(root, 0o755);
  const options = { root, profile: "fast", witness: false, store: "embedded", rtoMs: 10_000 } as const;
  const layout = await layOut({ ...options, archive: archiveIn(root) });
  const { topologyFile: file, topologyText: text, secretsDir } = layout;
  const compiled = compileTopology({ text, file, baseDir: root }, digest);
  assert.ok(compiled.kind === "valid");
  const archive = async () => (await statusOf(compiled.topology, join(secretsDir, "token")))?.archives?.[0];
  const verify = async () => {
    const run = await holdfast(["restore", "--verify", "--topology", file, "--secrets-dir", secretsDir]);
    t.diagnostic(run.stdout || run.stderr);
    return [run.code, run.stdout.includes("could not be checked")];
  };
  const walDirectory = async () =>
    join(root, "archive", "orders-db", "wal", (await archive())?.written?.branch ?? "");
  const world = newWorld(layout);
  try {
    await world.start(AbortSignal.timeout(120_000));
    await eventually("a base backup can be restored", 90_000, async () => {
      const { lastBackup, completeAt } = (await archive()) ?? {};
      return lastBackup !== undefined && lastBackup.endedAt <= (completeAt ?? 0);
    });
    const wal = await walDirectory();
    const before = new Set(readdirSync(wal));
    const client = new Client({ connectionString: world.databaseUrl(world.region("eu-west").ports.edgeTcp) });
    await client.connect();
    await client.query("create table newest as select 1");
    await client.end();
    const writtenAt = Date.now();
    await eventually("it is archived", 60_000, async () => writtenAt < ((await archive())?.completeAt ?? 0));
    assert.deepEqual(await verify(), [0, false]);
    // Later uploads would turn the loss into a gap, which listings show.
    world.one("eu-north", "agent").stop();
    for (const name of readdirSync(wal)) if (!before.has(name)) rmSync(join(wal, name), { force: true });
    assert.deepEqual(await verify(), [8, false]);
  } finally {
    await world.close();
  }
  assert.deepEqual(await verify(), [0, true]);
});
