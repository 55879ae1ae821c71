/**
 * A member with a failing disk: it is not restarted in a loop, its data is not treated as absent, and it
 * recovers.
 */
import assert from "node:assert/strict";
import {
  chmodSync,
  cpSync,
  existsSync,
  mkdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statfsSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { killTree } from "../../../../src/adapters/postgres/server/process/process-tree.ts";
import { breakDisk, makeDisk, removeDisksBelow } from "../../../../src/lab/net/disk.ts";
import { wrapPostgres } from "../../../../src/lab/net/wall-clock.ts";
import type { Database } from "../../../../src/ports/database.ts";
import { installations, Lab } from "../../../adapters/postgres/lab.ts";
import { eventually, ok, within } from "../../../contract/database.ts";
import { isLeftOut } from "../../../lab/net/place-probe.ts";

const [first] = await installations();
const binDir = (first as { binDir: string }).binDir;

function rejoin(database: Database, lab: Lab) {
  return database.rejoin({ upstream: lab.upstream("pg-a", 1), onProgress: () => undefined }, within(30_000));
}

/** A PostgreSQL whose server exits with an I/O error while `broken` exists, and counts its starts in `starts`. */
function wrapServer(lab: Lab) {
  const place = join(lab.root, "server");
  const [broken, starts, guard] = ["broken", "starts", "guard"].map((name) => join(place, name)) as [
    string,
    string,
    string,
  ];
  mkdirSync(place);
  writeFileSync(starts, "");
  chmodSync(starts, 0o666);
  writeFileSync(
    guard,
    `#!/bin/sh
if [ "$2" != --version ] && [ -e ${broken} ]; then
  echo start >> ${starts}
  echo 'FATAL:  could not read file "base/1/1249": Input/output error'
  exit 1
fi
exec "$@"
`,
  );
  chmodSync(guard, 0o755);
  return { broken, starts, binDir: wrapPostgres(join(place, "bin"), binDir, [guard]) };
}

test("a server that exits with an I/O error is not restarted in a loop, and its data stays in place", {
  timeout: 120_000,
}, async () => {
  await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
  const [, before] = await lab.cluster(0);
  assert.ok(before);
  ok(await before.end(within(5000)));
  await before.close();
  const server = wrapServer(lab);
  let at = 0;
  const clock = { now: () => at, wall: () => Date.now() };
  const database = await lab.open("pg-b", { binDir: server.binDir, clock });
  writeFileSync(server.broken, "");
  const { dataDir } = lab.member("pg-b");
  const output: string[] = [];
  for (; at < 4000; at += 400) {
    const outcome = await rejoin(database, lab);
    assert.notEqual(outcome.kind, "succeeded");
    if (outcome.kind !== "succeeded") output.push(outcome.because);
  }
  assert.equal(readFileSync(server.starts, "utf8"), "start\n", output.join("\n"));
  assert.match(output[0] ?? "", /Input\/output error/);
  for (const because of output.slice(1))
    assert.match(because, /disk of pg-b has failed.* next attempt is in \d+ s.*check it/);
  assert.ok(existsSync(join(dataDir, "PG_VERSION")));
  rmSync(server.broken);
  at = 6000;
  assert.equal(ok(await rejoin(database, lab)).how, "started");
});

test("an unreadable data directory is preserved when the member is reseeded", {
  timeout: 120_000,
}, async () => {
  await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
  const [, database] = await lab.cluster(0);
  assert.ok(database);
  ok(await database.end(within(5000)));
  const version = join(lab.member("pg-b").dataDir, "PG_VERSION");
  renameSync(version, `${version}.was`);
  // Every access fails with ELOOP.
  symlinkSync("PG_VERSION", version);
  assert.equal((await database.inspect(1000)).state, "stopped");
  const { how, divergence } = ok(await rejoin(database, lab));
  assert.equal(how, "seeded");
  assert.ok(divergence);
  assert.ok(existsSync(join(divergence.keptIn, "base")));
});

test("a standby with a failing disk is not reseeded, and streams again once the disk recovers", {
  timeout: 180_000,
}, async (context) => {
  if (isLeftOut(context)) return;
  await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
  const disk = join(lab.root, "pg-b");
  try {
    makeDisk(disk);
    const [, standby] = await lab.cluster(0);
    assert.ok(standby);
    const broken = breakDisk(disk, { kind: "disk-fails" }, 600_000);
    await eventually(standby, (seen) => seen.state !== "standby");
    // Its agent does the same to an unresponsive server.
    ok(await standby.end(within(10_000)));
    assert.equal((await standby.inspect(1000)).state, "stopped");
    for (let n = 0; n < 3; n++) {
      const outcome = await rejoin(standby, lab);
      assert.equal(outcome.kind, n === 0 ? "unknown" : "failed");
      if (n > 0) assert.match(outcome.because, /disk of pg-b has failed.* accepts no writes/);
    }
    await broken.end(within(60_000));
    for (const until = performance.now() + 30_000; (await rejoin(standby, lab)).kind !== "succeeded";)
      assert.ok(performance.now() < until, "it does not come back");
    assert.equal((await standby.inspect(1000)).streaming, true);
  } finally {
    await killTree(lab.treePlace("pg-b"), within(10_000));
    removeDisksBelow(lab.root);
  }
});

test("a clone that does not fit beside the old data is refused at once, until an operator lets it replace that data", {
  timeout: 180_000,
}, async (context) => {
  if (isLeftOut(context)) return;
  await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
  const disk = join(lab.root, "pg-b");
  try {
    makeDisk(disk, false, 128);
    const [, standby] = await lab.cluster(0);
    assert.ok(standby);
    const { bavail, bsize } = statfsSync(disk);
    const { dataDir } = lab.member("pg-b");
    const [usersFile, consent] = [join(dataDir, "export.csv"), `${dataDir}.holdfast/discard-before-clone`];
    writeFileSync(usersFile, Buffer.alloc(bavail * bsize - 20e6, 1), { flush: true });
    const progress: string[] = [];
    const request = {
      upstream: lab.upstream("pg-a", 1),
      replace: true,
      onProgress: (text: string) => progress.push(text),
    };
    const { incarnation } = await standby.inspect(5000);
    const refused = await standby.rejoin(request, within(60_000));
    assert.ok(refused.kind === "failed" && refused.because.includes(consent), JSON.stringify(refused));
    const after = await standby.inspect(5000);
    assert.deepEqual([progress, after.streaming, after.incarnation], [[], true, incarnation]);

    writeFileSync(consent, "");
    assert.equal(ok(await standby.rejoin(request, within(60_000))).how, "seeded");
    assert.deepEqual([existsSync(consent), existsSync(usersFile)], [false, true]);
  } finally {
    await killTree(lab.treePlace("pg-b"), within(10_000));
    removeDisksBelow(lab.root);
  }
});

test("a full WAL disk is reported, although the data directory has free space", {
  timeout: 120_000,
}, async (context) => {
  if (isLeftOut(context)) return;
  await using lab = await Lab.make(binDir, ["pg-a"]);
  const disk = join(lab.root, "wal");
  try {
    makeDisk(disk);
    const [member] = await lab.cluster(0);
    assert.ok(member);
    ok(await member.end(within(10_000)));
    const wal = join(lab.member("pg-a").dataDir, "pg_wal");
    cpSync(wal, join(disk, "pg_wal"), { recursive: true });
    rmSync(wal, { recursive: true });
    symlinkSync(join(disk, "pg_wal"), wal);
    const broken = breakDisk(disk, { kind: "disk-full" }, 600_000);
    const { leastFree } = await eventually(member, ({ full }) => full === true);
    assert.equal(leastFree, join(disk, "pg_wal"));
    await broken.end(within(10_000));
    await eventually(member, ({ full }) => full === false);
  } finally {
    removeDisksBelow(lab.root);
  }
});
