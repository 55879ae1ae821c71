/** A forced failover with real agents and PostgreSQL: the only survivor is behind the archive. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { chmodSync, mkdirSync, mkdtempDisposableSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import pg from "pg";
import { findArchiveReach, openDestination, readCatalogue } from "../../../src/adapters/adapters.ts";
import { statusOf } from "../../../src/cli/fetch-status.ts";
import { compileTopology } from "../../../src/core/config/spec.ts";
import { parseLsn } from "../../../src/core/model/database/lsn.ts";
import { digest } from "../../../src/host/digest.ts";
import { startDemo } from "../../../src/lab/demo.ts";
import { inject } from "../../../src/lab/faults.ts";

test("CLAIM-6: a forced failover keeps the rows that only the archive has", {
  timeout: 400_000,
}, async () => {
  using root = mkdtempDisposableSync(join(tmpdir(), "holdfast-forced-"));
  chmodSync(root.path, 0o755);
  const signal = AbortSignal.timeout(380_000);
  const destination = {
    name: "near",
    to: { kind: "folder", region: "eu-north", path: join(root.path, "archive") },
  } as const;
  const demo = await startDemo({
    profile: "balanced",
    witness: false,
    store: "embedded",
    rtoMs: 30_000,
    rpoMs: 0,
    folder: root.path,
    stateFile: null,
    withLoad: false,
    rates: { orders: 20, reads: 5 },
    version: "test",
    signal,
    reportProgress: () => undefined,
    archive: () => {
      mkdirSync(destination.to.path, { mode: 0o711, recursive: true });
      return { places: [destination] };
    },
    compile: (text, file) => {
      const compiled = compileTopology({ text, file, baseDir: "/" }, digest);
      assert.ok(compiled.kind === "valid", JSON.stringify(compiled));
      return compiled.topology;
    },
  });
  try {
    const { world, topology } = demo;
    const place = openDestination(destination, "orders-db");
    const tokenFile = join(root.path, "secrets", "token");
    const until = async <T>(probe: () => Promise<T>) => {
      for (; ; await sleep(200, undefined, { signal })) {
        const found = await probe().catch(() => null);
        if (found) return found;
      }
    };
    const query = async (text: string) => {
      const north = world.region("eu-north");
      const client = new pg.Client({ connectionString: world.databaseUrl(north.ports.edgeTcp, north.host) });
      await client.on("error", () => undefined).connect();
      return (await client.query(text).finally(() => void client.end())).rows[0];
    };
    await until(async () => 0 < (await readCatalogue(place, signal)).backups.length);
    await query("create table kept (n int)");

    const central = await inject(world, "region-kill", "eu-central", 0);
    await query("insert into kept select generate_series(1, 1000)");
    const written = parseLsn((await query("select pg_current_wal_flush_lsn() as lsn")).lsn);
    await until(async () => written <= ((await findArchiveReach(place, written - 1, signal))?.end ?? 0));

    // eu-north returns for its vote, but without data.
    const north = await inject(world, "region-kill", "eu-north", 0);
    await inject(world, "region-kill", "eu-west", 0);
    const { dataDir = "" } =
      topology.dataStores[0]?.members.find(({ region }) => region === "eu-north") ?? {};
    rmSync(dataDir, { recursive: true });
    await Promise.all([central.end(signal), north.end(signal)]);
    const { epoch } = await until(async () => (await statusOf(topology, tokenFile))?.dataStores[0]);
    await promisify(execFile)(process.execPath, [
      ...["src/cli/cli.ts", "failover", "orders-db", "--allow-data-loss", "--if-epoch", String(epoch)],
      ...["--reason", "a test", "--no-wait", "--token-file", tokenFile],
      ...["--topology", join(root.path, "holdfast.yaml")],
    ]);
    assert.deepEqual(await until(() => query("select count(*)::int as n from kept")), { n: 1000 });
  } finally {
    await demo.close();
  }
});
