/** An installation with incremental backups in Azure Blob Storage: through a major upgrade and a new key, to the loss of all hosts. */
import "../../adapters/postgres/archive/assume-fixed-in-agents.ts";
import assert from "node:assert/strict";
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { generateX25519Identity } from "age-encryption";
import { openDestination, planRestore, readCatalogue } from "../../../src/adapters/adapters.ts";
import type { ReadinessView } from "../../../src/core/model/review/readiness.ts";
import { findProgram } from "../../../src/host/find-program.ts";
import { startAzurite, whyNoAzurite } from "../../adapters/objects/azurite.ts";
import { askerFor, digestOf, SeededChanges } from "../../adapters/postgres/archive/seeded-changes.ts";
import { incrementalBinDir, whyNoIncrementals } from "../../adapters/postgres/lab.ts";
import { Hosts, tokensIn } from "../../cli/hosts.ts";
import { holdfast, type Run } from "../../cli/run.ts";
import { eventually } from "../../eventually.ts";
import { programsOf } from "../../lab/major-upgrade.ts";

const addresses = { west: "127.0.23.1", east: "127.0.23.2", north: "127.0.23.3" } as const;
const members = ["pg-west", "pg-east"];
const hosts = new Hosts(addresses);
after(() => hosts.remove(members));
process.env.HOLDFAST_PG_BIN = programsOf(15);
process.env.PATH = `${process.env.PATH}:${incrementalBinDir}`;

const { home, configDir, stateDir } = hosts;
const topologyFile = join(configDir("west"), "holdfast.yaml");
const secretsDir = join(configDir("west"), "secrets");
const env = { HOLDFAST_TOPOLOGY: topologyFile, HOLDFAST_TOKEN_FILE: join(secretsDir, "token") };
const ofHost = ["--secrets-dir", secretsDir];
const attempt = (...args: string[]) => holdfast(args, { cwd: home, env, timeoutMs: 300_000 });

function succeeded(run: Run): Run {
  assert.equal(run.code, 0, run.stdout + run.stderr);
  return run;
}

async function joinOthers(begun: Run): Promise<void> {
  for (const host of ["east", "north"] as const)
    succeeded(await hosts.on(host, "join", tokensIn(begun).get(host) ?? ""));
}

/** As the superuser, through the socket of `pg-west`. */
const ask = askerFor(() => {
  const [, , , port, host] = readFileSync(join(stateDir("west"), "pg-west", "postmaster.pid"), "utf8").split(
    "\n",
  );
  return { host, port: Number(port), user: "holdfast" };
});

