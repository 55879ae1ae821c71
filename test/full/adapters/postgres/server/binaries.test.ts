/** Several versions of PostgreSQL on one host: each data directory is run by the binaries of its own major version. */
import assert from "node:assert/strict";
import { chmodSync, mkdirSync, readdirSync, readlinkSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { DatabaseError } from "../../../../../src/adapters/postgres/database-error.ts";
import { findOsUser } from "../../../../../src/adapters/postgres/server/os-user.ts";
import {
  discover,
  findBinaries,
  majorOf,
} from "../../../../../src/adapters/postgres/server/process/binaries.ts";
import { allInstallations, Lab } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";
import { temporaryDirectory } from "../../../../temporary-directory.ts";

const account = findOsUser(undefined);
const [one, other] = await allInstallations();

test("the error for a missing version names its package and the searched directories", async (t) => {
  const majors = [15, 16, 17, 18, 19];
  const are = await Promise.all(majors.map(async (major) => (await discover({ account, major })).found));
  const missing = majors.find((_, index) => are[index] === null);
  if (missing === undefined) return t.skip("all versions are installed");
  await assert.rejects(findBinaries({ account, major: missing }), (error: unknown) => {
    assert.ok(error instanceof DatabaseError && error.code === "HOLDFAST_PG_NOT_FOUND");
    assert.match(
      error.message,
      new RegExp(`found no PostgreSQL ${missing} \\(.*apt-get install postgresql-${missing}"`),
    );
    return true;
  });
});

test("a configured directory is skipped if its version differs from the data's", async (t) => {
  const found = (await discover({ account })).found;
  assert.ok(found);
  const folder = temporaryDirectory(t);
  mkdirSync(join(folder, "bin"));
  const newer = found.major === 18 ? 17 : found.major + 1;
  for (const name of ["postgres", "initdb"]) {
    writeFileSync(join(folder, "bin", name), `#!/bin/sh\necho "${name} (PostgreSQL) ${newer}.1"\n`);
    chmodSync(join(folder, "bin", name), 0o755);
  }
  const binDir = join(folder, "bin");
  assert.equal((await findBinaries({ account, binDir })).major, newer);
  assert.equal((await findBinaries({ account, binDir, major: found.major })).binDir, found.binDir);
});

test("the unpacked embedded PostgreSQL still runs after its project is removed", async (t) => {
  const cache = temporaryDirectory(t);
  chmodSync(cache, 0o755);
  const embedded = () => discover({ account, onlyEmbedded: true }, { HOLDFAST_CACHE: cache });
  const { found, advice } = await embedded();
  assert.ok(found, advice);
  const libraries = join(found.binDir, "..", "lib");
  for (const entry of readdirSync(libraries, { withFileTypes: true })) {
    if (!entry.isSymbolicLink()) continue;
    const link = join(libraries, entry.name);
    assert.doesNotMatch(readlinkSync(link), /\//);
    rmSync(link);
    symlinkSync(`/gone/${entry.name}`, link);
  }
  assert.equal((await embedded()).found?.version, found.version);
});

test("after a newer PostgreSQL is installed, a member keeps its version, and a new standby uses its primary's", {
  timeout: 120_000,
  skip: other === undefined && "one version is installed",
}, async () => {
  assert.ok(one && other);
  await using lab = await Lab.make(one.binDir, ["pg-a", "pg-b"]);
  const [a] = [await lab.open("pg-a")];
  ok(await a.initialize({ epoch: 1 }, within(60_000)));
  ok(await a.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
  const { dataDir } = lab.member("pg-a");
  const major = majorOf(dataDir);
  // This host's agent is configured with the other version, or finds it first.
  const b = await lab.open("pg-b", { binDir: other.binDir });
  const upstream = lab.upstream("pg-a", 1);
  ok(await b.rejoin({ upstream, onProgress: () => undefined }, within(60_000)));
  assert.equal(majorOf(lab.member("pg-b").dataDir), major);
  ok(await a.end(within(5000)));
  await a.close();
  const again = await lab.open("pg-a", { binDir: other.binDir });
  ok(await again.startSealed({ basis: 1 }, within(20_000)));
  assert.equal((await again.inspect(1000)).state, "standby");
});
