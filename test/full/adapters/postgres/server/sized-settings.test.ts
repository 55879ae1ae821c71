/** PostgreSQL's memory settings follow the host's size, and it still starts if it gets less. */
import assert from "node:assert/strict";
import { chmodSync, readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import {
  postgresqlConf,
  type ServerConfig,
} from "../../../../../src/adapters/postgres/server/settings/settings.ts";
import {
  defaultsForMemory,
  memoryFor,
} from "../../../../../src/adapters/postgres/server/settings/sized-settings.ts";
import type { Member, Topology } from "../../../../../src/core/model/topology.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";
import { temporaryDirectory } from "../../../../temporary-directory.ts";

const gibibyte = 1024 ** 3;

test("shared_buffers is about a quarter of the memory, even if the kernel reserves slightly more", () => {
  for (const [gibibytes, buffers, wal, cache, maintenance] of [
    [0.1, "32MB", "512MB", "4096MB", "64MB"],
    [1.9, "512MB", "512MB", "4096MB", "64MB"],
    [7.6, "2048MB", "2048MB", "6144MB", "256MB"],
    [15.3, "4096MB", "4096MB", "12288MB", "512MB"],
    [15.7, "4096MB", "4096MB", "12288MB", "512MB"],
    [500, "65536MB", "65536MB", "393216MB", "2048MB"],
  ] as const)
    assert.deepEqual(defaultsForMemory(gibibytes * gibibyte), {
      shared_buffers: buffers,
      max_wal_size: wal,
      effective_cache_size: cache,
      maintenance_work_mem: maintenance,
    });
});

test("members on one host share its memory", () => {
  const at = (host: string) => ({ address: { host, port: 5432 } }) as Member;
  const [west, north] = [at("10.1.0.7"), at("10.3.0.7")];
  const topology = (kind: string, ...members: Member[]) =>
    ({ store: { kind }, dataStores: [{ members }] }) as unknown as Topology;
  const whole = memoryFor(topology("etcd", west, north), west);
  assert.equal(memoryFor(topology("etcd", west, north, west), west), whole / 2);
  assert.equal(memoryFor(topology("embedded", west, north), west), whole / 2);
});

test("user and adopted settings override the defaults sized for the host", () => {
  const member = { name: "pg-west", dataDir: "/data", address: { host: "10.1.0.7", port: 5432 } };
  const place = {
    member,
    store: { members: [] },
    socketDir: "/run",
    overrides: {},
    hostDefaults: defaultsForMemory(8 * gibibyte),
  };
  const buffersOf = (more: object) =>
    /^shared_buffers = '(.*)'$/m.exec(postgresqlConf({ ...place, ...more } as unknown as ServerConfig))?.[1];
  assert.equal(buffersOf({}), "2048MB");
  assert.equal(buffersOf({ adopted: { settings: { shared_buffers: "3GB" } } }), "3GB");
  assert.equal(buffersOf({ overrides: { shared_buffers: "4GB" } }), "4GB");
});

test("a member gets the largest shared_buffers that its host provides at each start", {
  timeout: 60_000,
}, async (t) => {
  const [installation] = await installations();
  assert.ok(installation);
  const folder = temporaryDirectory(t);
  chmodSync(folder, 0o755);
  const postgres = join(installation.binDir, "postgres");
  for (const program of readdirSync(installation.binDir))
    if (program !== "postgres") symlinkSync(join(installation.binDir, program), join(folder, program));
  writeFileSync(join(folder, "postgres"), `#!/bin/sh\nulimit -v 2000000\nexec '${postgres}' "$@"\n`, {
    mode: 0o755,
  });
  await using lab = await Lab.make(folder, ["pg-a"]);
  const one = await lab.open("pg-a", { memoryBytes: 16 * gibibyte });
  ok(await one.initialize({ epoch: 1 }, within(30_000)));
  const buffers = async () =>
    (await (await lab.admin("pg-a")).query("show shared_buffers")).rows[0].shared_buffers;
  assert.equal(await buffers(), "1GB");
  assert.match((await one.inspect(5000)).refused ?? "", /shared_buffers = 1024MB/);

  const restartWith = async (script: string) => {
    writeFileSync(join(folder, "postgres"), `#!/bin/sh\n${script}\nexec '${postgres}' "$@"\n`);
    ok(await one.end(within(10_000)));
    return one.startSealed({ basis: 1 }, within(30_000));
  };
  const refused = await restartWith(
    "echo 'FATAL:  pre-existing shared memory block is still in use' >&2; exit 1",
  );
  assert.notEqual(refused.kind, "succeeded");
  ok(await restartWith(""));
  assert.equal(await buffers(), "4GB");
  assert.equal((await one.inspect(5000)).refused, undefined);
});
