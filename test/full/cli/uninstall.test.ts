/** What a purge removes, and what it never touches. */
import assert from "node:assert/strict";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { test } from "node:test";
import { exit } from "../../../src/cli/exit.ts";
import { runHere } from "../../cli/run-here.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const home = temporaryDirectory();
const [config, state, shared] = ["etc", "state", "shared"].map((name) => join(home, name)) as [
  string,
  string,
  string,
];
const place = ["--config-dir", config, "--state-dir", state];

test("a purge keeps databases, backups and foreign files, even inside the topology's state directories", async () => {
  const regions = ["--region=west=127.0.25.1", "--region=east=127.0.25.2", "--witness=north=127.0.25.3"];
  const user = process.getuid?.() === 0 ? ["--user", "root"] : [];
  const init = ["init", "--name", "shop", ...regions, "--here", "west", "--no-start", ...place, ...user];
  const made = await runHere(init);
  assert.equal(made.code, exit.ok, made.stderr);
  // An edge with a shared directory, and a database with one of Holdfast's names.
  const file = join(config, "holdfast.yaml");
  const archive = JSON.stringify({ region: "west", path: join(state, "past") });
  const text = readFileSync(file, "utf8")
    .replace(join(state, "edge-west"), shared)
    .replace(join(state, "pg-west"), join(state, "audit"))
    .replace("  members:", `  backups: { region: west, folder: "${join(home, "backups")}" }\n  members:`)
    .replace("  members:", `  archive: { places: [{ name: a, to: { folder: ${archive} } }] }\n  members:`);
  writeFileSync(file, text);
  const kept = [
    join(state, "audit", "PG_VERSION"),
    join(state, "audit.holdfast", "diverged", "epoch-3"),
    join(state, "dump.sql"),
    join(state, "restored", "shop-db", "data", "PG_VERSION"),
    join(state, "past", "shop-db", "timelines"),
    join(home, "backups", "shop-db", "journal.jsonl"),
    join(shared, "photos"),
    join(config, "notes"),
    // A user's key, a tablespace and backups, inside Holdfast's directories.
    join(config, "secrets", "dns.pem"),
    join(state, "evacuate", "notes"),
    join(state, "invitations", "PG_15_202209061", "5", "1"),
    join(shared, "tables", "shop-db", "20260101T000000Z", "backup.json"),
  ];
  const gone = [
    join(state, "journal.jsonl"),
    join(state, "delays.json"),
    join(state, "delays.json.qq3s4ff84kcz.tmp"),
    join(shared, "trust.json"),
    join(home, ".config", "holdfast", "shop.token"),
    join(state, "audit.holdfast", "pgpass"),
  ];
  for (const path of [...kept, ...gone]) {
    mkdirSync(join(path, ".."), { recursive: true });
    writeFileSync(path, "");
  }
  // One link points to a database, and one forms a loop.
  symlinkSync(state, join(state, "evacuate", "up"));
  // What "restore --end" leaves.
  const emptied = join(state, "restored", "other-db");
  mkdirSync(emptied);
  const env = { HOME: home, XDG_CONFIG_HOME: join(home, ".config") };
  const plan = await runHere(["uninstall", "--purge", "--dry-run", ...place], env);
  assert.ok(gone.every((path) => existsSync(path) && plan.stdout.includes(`remove  ${path}`)));
  assert.match(
    plan.stdout,
    /end {5}PostgreSQL in .*restored.shop-db.data\n.*keep .*shop-db: a copy made by/s,
  );
  const { code, stdout, stderr } = await runHere(["uninstall", "--purge", ...place], env);
  assert.equal(code, exit.ok, stderr);
  assert.deepEqual(
    kept.filter((path) => !existsSync(path)),
    [],
  );
  assert.deepEqual(
    [...gone, emptied, file, join(config, "secrets", "token"), join(config, "secrets", "trust")].filter(
      (path) => existsSync(path),
    ),
    [],
  );
  assert.match(stdout, /kept .*audit: a database/);
  assert.match(stdout, /kept .*backups.*: backups/);
  assert.match(stdout, /kept .*audit\.holdfast: the database's epoch, and writes that were kept/);
  assert.match(stdout, /kept .*past: an archive/);
  assert.match(stdout, /kept .*invitations: it holds data or backups/);
  assert.match(stdout, /kept .*evacuate: not made by Holdfast/);
  assert.match(stdout, /No host of shop runs, as far as/);
});

test("a host with a primary that no other region can take over is uninstalled only by force", async (t) => {
  const folders = ["--config-dir", join(home, "last-etc"), "--state-dir", join(home, "last-state")];
  const regions = ["--region=west=127.0.25.4", "--region=east=127.0.25.5", "--witness=north=127.0.25.6"];
  const user = process.getuid?.() === 0 ? ["--user", "root"] : [];
  const made = await runHere([
    ...["init", "--name", "last", ...regions, "--here", "west", "--no-start"],
    ...folders,
    ...user,
  ]);
  assert.equal(made.code, exit.ok, made.stderr);
  // Its agent, without TLS. The other agents are gone.
  rmSync(join(home, "last-etc/secrets/trust"), { recursive: true, force: true });
  // The witness has just left, so its last heartbeat is still fresh.
  const agentAlive = (name: string) => ({ name, agentAlive: name !== "east" });
  const view = {
    regions: ["west", "east", "north"].map(agentAlive),
    dataStores: [{ name: "last-db", primary: { region: "west", member: "pg-west" }, members: [] }],
  };
  const agent = createServer((_, response) => {
    response.setHeader("content-type", "application/json").end(JSON.stringify(view));
  }).listen(7400, "127.0.25.4");
  t.after(() => agent.close());
  await once(agent, "listening");
  const plan = await runHere(["uninstall", "--dry-run", ...folders], { HOME: home });
  assert.match(plan.stdout, /^without --force nothing would be stopped, since this host is needed: 0 agents/);
  assert.match(plan.stdout, /^with --force:\nmove {4}last-db: .*\nend {5}PostgreSQL in .*pg-west/m);
  const list = join(home, "purge-list");
  const refused = await runHere(["uninstall", "--purge-list", list, ...folders], { HOME: home });
  assert.equal(refused.code, exit.refused, refused.stdout);
  assert.match(refused.stderr, /Nothing was stopped.*0 agents would be alive.*--force/);
  assert.ok(!existsSync(list));
  const forced = await runHere(["uninstall", "--force", ...folders], { HOME: home });
  assert.equal(forced.code, exit.ok, forced.stderr);
  assert.match(forced.stdout, /This was the last host of last that ran/);
  assert.doesNotMatch(forced.stdout, /waits? for west/);
  // The package manager runs the command again afterwards, and another host's agent responds.
  await new Promise((closed) => agent.close(closed));
  await once(agent.listen(7400, "127.0.25.5"), "listening");
  const again = await runHere(["uninstall", "--purge-list", list, ...folders], { HOME: home });
  assert.equal(again.code, exit.ok, again.stderr);
});
