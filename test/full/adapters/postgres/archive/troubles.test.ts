/** An archive has no gap after a failing, locked or unreadable bucket, or a full disk. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdirSync, rmSync, statfsSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { openDestination } from "../../../../../src/adapters/objects/open.ts";
import { planRestore } from "../../../../../src/adapters/postgres/archive/plan-restore.ts";
import { pruneArchive } from "../../../../../src/adapters/postgres/archive/prune.ts";
import { checkArchive } from "../../../../../src/adapters/postgres/archive/routine-check.ts";
import { verifyArchive } from "../../../../../src/adapters/postgres/archive/verify.ts";
import type { ArchiveDestination } from "../../../../../src/core/model/topology.ts";
import type { Database } from "../../../../../src/ports/database.ts";
import type { Objects } from "../../../../../src/ports/objects.ts";
import { lockedStatus } from "../../../../adapters/objects/s3-programs.ts";
import { type Fault, startS3, whyNoS3 } from "../../../../adapters/objects/s3-server.ts";
import { backUp, fill, restoredRows, shipAll } from "../../../../adapters/postgres/archive/archived.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";

const [{ binDir } = { binDir: "" }] = await installations();
const s3 = whyNoS3 === "" ? await startS3() : null;
after(() => s3?.[Symbol.asyncDispose]());
const options = { skip: whyNoS3 || false, timeout: 300_000 };
const open = (to: ArchiveDestination["to"]) => openDestination({ name: "far", to }, "orders-db");
const refused = { code: "HOLDFAST_ARCHIVE_PLACE" };

async function requireWhole(lab: Lab, place: Objects, rows: number, signal: AbortSignal): Promise<void> {
  assert.deepEqual((await verifyArchive(place, () => undefined, signal)).damages, []);
  assert.equal(await restoredRows(lab, place, await planRestore(place, null, signal), signal), rows);
}

test(
  "a bucket with errors, slow or truncated responses, or timeouts causes no gap and no shortened restore",
  options,
  async ({ signal }) => {
    assert.ok(s3);
    await using lab = await Lab.make(binDir, ["pg-a"]);
    const [a] = (await lab.cluster(0)) as [Database];
    const place = open(s3.place);
    let upTo = await shipAll(a, place, null, signal);
    s3.disturb((_, path) => (path.includes("backup_manifest") ? 500 : "pass"));
    await assert.rejects(backUp(lab, place, signal), refused);
    assert.deepEqual(await place.list("base/", signal), []);
    s3.disturb(() => "pass");
    await backUp(lab, place, signal);
    let rows = 0;
    for (const fault of [500, 503, 412, "never", "slow", "half"] satisfies Fault[]) {
      // More than a segment at first, and partial segments afterwards.
      rows = await fill(lab, "pg-a", fault === 500 ? 5000 : 10);
      s3.disturb(() => fault);
      const shipped = shipAll(a, place, upTo, fault === "never" ? within(500) : signal);
      // The response to a successful upload has no body.
      if (fault === "slow" || fault === "half") upTo = await shipped;
      else await assert.rejects(shipped, String(fault));
    }
    s3.disturb(() => "pass");
    await requireWhole(lab, place, rows, signal);
    const plan = await planRestore(place, null, signal);
    const last = plan.segments.at(-1)?.name ?? "";
    for (const fault of [503, "half"] as const) {
      s3.disturb((_, path) => (path.includes(last) ? fault : "pass"));
      await assert.rejects(restoredRows(lab, place, plan, signal), refused);
    }
    s3.disturb(() => "pass");
  },
);

test(
  "write-only credentials keep an archive complete through a failover, in a bucket with Object Lock",
  options,
  async ({ signal }) => {
    assert.ok(s3);
    s3.disturb(() => "pass");
    const locked = await s3.lockedBucket();
    const [reading, writing] = [
      open(locked.place),
      open({ ...locked.place, credentialsFile: s3.writeOnlyFile }),
    ];
    await assert.rejects(writing.list("", signal), /403/);
    assert.deepEqual(
      [await writing.isWriteOnly?.(signal), await reading.isWriteOnly?.(signal)],
      [true, false],
    );
    await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
    const [a, b] = (await lab.cluster(1)) as [Database, Database];
    const first = await shipAll(a, writing, null, signal);
    const { name } = await backUp(lab, writing, signal);
    await fill(lab, "pg-a", 5000);
    await shipAll(a, writing, first, signal);
    // An agent that was killed before it recorded its progress.
    const upTo = await shipAll(a, writing, first, signal);
    await fill(lab, "pg-a", 10);
    await a.end(signal);
    ok(await b.seal({ basis: 5 }, signal));
    ok(await b.promote({ epoch: 2, acknowledgements: 0, standbys: [] }, signal));
    const rows = await fill(lab, "pg-b", 10);
    await shipAll(b, writing, upTo, signal);
    await assert.rejects(writing.get(`backups/${name}.json`, signal), /403/);
    assert.equal(await locked.destroy(`orders-db/backups/${name}.json`), lockedStatus, "the lock holds");
    await pruneArchive(reading, 0, Date.now(), signal);
    await requireWhole(lab, reading, rows, signal);
  },
);

test("a full disk stops archiving with the reason, and leaves no partial base backup and no gap", {
  timeout: 300_000,
}, async (t) => {
  const { signal } = t;
  await using lab = await Lab.make(binDir, ["pg-a"]);
  const [a] = (await lab.cluster(0)) as [Database];
  const path = join(lab.root, "disk");
  mkdirSync(path);
  if (spawnSync("mount", ["-t", "tmpfs", "-o", "size=32m", "archive", path]).status !== 0)
    return t.skip("only root can mount a small disk");
  try {
    const place = open({ kind: "folder", region: "region-0", path });
    let upTo = await shipAll(a, place, null, signal);
    await backUp(lab, place, signal);
    const before = await fill(lab, "pg-a", 10);
    upTo = await shipAll(a, place, upTo, signal);
    const free = () => statfsSync(path).bavail * statfsSync(path).bsize;
    const ballast = join(path, "ballast");
    // Enough space for a backup's small pieces, but not for all of it.
    const pieces = (await place.list("base/", signal)).reduce((sum, { bytes }) => sum + bytes, 0);
    writeFileSync(ballast, Buffer.alloc(free() - Math.floor(pieces * 0.9)));
    const room = free();
    await assert.rejects(backUp(lab, place, signal), /free space on its disk/);
    assert.equal(free(), room);
    writeFileSync(ballast, Buffer.alloc(room - 8192), { flag: "a" });
    const rows = await fill(lab, "pg-a", 5000);
    await assert.rejects(shipAll(a, place, upTo, signal), /free space on its disk/);
    assert.equal(await restoredRows(lab, place, await planRestore(place, null, signal), signal), before);
    rmSync(ballast);
    await shipAll(a, place, upTo, signal);
    await requireWhole(lab, place, rows, signal);
  } finally {
    spawnSync("umount", ["--lazy", path]);
  }
});

test("external deletion of the last base backup, or of the WAL after it, is detected", async ({ signal }) => {
  await using lab = await Lab.make(binDir, ["pg-a"]);
  const [a] = (await lab.cluster(0)) as [Database];
  const path = join(lab.root, "archive");
  mkdirSync(path);
  const place = open({ kind: "folder", region: "region-0", path });
  const begun = await shipAll(a, place, null, signal);
  const { name } = await backUp(lab, place, signal);
  await fill(lab, "pg-a", 5000);
  const upTo = await shipAll(a, place, begun, signal);
  const loss = () => checkArchive(place, name, upTo, Date.now(), signal);
  assert.equal(await loss(), "");
  for (const [folder, reported] of [
    ["wal/", /lacks the WAL from/],
    ["base/", /lacks pieces of the base backup/],
    ["backups/", /lacks the base backup/],
  ] as const) {
    await place.remove((await place.list(folder, signal)).at(-1)?.name ?? "", signal);
    assert.match(await loss(), reported);
  }
});
