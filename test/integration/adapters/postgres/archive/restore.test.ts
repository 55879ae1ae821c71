/** Restores from one archive, whose base backup was taken while the primary wrote and made a checkpoint, and which has a failover in it. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { Client } from "pg";
import { openDestination } from "../../../../../src/adapters/objects/open.ts";
import { planRestore } from "../../../../../src/adapters/postgres/archive/plan-restore.ts";
import { restoreFromArchive } from "../../../../../src/adapters/postgres/archive/restore.ts";
import { verifyArchive } from "../../../../../src/adapters/postgres/archive/verify.ts";
import { findOsUser } from "../../../../../src/adapters/postgres/server/os-user.ts";
import { terminateServer } from "../../../../../src/adapters/postgres/server/process/terminate.ts";
import { until } from "../../../../../src/adapters/postgres/until.ts";
import type { RestoreProgress } from "../../../../../src/core/archive/estimate.ts";
import { findProgram } from "../../../../../src/host/find-program.ts";
import type { Database } from "../../../../../src/ports/database.ts";
import type { Objects } from "../../../../../src/ports/objects.ts";
import {
  backUp,
  clock,
  countRows,
  fill,
  restoredRows,
  shipAll,
} from "../../../../adapters/postgres/archive/archived.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";

const [{ binDir } = { binDir: "" }] = await installations();
const signal = within(300_000);
const lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
after(() => lab[Symbol.asyncDispose]());
const [a, b] = (await lab.cluster(1)) as [Database, Database];
const path = join(lab.root, "archive");
mkdirSync(path);
const place = openDestination(
  { name: "disk", to: { kind: "folder", region: "region-0", path } },
  "orders-db",
);

/** Wraps the destination, and runs a hook before each call of one kind. */
function watched(kind: "put" | "get", first: (name: string) => unknown): Objects {
  return {
    title: place.title,
    put: async (name, ...rest) =>
      Promise.resolve(kind === "put" && first(name)).then(() => place.put(name, ...rest)),
    get: async (name, ...rest) =>
      Promise.resolve(kind === "get" && first(name)).then(() => place.get(name, ...rest)),
    list: (...all) => place.list(...all),
    remove: (...all) => place.remove(...all),
  };
}

let upTo = await shipAll(a, place, null, signal);
await fill(lab, "pg-a", 10);
const admin = await lab.admin("pg-a");
// More pieces than are uploaded concurrently, so that the backup waits before it reads the control file.
for (const n of [1, 2, 3, 4, 5, 6])
  writeFileSync(join(lab.member("pg-a").dataDir, `ballast${n}`), Buffer.alloc(2 ** 24), { mode: 0o644 });
let checkpoint: Promise<unknown> | null = null;
const makeCheckpoint = () => fill(lab, "pg-a", 5000).then(() => admin.query("checkpoint"));
const backup = await backUp(
  lab,
  watched("put", () => (checkpoint ??= makeCheckpoint())),
  signal,
);
await fill(lab, "pg-a", 10);
const beforeFailover = Date.now() + 1;
await admin.query("select pg_sleep(0.01)");
await fill(lab, "pg-a", 10);
await admin.end();
upTo = await shipAll(a, place, upTo, signal);
await a.end(signal);
ok(await b.seal({ basis: 5 }, signal));
ok(await b.promote({ epoch: 2, acknowledgements: 0, standbys: [] }, signal));
await fill(lab, "pg-b", 5000);
upTo = await shipAll(b, place, upTo, signal);
await fill(lab, "pg-b", 10);
const careless = await lab.admin("pg-b");
await careless.query("create database dropped");
const beforeDrop = Date.now() + 1;
await careless.query("select pg_sleep(0.01)");
await careless.query("drop database dropped");
await careless.end();
await shipAll(b, place, upTo, signal);
const rows = await fill(lab, "pg-b", 10);
// As when two agents alternate: the parts overlap.
upTo = await shipAll(b, place, upTo, signal);
await b.end(signal);

test("a base backup that spans a checkpoint of the primary is restored from its own start", async () => {
  assert.equal(await restoredRows(lab, place, await planRestore(place, null, signal), signal), rows);
});

