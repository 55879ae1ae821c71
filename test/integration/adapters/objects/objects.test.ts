/**
 * The contract of archive destinations, against a directory and a real S3 server, including during faults.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import {
  chownSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  statSync,
  utimesSync,
  writeFileSync,
} from "node:fs";
import { stat, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { test } from "node:test";
import { BucketObjects } from "../../../../src/adapters/objects/bucket.ts";
import { DirectoryObjects } from "../../../../src/adapters/objects/directory.ts";
import { PackedObjects } from "../../../../src/adapters/objects/packed.ts";
import { keepsItsPromises } from "../../../adapters/objects/contract.ts";
import { startS3, whyNoS3 } from "../../../adapters/objects/s3-server.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

const root = temporaryDirectory();
const within = () => AbortSignal.timeout(60_000);

test("a directory never overwrites an object, and leaves no partial file", async () => {
  const place = new PackedObjects(new DirectoryObjects(root, "orders-db"));
  await keepsItsPromises(place);
  assert.deepEqual(readdirSync(join(root, "orders-db", "a")), ["timeline.json"], "nor an empty folder");
  const unfinished = join(root, "orders-db", ".unfinished");
  for (const name of ["abandoned", "being-written"]) writeFileSync(join(unfinished, name), "half");
  utimesSync(join(unfinished, "abandoned"), 0, 0);
  await new DirectoryObjects(root, "orders-db").put("b", Buffer.from("b"));
  assert.deepEqual(readdirSync(unfinished), ["being-written"]);
});

test("a directory whose disk is not mounted is an error, not an empty archive", async () => {
  const place = new DirectoryObjects(join(root, "unmounted"), "orders-db");
  for (const act of [
    () => place.get("a"),
    () => place.list("", within()),
    () => place.put("a", Buffer.from("a")),
  ])
    await assert.rejects(act, /make the directory .*unmounted for the user \S+, or mount its disk/);
  assert.equal(existsSync(join(root, "unmounted")), false);
});

test("a hung mount blocks only one thread, and callers time out", async () => {
  const base = mkdtempSync(join(root, "hung-"));
  mkdirSync(join(base, "orders-db"));
  const pipe = join(base, "orders-db", "a");
  // A reader of this file blocks until there is a writer.
  execFileSync("mkfifo", [pipe]);
  const place = new DirectoryObjects(base, "orders-db");
  try {
    for (let left = 6; left > 0; left--)
      await assert.rejects(place.get("a", AbortSignal.timeout(20)), /does not answer/);
    assert.ok((await stat(base)).isDirectory(), "other files can be used");
  } finally {
    writeFileSync(pipe, "");
  }
  assert.equal(await place.put("b", Buffer.from("b"), within()), "stored");
});

test("a reader that may make several calls at a time does not wait for a slow one", async () => {
  const base = temporaryDirectory();
  const place = new DirectoryObjects(base, "orders-db", 2);
  await place.put("quick", Buffer.from("quick"));
  const pipe = join(base, "orders-db", "slow");
  execFileSync("mkfifo", [pipe]);
  const slow = place.get("slow");
  try {
    assert.equal(String(await place.get("quick", AbortSignal.timeout(10_000))), "quick");
  } finally {
    await writeFile(pipe, "slow");
  }
  assert.equal(String(await slow), "slow");
});

test("a bucket keeps the same contract, and a late, truncated or failed response never means an absent object", {
  skip: whyNoS3 || false,
  timeout: 120_000,
}, async () => {
  await using server = await startS3();
  const place = new PackedObjects(new BucketObjects(server.place, "orders-db"));
  await keepsItsPromises(place);
  const credentialsFile = join(root, "wrong-key");
  writeFileSync(credentialsFile, "aws_access_key_id = holdfast\naws_secret_access_key = wrong\n");
  const listWith = (other: object) =>
    new BucketObjects({ ...server.place, ...other }, "orders-db").list("b/", within());
  await assert.rejects(listWith({ credentialsFile }), /correct the key in .*wrong-key$/);
  await assert.rejects(listWith({ bucket: "never-made" }), /create the bucket/);
  await place.put("b/1", Buffer.from("one"), within());
  const [{ name } = { name: "" }] = await place.list("b/", within());
  for (const fault of [500, 503, "half", 403, 404] as const) {
    server.disturb(() => fault);
    await assert.rejects(place.get(name, within()), { code: "HOLDFAST_ARCHIVE_PLACE" }, String(fault));
    await assert.rejects(place.list("b/", within()), { code: "HOLDFAST_ARCHIVE_PLACE" }, String(fault));
    // An empty response cannot be truncated.
    const put = place.put("b/2", Buffer.from("two"), within());
    if (fault === "half") await put;
    else await assert.rejects(put, { code: "HOLDFAST_ARCHIVE_PLACE" }, String(fault));
  }
  server.disturb(() => "replace");
  assert.equal(await place.replaces(within()), true, "a store that ignores conditions is found out");
  server.disturb(() => "pass");
  assert.equal(await place.replaces(within()), false);
  let asked = 0;
  server.disturb(() => {
    asked += 1;
    return asked % 2 === 1 ? 503 : "slow";
  });
  assert.equal(String(await place.get(name, within())), "one");
  // The store has the object, but its response was lost.
  let lost = false;
  server.disturb((method) => {
    if (method !== "PUT" || lost) return "pass";
    lost = true;
    return "half";
  });
  await place.put("b/3", Buffer.from("three"), within());
  assert.deepEqual(
    (await place.list("b/", within())).map((one) => one.name.slice(0, 3)),
    ["b/1", "b/2", "b/3"],
  );
  server.disturb(() => "never");
  await assert.rejects(place.get(name, AbortSignal.timeout(500)));
});

test("what root stores in a directory belongs to the owner of the archive, whose agent must read it", {
  skip: process.getuid?.() !== 0 && "needs root",
}, async (t) => {
  const root = temporaryDirectory(t);
  mkdirSync(join(root, "db"));
  chownSync(join(root, "db"), 4242, 4243);
  await new DirectoryObjects(root, "db").put("damage/a.json", Buffer.from("{}"));
  for (const name of ["damage", "damage/a.json", ".unfinished"])
    assert.partialDeepStrictEqual(statSync(join(root, "db", name)), { uid: 4242, gid: 4243 }, name);
});
