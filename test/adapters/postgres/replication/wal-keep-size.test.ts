/** When a primary asks for another `wal_keep_size`, also if a measurement fails or a change has to wait. */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { WalRetention } from "../../../../src/adapters/postgres/replication/wal-retention.ts";
import { measureWal } from "../../../../src/adapters/postgres/server/settings/wal-budget.ts";

const MB = 2 ** 20;
const folder = () => mkdtempDisposableSync(join(tmpdir(), "holdfast-keep-size-"));

/** A primary whose limit is 1024 MB. `inspect` advances the clock, and resolves with the setting that is then wanted. */
function primaryIn(dataDir: string, walKeepSizeMb: number, maxWalMb = 64) {
  mkdirSync(join(dataDir, "pg_wal"));
  let now = 0;
  const members = [{ name: "pg-a" }, { name: "pg-b" }];
  const server = {
    dataDir,
    isFailing: false,
    files: { walKeepSizeMb },
    context: { conf: { store: { members }, member: members[0], settings: {} } },
    async query() {
      if (server.isFailing) throw new Error("timeout");
      return [{ limit_mb: 1024, minimum_mb: 256, max_wal_mb: maxWalMb, is_altered: true }];
    },
  };
  const retention = new WalRetention(server as never, () => now);
  async function inspect(afterMs: number, lagMb: number | "absent") {
    now += afterMs;
    const inserted = 4096 * MB;
    const replicas = lagMb === "absent" ? [] : [{ member: "pg-b", flushed: inserted - lagMb * MB }];
    retention.refresh({ inserted, replicas } as never);
    // The measurement runs in the background, and reads the same directory.
    for (let turn = 0; turn < 3; turn++) await measureWal(dataDir);
    await pause(50);
    return retention.wantedKeepSizeMb;
  }
  return { server, inspect };
}

test("an increase of wal_keep_size is retried after a second if its measurement fails", async () => {
  using dir = folder();
  const { server, inspect } = primaryIn(dir.path, 512);
  assert.equal(await inspect(10_000, 40), null);
  server.isFailing = true;
  assert.equal(await inspect(100, "absent"), null);
  server.isFailing = false;
  assert.equal(await inspect(1000, "absent"), 1024);
});

test("a lower setting that has not been applied is dropped when a standby becomes absent", async () => {
  using dir = folder();
  const { inspect } = primaryIn(dir.path, 1024);
  assert.equal(await inspect(10_000, 40), 512);
  assert.equal(await inspect(100, "absent"), null);
});

test("a primary with a lagging standby retains at least max_wal_size", async () => {
  using dir = folder();
  assert.equal(await primaryIn(dir.path, 256, 800).inspect(10_000, 40), 800);
});