test("a database dropped just after the target time is restored, although PostgreSQL removes its files before the commit", async () => {
  const plan = await planRestore(place, beforeDrop, signal);
  const request = { place, plan, folder: join(lab.root, "undropped"), binDir, runAs: undefined, clock };
  await using server = (await restoreFromArchive({ ...request, onProgress: () => undefined }, signal)).server;
  const client = new Client({ host: server.socketDir, port: 5432, user: "holdfast", database: "dropped" });
  await client.connect();
  await client.end();
});

test("a restore to just before a failover forks timeline 3 from timeline 1, and has no member identity file", async () => {
  const plan = await planRestore(place, beforeFailover, signal);
  const folder = join(lab.root, "early");
  assert.equal(await restoredRows(lab, place, plan, signal, folder), 5020);
  assert.match(readFileSync(join(folder, "data", "pg_wal", "00000003.history"), "utf8"), /^1\t[^\n]+\s*$/);
  assert.ok(!existsSync(join(folder, "data", "holdfast.member.json")));
});

test("an interrupted restore resumes where it stopped, and reports the remaining time (RESTORE-3)", async () => {
  const plan = await planRestore(place, null, signal);
  const reported: RestoreProgress[] = [];
  const request = { plan, folder: join(lab.root, "again"), binDir, runAs: undefined, clock };
  /** Resolves with the objects that it requested. */
  const failAt = async (end: string) => {
    const asked: string[] = [];
    const failing = watched("get", (name) => {
      asked.push(name);
      if (name.includes(end)) throw new Error("interrupted");
    });
    await assert.rejects(
      restoreFromArchive({ ...request, place: failing, onProgress: (one) => reported.push(one) }, signal),
    );
    return asked.join(" ");
  };
  assert.match(await failAt("base.tar.000005"), /base\.tar\.000001/);
  const before = reported.splice(0);
  assert.doesNotMatch(await failAt(plan.segments.at(-1)?.name ?? ""), /base\.tar\.00000[12]/);
  assert.ok((before[0]?.doneBytes ?? 0) < (reported[0]?.doneBytes ?? 0));
  assert.ok(reported.every(({ leftMs }) => 0 < leftMs));
  const onlyWal = watched("get", (name) => assert.match(name, /^wal\//));
  assert.equal(await restoredRows(lab, onlyWal, plan, signal, request.folder), rows);
});

test("a missing record or history file is named, and no restore stops short because of a missing timeline record", async () => {
  const [first = "", newest = ""] = (await place.list("timelines/", signal)).map(({ name }) => name);
  const history = `wal/${upTo.timeline}/00000002.history`;
  const found = await Promise.all(
    [first, newest, history, `backups/${backup.name}.json`].map(async (missing) => {
      const without: Objects = {
        ...watched("get", () => undefined),
        get: async (name, within) => (name === missing ? null : place.get(name, within)),
        list: async (...all) => (await place.list(...all)).filter(({ name }) => name !== missing),
      };
      if (missing === newest)
        await assert.rejects(planRestore(without, null, signal), /is missing, although the WAL/);
      return JSON.stringify((await verifyArchive(without, () => undefined, signal)).damages).includes(
        missing,
      );
    }),
  );
  assert.deepEqual(found, [true, true, true, true]);
});

test("the guide's commands restore the archive without Holdfast", {
  skip: findProgram("zstd") === null && "needs zstd",
}, async () => {
  const page = readFileSync(
    new URL("../../../../../docs/guide/point-in-time-recovery.md", import.meta.url),
    "utf8",
  );
  const [, commands = ""] = /## Restore without Holdfast[\s\S]*?```sh\n([\s\S]*?)```/.exec(page) ?? [];
  const data = join(lab.root, "by-hand");
  const account = findOsUser(undefined);
  const text = commands
    .replaceAll("/srv/restored", data)
    .replaceAll("/srv/archive", path)
    .replaceAll("20261223T020000Z", backup.name)
    .replace(/^pg_ctl/m, join(binDir, "pg_ctl"));
  if (account.switches) execFileSync("chown", ["-R", `${account.uid}`, path]);
  mkdirSync(data);
  if (account.switches) execFileSync("chown", [`${account.uid}`, data]);
  const user = account.switches ? { uid: account.uid, gid: account.gid } : {};
  try {
    execFileSync("sh", ["-ec", text], { ...user, cwd: "/", stdio: "pipe" });
    await until(
      () => readFileSync(join(data, "postmaster.pid"), "utf8").includes("ready") || undefined,
      50,
      signal,
    );
    assert.equal(await countRows(data), rows);
  } finally {
    await terminateServer(data);
  }
});
