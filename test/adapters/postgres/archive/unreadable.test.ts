/** A file that cannot be read does not count as absent. A symbolic link to itself is unreadable even for root. */
import assert from "node:assert/strict";
import { mkdirSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { DirectoryObjects } from "../../../../src/adapters/objects/directory.ts";
import { requireEmpty } from "../../../../src/adapters/postgres/archive/bootstrap.ts";
import type { Member } from "../../../../src/core/model/topology.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

test("a listing fails instead of omitting unreadable WAL, at which a restore would end", async (t) => {
  const root = temporaryDirectory(t);
  mkdirSync(join(root, "orders-db", "wal"), { recursive: true });
  symlinkSync("last", join(root, "orders-db", "wal", "last"));
  const listing = new DirectoryObjects(root, "orders-db").list("wal/", t.signal);
  await assert.rejects(listing, { code: "HOLDFAST_ARCHIVE_PLACE" });
});

test("a member whose state cannot be read is not empty", async (t) => {
  const dataDir = join(temporaryDirectory(t), "data");
  mkdirSync(`${dataDir}.holdfast`);
  symlinkSync("member.json", join(`${dataDir}.holdfast`, "member.json"));
  await assert.rejects(requireEmpty({ name: "pg-west", dataDir } as Member), { code: "ELOOP" });
});
