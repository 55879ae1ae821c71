/** `holdfast backup` as operators and timers run it: listings, readiness and errors. */
import assert from "node:assert/strict";
import {
  chmodSync,
  chownSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { archiveIn } from "../../../src/lab/dropped-table.ts";
import { layOut } from "../../../src/lab/layout.ts";
import { holdfast } from "../../cli/run.ts";

let root: string;
let file: string;
before(async () => {
  root = mkdtempSync(join(tmpdir(), "holdfast-backup-cli-"));
  const options = { root, profile: "fast", witness: true, store: "embedded", rtoMs: 5000 } as const;
  const layout = await layOut({ ...options, withBackups: true });
  file = layout.topologyFile;
  writeFileSync(file, layout.topologyText);
  writeFileSync(join(root, "bare.yaml"), (await layOut(options)).topologyText);
});
after(() => rmSync(root, { recursive: true, force: true }));

/** Creates a backup with this description and test result, at the time in its name. */
function lay(shelf: string, agoMs: number, test: object | null, record: object | null = {}): string {
  const takenAt = Date.now() - agoMs;
  const name = `${new Date(takenAt).toISOString().slice(0, 19).replaceAll(/[-:]/g, "")}Z`;
  const folder = join(shelf, name);
  mkdirSync(join(folder, "data"), { recursive: true });
  const good = { schema: 1, takenAt, bytes: 2 << 20, member: "pg-west", role: "standby", major: 15 };
  writeFileSync(join(folder, "backup.json"), record ? JSON.stringify({ ...good, ...record }) : "{");
  if (test)
    writeFileSync(
      join(folder, "test.json"),
      JSON.stringify({ schema: 1, backup: name, outcome: "passed", damages: [], testedAt: takenAt, ...test }),
    );
  return name;
}

test("readiness is red while there is no backup, and green with one that passed its test", async () => {
  const folder = join(root, "one");
  const list = () => holdfast(["backup", "list", "--topology", file, "--folder", folder]);
  const none = await list();
  assert.equal(none.code, 7);
  assert.match(none.stdout, /none\n.*problem: there is no backup: run "holdfast backup take"/);
  lay(join(folder, "orders-db"), 600_000, null);
  const untested = await list();
  assert.equal(untested.code, 7);
  assert.match(untested.stdout, /never tested\n.*problem: no backup was tested/);
  const name = lay(join(folder, "orders-db"), 60_000, {});
  const good = await list();
  assert.equal(good.code, 0, good.stdout);
  assert.match(good.stdout, new RegExp(`${name} +\\d.* +2 MiB +pg-west \\(standby\\) +passed`));
});

test("readiness is red after a failed test, in text and in JSON", async () => {
  const folder = join(root, "two");
  const damages = [{ file: "data/base/5/1259", because: "it is missing" }];
  lay(join(folder, "orders-db"), 60_000, { outcome: "failed", damages });
  const run = await holdfast(["backup", "list", "--topology", file, "--folder", folder, "--json"]);
  assert.equal(run.code, 7);
  const { dataStores } = JSON.parse(run.stdout);
  assert.equal(dataStores[0].readiness.fit, "problem");
  assert.match(dataStores[0].readiness.advice, /data\/base\/5\/1259: it is missing/);
  assert.equal(dataStores[0].backups[0].test.outcome, "failed");
});

test("files that root writes among backups belong to the backups' owner", {
  skip: process.getuid?.() !== 0 && "needs root",
}, async () => {
  const shelf = join(root, "owned", "orders-db");
  const name = lay(shelf, 60_000, null);
  for (const path of [root, join(root, "owned")]) chmodSync(path, 0o755);
  chownSync(shelf, 65_534, 65_534);
  const run = await holdfast(["backup", "test", join(shelf, name)]);
  assert.notEqual(run.code, 0, "there is nothing in it to restore");
  const written = [
    ".",
    ...readdirSync(shelf),
    ...readdirSync(join(shelf, name)).map((file) => join(name, file)),
  ];
  const strangers = written.filter((path) => statSync(join(shelf, path)).uid !== 65_534);
  assert.deepEqual(strangers, []);
});

test("doctor reports backups only in the region that stores them", async () => {
  const words = ["doctor", file, "--secrets-dir", root, "--for", "3s", "--json", "--region"];
  const linesIn = async (region: string) => {
    const { lines } = JSON.parse((await holdfast([...words, region], { timeoutMs: 60_000 })).stdout);
    return lines.filter(({ what }: { what: string }) => what.startsWith("backups"));
  };
  const [line] = await linesIn("eu-west");
  assert.deepEqual([line.what, line.fit], ["backups: orders-db", "problem"]);
  assert.match(line.advice, /holdfast backup take/);
  lay(join(root, "backups", "orders-db"), 60_000, {});
  const [good] = await linesIn("eu-west");
  assert.equal(good.fit, "ok", JSON.stringify(good));
  assert.match(good.measured, /^1, the newest .* old, passed$/);
  assert.deepEqual(await linesIn("eu-central"), []);
  rmSync(join(root, "backups"), { recursive: true });
});

test("a host in another region warns that it cannot see the backups", { timeout: 60_000 }, async () => {
  const configDir = join(root, "central");
  mkdirSync(join(configDir, "secrets"), { recursive: true });
  writeFileSync(join(configDir, "region"), "REGION=eu-central\n");
  const words = ["doctor", file, "--secrets-dir", join(configDir, "secrets"), "--for", "3s", "--json"];
  const { lines } = JSON.parse((await holdfast(words, { timeoutMs: 60_000 })).stdout);
  const named = lines
    .map(({ what }: { what: string }) => what)
    .filter((what: string) => /backups|disk/.test(what));
  assert.deepEqual(named, ["disk: pg-central, edge-eu-central, control store"]);

  // Only eu-central has an address of this host.
  const text = readFileSync(file, "utf8")
    .replaceAll("127.0.0.1:", "192.0.2.1:")
    .replace(/(name: eu-central\nspec:.*?agent: )192\.0\.2\.1/s, "$1127.0.0.1");
  writeFileSync(join(root, "spread.yaml"), text);
  const run = await holdfast(["backup", "list", "--topology", join(root, "spread.yaml")]);
  assert.equal(run.code, 0, run.stdout);
  assert.match(run.stdout, /warning: run this command on the host of eu-west, which stores the backups/);
});

test("a backup directory of earlier releases and an archive are listed together, and a damaged archive fails verification", async () => {
  const home = join(root, "both");
  const options = { root: home, profile: "fast", witness: false, store: "embedded", rtoMs: 5000 } as const;
  mkdirSync(home);
  const archive = archiveIn(home);
  const run = async (withBackups: boolean, ...words: readonly string[]) => {
    const layout = await layOut({ ...options, withBackups, archive });
    writeFileSync(layout.topologyFile, layout.topologyText);
    return holdfast(["backup", ...words, "--topology", layout.topologyFile]);
  };
  const local = lay(join(home, "backups", "orders-db"), 60_000, {});
  const records = join(home, "archive", "orders-db", "backups");
  mkdirSync(records, { recursive: true });
  assert.equal((await run(false, "list")).code, 7);
  const name = "20261122T023000Z";
  const record = { schema: 1, name, member: "pg-west", takenAt: 1, endedAt: 2, bytes: 1 };
  writeFileSync(
    join(records, `${name}.json`),
    JSON.stringify({ ...record, files: [{ name: "base.tar", sums: ["00"] }] }),
  );
  const both = await run(true, "list", "--json");
  const { dataStores, archives } = JSON.parse(both.stdout);
  assert.deepEqual([both.code, dataStores[0].backups[0].name], [0, local]);
  assert.deepEqual(archives, [
    { dataStore: "orders-db", place: "near", backups: [record], branches: [], problem: "" },
  ]);
  const alone = await run(false, "list");
  assert.deepEqual([alone.code, alone.stdout.includes(name)], [0, true]);
  const verified = await run(false, "verify");
  assert.deepEqual([verified.code, verified.stdout.includes(`base/${name}/base.tar.000001`)], [8, true]);
  assert.equal((await run(false, "verify", "--from", "elsewhere")).code, 3);
});

test("unrelated and partial directories are not listed as backups", async () => {
  const folder = join(root, "three");
  const shelf = join(folder, "orders-db");
  lay(shelf, 60_000, {});
  mkdirSync(join(shelf, ".20261122T023000Z.taking-4194305"), { recursive: true });
  mkdirSync(join(shelf, "20261122T023000Z.old"));
  writeFileSync(join(shelf, "journal.jsonl"), "");
  const run = await holdfast(["backup", "list", "--topology", file, "--folder", folder, "--json"]);
  assert.equal(JSON.parse(run.stdout).dataStores[0].backups.length, 1);
  assert.equal(readdirSync(shelf).length, 4);
});

test("a backup with a damaged description fails its test with a distinct code", async () => {
  const shelf = join(root, "four", "orders-db");
  const name = lay(shelf, 60_000, null, null);
  const run = await holdfast(["backup", "test", join(shelf, name)]);
  assert.equal(run.code, 8, run.stderr);
  assert.match(run.stdout, /FAILED its restore test.*\n {2}backup\.json: it cannot be read\n/);
  const list = await holdfast(["backup", "list", "--topology", file, "--folder", join(root, "four")]);
  assert.equal(list.code, 7);
});

test("an unreachable member is reported, and no partial backup is left", async () => {
  const folder = join(root, "five");
  writeFileSync(join(root, "postgres.json"), JSON.stringify({ admin: "a", replicator: "b", app: "c" }));
  const run = await holdfast([
    ...["backup", "take", "--topology", file, "--folder", folder, "--secrets-dir", root],
  ]);
  assert.equal(run.code, 4);
  assert.match(
    run.stderr,
    /^HOLDFAST_BACKUP_NO_SOURCE: there is no member to back up: pg-west: .*pg-central: /,
  );
  assert.match(run.stderr, /= help: /);
});

const nonsense: readonly [what: string, words: readonly string[], code: number, says: RegExp][] = [
  [
    "a data store that is not there",
    ["list", "--data-store", "x"],
    3,
    /no data store x; known data stores: orders-db/,
  ],
  ["a backup that is not there", ["test", "20260101T000000Z"], 3, /NOT_FOUND.*known backups: none/],
  ["no backup at all", ["test"], 3, /no backup latest in .*known backups: none/],
  ["a path to nothing", ["test", "/nowhere/at/all"], 3, /no backup all in \/nowhere\/at/],
  ["a number of backups to keep that is none", ["take", "--keep", "0"], 2, /a number from 1 to 9999/],
  ["a span without a unit", ["take", "--within", "5"], 2, /500ms, 8s or 2m/],
  ["secrets that are not there", ["take", "--secrets-dir", "/nowhere"], 1, /nowhere\/postgres\.json/],
];
for (const [what, words, code, says] of nonsense)
  test(`${what} is reported with a remedy`, async () => {
    const run = await holdfast(["backup", ...words, "--topology", file]);
    assert.equal(run.code, code, run.stderr);
    assert.match(run.stderr, says);
  });

test("a topology without a backup policy says so, and accepts --folder", async () => {
  const bare = join(root, "bare.yaml");
  const run = await holdfast(["backup", "list", "--topology", bare]);
  assert.equal(run.code, 3);
  assert.match(run.stderr, /orders-db.*spec\.backups.*--folder/);
  const folder = join(root, "six");
  lay(join(folder, "orders-db"), 60_000, {});
  const list = await holdfast(["backup", "list", "--topology", bare, "--folder", folder]);
  assert.equal(list.code, 0, list.stderr);
  assert.match(list.stdout, /passed .* ago\n.*no backup policy/);
});
