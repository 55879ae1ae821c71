/**
 * Read-only clients in three regions with real agents and standbys: local reads, bounded staleness and
 * read-your-writes.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { chmodSync, existsSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Client } from "pg";
import { loadOrMakeSecrets, openStore } from "../../../src/adapters/adapters.ts";
import { parseLsn } from "../../../src/core/model/database/lsn.ts";
import { untilRedundant } from "../../../src/lab/drill.ts";
import { layOut, type RegionLayout } from "../../../src/lab/layout.ts";
import { Observer } from "../../../src/lab/observer.ts";
import type { World } from "../../../src/lab/world.ts";
import { eventually } from "../../eventually.ts";
import { compile, newWorld } from "../../lab/world.ts";

const psql = "/usr/bin/psql";
const readLagMaxMs = 5000;
const root = mkdtempSync(join(tmpdir(), "hf-"));
let world: World;
let observer: Observer;
let west: RegionLayout;
let central: RegionLayout;
let writer: Client;

async function connect(port: number, more: object = {}): Promise<Client> {
  const client = new Client({ connectionString: world.databaseUrl(port), query_timeout: 20_000, ...more });
  client.on("error", () => undefined);
  await client.connect();
  return client;
}

/** The data directory's name identifies the member. */
const member = async (client: Client): Promise<string> => {
  const { rows } = await client.query(
    "select current_setting('cluster_name') as name, pg_is_in_recovery() as copy",
  );
  return `${rows[0].name}${rows[0].copy ? ", a standby" : ""}`;
};

before(
  async () => {
    // PostgreSQL runs as another user when the test runs as root.
    chmodSync(root, 0o755);
    const options = { root, profile: "balanced", witness: false, store: "embedded", rtoMs: 10_000 } as const;
    const layout = await layOut({ ...options, readLagMaxMs });
    [west, central] = layout.regions as [RegionLayout, RegionLayout];
    const topology = compile(layout);
    world = newWorld(layout);
    const signal = AbortSignal.timeout(120_000);
    await world.start(signal);
    observer = new Observer(await openStore(topology, layout.secretsDir, 2000));
    await untilRedundant(observer, topology, 100_000, signal);
    writer = await connect(west.ports.edgeTcp);
    await writer.query("create table seen (n int)");
  },
  { timeout: 130_000 },
);

after(
  async () => {
    await writer?.end();
    await observer?.close();
    await world?.close();
    rmSync(root, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 });
  },
  { timeout: 60_000 },
);

async function untilReadAt(region: RegionLayout, name: string): Promise<Client> {
  let client = await connect(region.ports.edgeReads);
  await eventually(`reads of ${region.name} at ${name}`, 20_000, async () => {
    if ((await member(client)) === name) return true;
    await client.end();
    client = await connect(region.ports.edgeReads);
    return false;
  });
  return client;
}

/** Connects as the superuser, like its agent. */
/** A restarting standby briefly has no socket. */
async function asAdmin(region: RegionLayout, does: string, triesLeft = 100): Promise<void> {
  const { dataDir = "" } = region.member ?? {};
  const { postgres } = loadOrMakeSecrets(world.layout.secretsDir);
  const admin = new Client({
    host: join(`${dataDir}.holdfast`, "socket"),
    port: region.ports.postgres,
    user: "holdfast",
    password: postgres.admin,
    database: "orders",
  });
  try {
    await admin.connect();
  } catch (error) {
    if (triesLeft === 0) throw error;
    await new Promise((resolve) => setTimeout(resolve, 100));
    return asAdmin(region, does, triesLeft - 1);
  }
  await admin.query(does);
  await admin.end();
}

const pageBytes = 8192;
const positionNow = async (): Promise<string> =>
  (await writer.query("select pg_current_wal_insert_lsn()::text as lsn")).rows[0].lsn;

test("clients read from their region's member, and cannot write there", async () => {
  const near = await untilReadAt(central, "pg-central, a standby");
  await assert.rejects(near.query("insert into seen values (1)"), /read-only transaction/);
  await near.end();
  const atPrimary = await connect(west.ports.edgeReads);
  assert.equal(await member(atPrimary), "pg-west");
  await assert.rejects(atPrimary.query("insert into seen values (1)"), /read-only transaction/);
  await atPrimary.end();
});

test("libpq finds both addresses by target_session_attrs", {
  skip: !existsSync(psql) && "there is no psql here",
}, () => {
  const { edgeTcp, edgeReads } = central.ports;
  const { password } = new URL(world.databaseUrl(edgeTcp));
  for (const [asked, expected] of [
    ["read-only", "pg-central"],
    ["prefer-standby", "pg-central"],
    ["read-write", "pg-west"],
    ["primary", "pg-west"],
  ]) {
    const conninfo = `host=127.0.0.1,127.0.0.1 port=${edgeTcp},${edgeReads} user=app dbname=orders target_session_attrs=${asked}`;
    const output = execFileSync(psql, ["-XAt", "-c", "select current_setting('cluster_name')", conninfo], {
      env: { PGPASSWORD: decodeURIComponent(password) },
      encoding: "utf8",
    });
    assert.equal(output.trim(), expected, asked);
  }
});

