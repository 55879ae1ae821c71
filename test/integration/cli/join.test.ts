/** A first installation: three hosts, one command on each, after which a region may fail. */
import assert from "node:assert/strict";
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { findProgram } from "../../../src/host/find-program.ts";
import { Hosts, tokensIn } from "../../cli/hosts.ts";
import { holdfast } from "../../cli/run.ts";

const addresses = { west: "127.0.21.1", east: "127.0.21.2", north: "127.0.21.3" } as const;
type Host = keyof typeof addresses;
const hosts = new Hosts(addresses);
const { configDir } = hosts;
const on = (host: Host, ...args: readonly string[]) => hosts.on(host, ...args);
after(() => hosts.remove(["pg-west", "pg-east"]));

const missing = ["etcd", "pg_lsclusters"].filter((name) => findProgram(name) === null);
const skip = missing.length > 0 && `needs ${missing.join(" and ")}`;

test("init on one host and join on two others protect a database", { skip }, async () => {
  const regions = ["--region", `west=${addresses.west}`, "--region", `east=${addresses.east}`];
  const few = await on("west", "init", ...regions);
  assert.equal(few.code, 2);
  assert.match(few.stderr, /--witness/);
  assert.ok(!existsSync(configDir("west")));

  const whole = [
    "init",
    "--name",
    "shop",
    ...regions,
    "--witness",
    `north=${addresses.north}`,
    "--here",
    "west",
  ];
  const first = await on("west", ...whole);
  assert.equal(first.code, 0, first.stderr);
  const tokens = tokensIn(first);
  assert.deepEqual([...tokens.keys()], ["east", "north"]);
  const token = (region: Host) => tokens.get(region) ?? "";

  // Files of an earlier installation stay unchanged, and the invitation remains valid.
  const former = join(hosts.stateDir("west"), "pg-east");
  mkdirSync(former);
  writeFileSync(join(former, "PG_VERSION"), "15\n");
  const beside = await on("east", "join", token("east"));
  assert.equal(beside.code, 5, beside.stdout);
  assert.match(beside.stderr, /pg-east has the database of an earlier installation.* still valid/);
  assert.ok(!existsSync(configDir("east")));
  rmSync(former, { recursive: true });

  const second = await on("east", "join", token("east"));
  assert.equal(second.code, 0, second.stderr);
  assert.match(second.stdout, /north must join too/);
  const [used, mistyped] = await Promise.all([
    on("north", "join", token("east")),
    on("north", "join", token("north").slice(0, -2)),
  ]);
  assert.equal(mistyped.code, 2);
  assert.match(mistyped.stderr, /token is incomplete/);
  assert.equal(used.code, 5);
  assert.match(used.stderr, /was used at .*, and can be used only once/);

  const tried = await on("north", "join", token("north"), "--try");
  // The result depends on this machine's current speed.
  assert.ok(tried.code === 0 || tried.code === 7, tried.stderr);
  for (const line of [/agent: west +median/, /clock: east/, /version +.*the other host has/])
    assert.match(tried.stdout, line);
  assert.match(tried.stdout, /this host (can|should not) join as north/);
  assert.ok(!existsSync(configDir("north")));

  const third = await on("north", "join", token("north"));
  assert.equal(third.code, 0, third.stderr);
  assert.match(third.stdout, /served by west \(pg-west, epoch 1\); if it fails now, east takes over/);

  // A second run on a complete host changes nothing.
  const files = ["holdfast.yaml", "etcd", "region", "secrets/token"].map((name) =>
    join(configDir("west"), name),
  );
  const before = files.map((file) => readFileSync(file, "utf8"));
  const [again, repaired, alive, unknown] = await Promise.all([
    on("west", "init"),
    on("west", "init", "--region", `east=${addresses.north}`),
    on("west", "invite", "east"),
    on("west", "invite", "south"),
  ]);
  assert.equal(again.code, 0, again.stderr);
  assert.doesNotMatch(again.stdout, /holdfast join|written|created/);
  assert.deepEqual(
    files.map((file) => readFileSync(file, "utf8")),
    before,
  );
  assert.equal(repaired.code, 5);
  assert.match(
    repaired.stderr,
    /has 127\.0\.21\.2 for east, not 127\.0\.21\.3\. To change a running topology, .*holdfast config apply/,
  );
  assert.equal(alive.code, 5);
  assert.match(alive.stderr, /east already has a running agent/);
  // A browser has no certificate, and the shared token is invalid without one.
  const reach = ["--topology", files[0] as string, "--token-file", files[3] as string];
  const page = await holdfast(["console", ...reach]);
  assert.equal(page.stdout, `https://${addresses.west}:7400/console/\n`);
  assert.match(page.stderr, /create an account/);
  // A purge must know every file that the host's processes have written so far.
  const purge = await on("west", "uninstall", "--purge", "--dry-run");
  assert.match(purge.stdout, /remove .*journal\.jsonl/);
  // The hosts of this test share a disk, and all their directories are below the first host's.
  const strange = purge.stdout.split("\n").filter((line) => line.includes("not made by Holdfast"));
  assert.deepEqual(
    strange.filter((line) => !/-(east|north)\b|\/wal:/.test(line)),
    [],
  );
  assert.equal(unknown.code, 3);
  assert.match(unknown.stderr, /no region south; .*holdfast config apply --print > next.yaml/s);
});
