/** All hosts are lost, and with them the control store: the archive and the recovery kit bring the service back with four commands. */
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import pg from "pg";
import { openDestination, planRestore, readCatalogue } from "../../../src/adapters/adapters.ts";
import { findProgram } from "../../../src/host/find-program.ts";
import { Hosts, tokensIn } from "../../cli/hosts.ts";
import { holdfast } from "../../cli/run.ts";

const addresses = { west: "127.0.22.1", east: "127.0.22.2", north: "127.0.22.3" } as const;
const members = ["pg-west", "pg-east"];
const hosts = new Hosts(addresses);
after(() => hosts.remove(members));

const { home, configDir } = hosts;
const topologyFile = join(configDir("west"), "holdfast.yaml");
const secretsDir = join(configDir("west"), "secrets");
const ofHost = ["--topology", topologyFile, "--secrets-dir", secretsDir];

async function connect(): Promise<pg.Client> {
  const { app } = JSON.parse(readFileSync(join(secretsDir, "postgres.json"), "utf8")) as { app: string };
  const client = new pg.Client({
    host: addresses.west,
    port: 7432,
    user: "app",
    password: app,
    database: "shop",
    connectionTimeoutMillis: 30_000,
  });
  await client.connect();
  return client;
}

async function joinOthers(tokens: ReadonlyMap<string, string>): Promise<void> {
  for (const host of ["east", "north"] as const) {
    const { code, stderr } = await hosts.on(host, "join", tokens.get(host) ?? "");
    assert.equal(code, 0, stderr);
  }
}

test("after the loss of all hosts the service is back from the archive alone, by init, restore and join", {
  skip: findProgram("etcd") === null && "needs etcd",
  timeout: 580_000,
}, async () => {
  const archive = join(home, "archive");
  mkdirSync(archive, { mode: 0o711 });
  const regions = ["--region", `west=${addresses.west}`, "--region", `east=${addresses.east}`];
  const whole = ["--name", "shop", ...regions, "--witness", `north=${addresses.north}`, "--here", "west"];
  const written = await hosts.on("west", "init", "--no-start", ...whole);
  assert.equal(written.code, 0, written.stderr);
  const place = { name: "far", to: { kind: "folder", region: "west", path: archive } } as const;
  const spec = `  archive: { places: [{ name: far, to: { folder: { region: west, path: ${archive} } } }] }\n`;
  const text = readFileSync(topologyFile, "utf8");
  writeFileSync(
    topologyFile,
    text.replace(/^kind: DataStore\n[\s\S]*?^spec:\n/m, (head) => head + spec),
  );
  const started = await hosts.on("west", "init");
  assert.equal(started.code, 0, started.stderr);
  await joinOthers(tokensIn(started));

  const kit = join(home, "shop.kit");
  const packed = await holdfast(["kit", kit, ...ofHost], { cwd: home });
  assert.equal(packed.code, 0, packed.stderr);
  assert.equal(statSync(kit).mode & 0o777, 0o600);

  const signal = AbortSignal.timeout(300_000);
  const objects = openDestination(place, "shop-db");
  while ((await readCatalogue(objects, signal)).backups.length === 0) await sleep(200, undefined, { signal });
  const client = await connect();
  await client.query("create table kept as select n from generate_series(1, 1000) n");
  const { rows } = await client.query<{ at: Date }>("select clock_timestamp() as at");
  await client.query("insert into kept values (1001)");
  await client.end();
  const at = rows[0]?.at.getTime() ?? 0;
  const isThere = async () => {
    const plan = await planRestore(objects, null, signal).catch(() => null);
    return at < Date.parse(plan?.stop.lastCommitAt ?? "1970-01-01");
  };
  while (!(await isThere())) await sleep(500, undefined, { signal });

  await hosts.end(members);
  for (const host of ["west", "east", "north"]) rmSync(join(home, host), { recursive: true });

  const begun = await hosts.on("west", "init", "--kit", kit, "--here", "west");
  assert.equal(begun.code, 0, begun.stderr);
  const restored = await holdfast(["restore", "--to", "latest", "--as-first", ...ofHost], {
    cwd: home,
    timeoutMs: 200_000,
  });
  assert.equal(restored.code, 0, restored.stderr);
  await joinOthers(tokensIn(begun));
  const again = await connect();
  const { rows: counted } = await again.query("select count(*)::int as n from kept");
  await again.query("insert into kept values (0)");
  await again.end();
  assert.equal(counted[0]?.n, 1001);
});
