/**
 * The power fails in all regions at once and returns, after which every recorded process ID belongs to
 * another process. `POWER_CUTS=10 npm test -- lab/power-cut` runs it ten times in a row.
 */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import {
  chmodSync,
  copyFileSync,
  lstatSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { Client } from "pg";
import { openStore } from "../../../src/adapters/adapters.ts";
import { findOsUser } from "../../../src/adapters/postgres/server/os-user.ts";
import { untilRedundant } from "../../../src/lab/drill.ts";
import { dataStoreName, layOut } from "../../../src/lab/layout.ts";
import { Observer } from "../../../src/lab/observer.ts";
import type { World } from "../../../src/lab/world.ts";
import { compile, newWorld } from "../../lab/world.ts";

const cuts = Number(process.env.POWER_CUTS ?? 1);

/** Kills all processes as nearly at once as possible, and resolves with their IDs. */
async function cutPower(world: World): Promise<ReadonlySet<string>> {
  const regions = world.layout.regions.map(({ name }) => name);
  const pids = [
    ...world.processes().flatMap(({ pid }) => (pid === null ? [] : [pid])),
    ...regions.flatMap((region) => world.postgresOf(region)),
  ];
  for (const one of world.processes()) one.kill();
  for (const region of regions) await world.endPostgres(region);
  await Promise.all(world.processes().map((one) => one.gone()));
  return new Set(pids.map(String));
}

/** Replaces these IDs with `heir` at the start of every file, and returns the paths. */
function reuseIds(folder: string, ids: ReadonlySet<string>, heir: number): readonly string[] {
  return readdirSync(folder, { recursive: true, encoding: "utf8" }).filter((name) => {
    const path = join(folder, name);
    const found = lstatSync(path);
    if (!found.isFile() || found.size === 0 || 4096 < found.size) return false;
    const text = readFileSync(path, "latin1");
    const id = /^\d+/.exec(text)?.[0] ?? "";
    if (!ids.has(id)) return false;
    writeFileSync(path, `${heir}${text.slice(id.length)}`, "latin1");
    return true;
  });
}

async function write(world: World, region: string, text: string): Promise<number> {
  const client = new Client({ connectionString: world.databaseUrl(world.region(region).ports.edgeTcp) });
  client.on("error", () => undefined);
  await client.connect();
  try {
    await client.query("create table if not exists kept (text text)");
    await client.query("insert into kept values ($1)", [text]);
    return Number((await client.query("select count(*) from kept")).rows[0].count);
  } finally {
    await client.end().catch(() => undefined);
  }
}

test(`after a power cut of all regions at once every standby streams again by itself (${cuts} times)`, {
  timeout: 120_000 + cuts * 180_000,
}, async (t) => {
  const root = mkdtempSync(join(tmpdir(), "holdfast-power-"));
  chmodSync(root, 0o755);
  const layout = await layOut({
    root,
    profile: "balanced",
    witness: false,
    store: "embedded",
    rtoMs: 10_000,
  });
  const topology = compile(layout);
  const world = newWorld(layout);
  const signal = AbortSignal.timeout(110_000 + cuts * 180_000);
  // A running process with the same name and user.
  const postgres = join(root, "postgres");
  copyFileSync("/bin/sleep", postgres);
  chmodSync(postgres, 0o755);
  const { switches, uid, gid } = findOsUser(undefined);
  let stranger: ChildProcess | null = null;
  let observer: Observer | null = null;
  try {
    await world.start(signal);
    observer = new Observer(await openStore(topology, layout.secretsDir, 2000));
    await untilRedundant(observer, topology, 120_000, signal);
    assert.equal(await write(world, "eu-west", "before"), 1);
    for (let cut = 1; cut <= cuts; cut++) {
      const ids = await cutPower(world);
      stranger?.kill("SIGKILL");
      stranger = spawn(postgres, ["3600"], {
        cwd: "/",
        stdio: "ignore",
        ...(switches ? { uid, gid } : {}),
      });
      const named = reuseIds(root, ids, stranger.pid as number);
      assert.equal(named.filter((path) => path.endsWith("postmaster.pid")).length, 3, named.join());
      assert.equal(named.filter((path) => /\.s\.PGSQL\.\d+\.lock$/.test(path)).length, 3, named.join());
      const from = performance.now();
      await Promise.all(layout.regions.map(({ name }) => world.startRegion(name, signal)));
      await untilRedundant(observer, topology, 150_000, signal);
      const tookMs = Math.round(performance.now() - from);
      assert.equal(
        await write(world, "eu-central", `after ${cut}`),
        cut + 1,
        "every acknowledged row is there",
      );
      assert.equal(stranger.exitCode ?? stranger.signalCode, null, "the stranger lives");
      const { holder, epoch } = observer.seen.leases.get(dataStoreName) ?? {};
      t.diagnostic(`cut ${cut}: whole after ${tookMs} ms, ${holder} is primary in epoch ${epoch}`);
    }
  } finally {
    stranger?.kill("SIGKILL");
    await observer?.close();
    await world.close();
    rmSync(root, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 });
  }
});