test("from the kit and Azure alone, a restore of incremental backups reaches the last archived commit", {
  skip:
    whyNoAzurite ||
    whyNoIncrementals ||
    ((findProgram("etcd") === null || programsOf(15) === "") && "needs etcd and PostgreSQL 15"),
  timeout: 900_000,
}, async (t) => {
  const run = async (...args: string[]) => {
    const { stdout, stderr } = succeeded(await attempt(...args));
    if (!args.includes("--json")) t.diagnostic(`holdfast ${args.join(" ")}\n${stderr}${stdout}`);
    return stderr + stdout;
  };
  await using azurite = await startAzurite();
  const keys = join(home, "keys");
  mkdirSync(keys);
  const [credentialsFile, keyFile] = [join(keys, "azure"), join(keys, "archive.key")];
  writeFileSync(credentialsFile, await azurite.sasWith("rwdl"));
  const oldKey = await generateX25519Identity();
  writeFileSync(keyFile, `${oldKey}\n`);
  const signal = AbortSignal.timeout(880_000);
  const place = { name: "far", to: azurite.place };
  const backups = async () => (await readCatalogue(openDestination(place, "shop-db"), signal)).backups;
  const backUp = async (...options: string[]) => {
    await run("backup", "now", ...options);
    return (await backups()).at(-1) ?? assert.fail();
  };

  const regions = ["--region", `west=${addresses.west}`, "--region", `east=${addresses.east}`];
  const whole = ["--name", "shop", ...regions, "--witness", `north=${addresses.north}`, "--here", "west"];
  succeeded(await hosts.on("west", "init", "--no-start", ...whole));
  const { kind: _, ...azure } = { ...azurite.place, credentialsFile };
  const archive = JSON.stringify({ places: [{ name: "far", to: { azure } }], keyFile });
  const head = /^kind: DataStore\n[\s\S]*?^spec:\n/m;
  writeFileSync(topologyFile, readFileSync(topologyFile, "utf8").replace(head, `$&  archive: ${archive}\n`));
  await joinOthers(succeeded(await hosts.on("west", "init")));
  await eventually("the first backup exists", 60_000, async () => (await backups()).length > 0, 500);

  const changes = new SeededChanges(ask);
  await changes.begin();
  await ask(
    "shop",
    "create table kept as select id from generate_series(1, 1000) id; alter table kept owner to app",
  );
  await backUp();
  await changes.round();
  await backUp();
  await t.test("readiness has measured the saving on PostgreSQL 15", async () => {
    const { savings }: ReadinessView = JSON.parse((await attempt("readiness", "--json")).stdout);
    assert.deepEqual(
      savings?.map(({ key }) => key),
      ["incremental-backups/shop-db"],
    );
    t.diagnostic(savings?.[0]?.text ?? "");
  });

  const next = join(configDir("west"), "next.yaml");
  writeFileSync(
    next,
    readFileSync(topologyFile, "utf8").replace('{"places"', '{"fullBackupEvery":"7d","places"'),
  );
  await t.test("the setting is refused on PostgreSQL 15", async () => {
    assert.match(await run("config", "validate", next), /need PostgreSQL 17/);
    const refused = await attempt("config", "apply", next, "--yes");
    t.diagnostic(refused.stdout + refused.stderr);
    assert.notEqual(refused.code, 0);
    assert.match(refused.stdout + refused.stderr, /need PostgreSQL 17/);
  });

  await run("upgrade", "postgres", "shop-db", "--to", "17");
  writeFileSync(topologyFile, readFileSync(next));
  await run("config", "apply", topologyFile, "--yes");
  await t.test("after a major upgrade, backups are incremental", async () => {
    const upgraded = await backUp("--full");
    await changes.round();
    assert.deepEqual([upgraded.major, (await backUp()).base?.name], [17, upgraded.name]);
  });

  const newKey = await generateX25519Identity();
  writeFileSync(keyFile, `${newKey}\n${oldKey}\n`);
  await t.test("after a new key, a full backup comes first", async () => {
    const full = await backUp();
    assert.equal(full.base, undefined);
    await changes.round();
    const incremental = await backUp();
    assert.equal(incremental.base?.name, full.name);
    await run("backup", "verify");
    assert.match(await run("backup", "list"), /incremental/);
  });

  await t.test("a table is restored", async () => {
    const before = new Date().toISOString();
    await ask("shop", "drop table kept");
    const copy = ["--folder", join(home, "restored"), ...ofHost];
    await run("restore", "--to", before, ...copy);
    try {
      await run("restore", "--table", "kept", ...copy);
    } finally {
      await run("restore", "--end", ...copy);
    }
    assert.deepEqual(await ask("shop", "select count(*)::int as n from kept"), [{ n: 1000 }]);
  });

  writeFileSync(keyFile, `${newKey}\n`);
  const kit = join(home, "shop.kit");
  await run("kit", kit, ...ofHost);
  await changes.round();
  // The first read of new rows writes WAL, behind which a plan would not look for the last commit.
  await digestOf(ask);
  const [{ at } = {}] = await ask("seeded", "select clock_timestamp() as at");
  await ask("seeded", "insert into a values (2000000000, 'the last commit')");
  const expected = await digestOf(ask);
  const isArchived = async () => {
    const { stop } = await planRestore(openDestination(place, "shop-db", keyFile), null, signal);
    return Number(at) < Date.parse(stop.lastCommitAt ?? "");
  };
  await eventually("the last commit is archived", 60_000, isArchived, 2000);

  await hosts.end(members);
  for (const lost of ["west", "east", "north", "keys"]) rmSync(join(home, lost), { recursive: true });
  const begun = succeeded(await hosts.on("west", "init", "--kit", kit, "--here", "west"));
  assert.ok(existsSync(credentialsFile));

  const newest = (await planRestore(openDestination(place, "shop-db", keyFile), null, signal)).backup;
  assert.ok(newest.base);
  const said = await run("restore", "--to", "latest", "--as-first", ...ofHost);
  assert.ok(said.includes(newest.name) && said.includes("free disk space"));
  await joinOthers(begun);
  assert.deepEqual(await digestOf(ask), expected);
});