test("a client that sets holdfast.after to its write's LSN reads that write on a standby, and an invalid LSN closes its session", async () => {
  const near = await untilReadAt(central, "pg-central, a standby");
  for (let n = 1; n <= 50; n++) {
    await writer.query("insert into seen values ($1)", [n]);
    await near.query(`set holdfast.after = '${await positionNow()}'`);
    assert.equal((await near.query("select max(n) as n from seen")).rows[0].n, n);
  }
  assert.equal(await member(near), "pg-central, a standby");
  const errors: Error[] = [];
  near.on("error", (error) => errors.push(error));
  await near.query("set holdfast.after = 'now'");
  await eventually("its session ends", 5000, () => errors.length > 0);
  assert.match(String(errors[0]), /holdfast\.after is not a valid WAL position/);
});

test("a write that ends at a WAL page boundary is readable on the standby", async () => {
  const near = await untilReadAt(central, "pg-central, a standby");
  let at = await positionNow();
  // A commit's overhead beside its message is constant, within a page.
  for (let beside = 0; parseLsn(at) % pageBytes !== 24;) {
    const room = pageBytes - (parseLsn(at) % pageBytes);
    const length = 0 < beside && beside < room ? room - beside : 800;
    await writer.query("select pg_logical_emit_message(true, '', repeat('x', $1))", [length]);
    const next = await positionNow();
    if (parseLsn(next) - parseLsn(at) < room) beside = parseLsn(next) - parseLsn(at) - length;
    at = next;
  }
  await near.query(`set holdfast.after = '${at}'`);
  assert.equal(await member(near), "pg-central, a standby", at);
  await near.end();
});

test("when replay stops, clients move to another standby before their reads become too stale", {
  timeout: 60_000,
}, async () => {
  const near = await untilReadAt(central, "pg-central, a standby");
  const patient = await untilReadAt(central, "pg-central, a standby");
  await near.query("set app.tenant = '7'");
  await writer.query("create table beats (at float8)");
  await near.query(`set holdfast.after = '${await positionNow()}'`);
  await asAdmin(central, "select pg_wal_replay_pause()");
  await writer.query("insert into seen values (1000)");
  // This standby will never get the write, but another one has it.
  await patient.query(`set holdfast.after = '${await positionNow()}'`);
  assert.equal((await patient.query("select max(n) as n from seen")).rows[0].n, 1000);
  assert.equal(await member(patient), "pg-north, a standby");

  const since = performance.now();
  let oldestMs = 0;
  while (performance.now() < since + readLagMaxMs + 3000) {
    const now = performance.now();
    await writer.query("insert into beats values ($1)", [now]);
    const { rows } = await near.query("select coalesce(max(at), $1) as at from beats", [since]);
    oldestMs = Math.max(oldestMs, performance.now() - rows[0].at);
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  assert.equal(await member(near), "pg-north, a standby");
  assert.equal((await near.query("select current_setting('app.tenant') as it")).rows[0].it, "7");
  // One more second for the record to arrive (COPYLAG-2).
  assert.ok(oldestMs < readLagMaxMs + 1000, `it read what was ${Math.round(oldestMs)} ms old`);

  await asAdmin(central, "select pg_wal_replay_resume()");
  await (await untilReadAt(central, "pg-central, a standby")).end();
  await Promise.all([near.end(), patient.end()]);
});

test("before a standby is promoted, its readers move elsewhere without an error", {
  timeout: 60_000,
}, async () => {
  const readers = await Promise.all(
    Array.from({ length: 5 }, () => untilReadAt(central, "pg-central, a standby")),
  );
  let isOver = false;
  const reading = readers.map(async (reader) => {
    for (let last = 0; !isOver;) {
      const { rows } = await reader.query("select count(*)::int as n from seen");
      assert.ok(last <= rows[0].n, "it sees less than before");
      last = rows[0].n;
    }
  });
  const id = "switchover-1";
  const ifEpoch = observer.seen.leases.get("orders-db")?.epoch ?? 0;
  await observer.submit({
    id,
    kind: "switchover",
    dataStore: "orders-db",
    toRegion: central.name,
    ifEpoch,
    by: "test",
    why: "a test",
    at: Date.now(),
  });
  // There is no service whose synthetic checks could pass, so the request stays open.
  await eventually("the change", 40_000, () => {
    const lease = observer.seen.leases.get("orders-db");
    return lease?.phase === "committed" && lease.holder === "pg-central";
  });
  await writer.query("insert into seen values (1)");
  isOver = true;
  await Promise.all(reading);
  for (const reader of readers) {
    assert.notEqual(await member(reader), "pg-central");
    await reader.end();
  }
});
