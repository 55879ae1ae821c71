/** Users' files in or near a data directory are never harmed, and a mount or symlink stays one. */
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import {
  chmodSync,
  chownSync,
  existsSync,
  lstatSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { DatabaseError } from "../../../../../src/adapters/postgres/database-error.ts";
import { findOsUser } from "../../../../../src/adapters/postgres/server/os-user.ts";
import { findBinaries } from "../../../../../src/adapters/postgres/server/process/binaries.ts";
import { findUserFiles } from "../../../../../src/adapters/postgres/server/storage/managed-files.ts";
import { until } from "../../../../../src/adapters/postgres/until.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";

const [first] = await installations();
const binDir = (first as { binDir: string }).binDir;
const silent = { onProgress: () => undefined };

function refusal(code: string, message: RegExp) {
  return (error: unknown) => {
    assert.ok(error instanceof DatabaseError && error.code === code, String(error));
    assert.match(error.message, message);
    return true;
  };
}

/** A snapshot of all paths and file contents below the directory. */
function contentOf(folder: string): readonly string[] {
  return readdirSync(folder, { recursive: true, encoding: "utf8" })
    .sort()
    .map((path) =>
      lstatSync(join(folder, path)).isFile() ? `${path}=${readFileSync(join(folder, path))}` : path,
    );
}

test("a temporary file of a killed agent is removed, so that it fails no clone, and a user's similar file stays", async () => {
  await using lab = await Lab.make(binDir, ["pg-a"]);
  const [killed] = await lab.cluster(0);
  await killed?.close();
  const { dataDir } = lab.member("pg-a");
  const paths = [".holdfast.role.conf.5821.5", ".notes.5821.5"].map((name) => join(dataDir, name));
  for (const path of paths) writeFileSync(path, "", { mode: 0o600 });
  await lab.open("pg-a");
  assert.deepEqual(paths.map(existsSync), [false, true]);
});

test("a data directory with foreign files is refused, and no file in or beside it changes", async () => {
  const put = (folder: string, path: string) => {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), "mine");
  };
  const cases: readonly (readonly [string, readonly string[], RegExp])[] = [
    [
      "documents",
      ["thesis.odt", "photos/one.jpg"],
      /pg-a holds files .*\(photos, thesis\.odt\).*left as they are/,
    ],
    ["the parent of other clusters", ["15/main/PG_VERSION", "15/main/base/1/1259"], /\(15\)/],
    ["another's cluster", ["PG_VERSION", "base/1/1259"], /was not made by this member/],
    ["a cluster without its version", ["base/1/1259", "global/pg_control"], /\(base, global\)/],
    ["a hidden file", [".profile"], /\(\.profile\)/],
    ["a user's configuration", ["postgresql.conf"], /\(postgresql\.conf\)/],
  ];
  {
    await using lab = await Lab.make(binDir, ["pg-a"]);
    const { dataDir } = lab.member("pg-a");
    put(lab.root, "wal/000000010000000000000001");
    mkdirSync(dataDir, { recursive: true });
    symlinkSync(join(lab.root, "wal"), join(dataDir, "pg_wal"));
    const reported = /links to .*wal, which holds files .*\(000000010000000000000001\)/;
    await assert.rejects(lab.open("pg-a"), refusal("HOLDFAST_PG_FOREIGN_DATA", reported));
  }
  for (const [name, paths, reported] of cases) {
    await using lab = await Lab.make(binDir, ["pg-a"]);
    const { dataDir } = lab.member("pg-a");
    for (const path of paths) put(dataDir, path);
    const before = contentOf(lab.root);
    await assert.rejects(lab.open("pg-a"), refusal("HOLDFAST_PG_FOREIGN_DATA", reported), name);
    assert.deepEqual(contentOf(lab.root), before, name);
  }
  await using lab = await Lab.make(binDir, ["pg-a"]);
  put(dirname(lab.member("pg-a").dataDir), "data");
  await assert.rejects(
    lab.open("pg-a"),
    refusal("HOLDFAST_PG_FOLDER", /is a file: set dataDir to a directory/),
  );
});

test("a standby is cloned again if its agent wrote the files of a start while the directory was emptied", async () => {
  await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
  const [, standby] = await lab.cluster(0);
  assert.ok(standby);
  ok(await standby.stopGracefully(within(10_000)));
  await standby.close();
  const { dataDir } = lab.member("pg-b");
  for (const name of readdirSync(dataDir))
    if (!/\.(conf|signal)$/.test(name)) rmSync(join(dataDir, name), { recursive: true });
  const emptied = await lab.open("pg-b");
  const request = { upstream: lab.upstream("pg-a", 1), ...silent };
  assert.equal(ok(await emptied.rejoin(request, within(60_000))).how, "seeded");
});

test("the error for an unwritable parent directory names the directory to create", {
  skip: process.getuid?.() !== 0 && "only root can become another user",
}, async () => {
  await using lab = await Lab.make(binDir, ["pg-a"]);
  const { dataDir } = lab.member("pg-a");
  mkdirSync(dataDir, { recursive: true });
  const { uid, gid } = findOsUser(undefined);
  chownSync(dataDir, uid, gid);
  const open = `
    const { MemberFile } = await import(${JSON.stringify(new URL("../../../../../src/adapters/postgres/server/storage/member-file.ts", import.meta.url).href)});
    const account = { name: "postgres", uid: ${uid}, gid: ${gid}, switches: false };
    process.setgid(${gid});
    process.setuid(${uid});
    const request = { dataDir: ${JSON.stringify(dataDir)}, topology: "t", store: "s", member: "pg-a", account };
    await MemberFile.open(request).catch((error) => console.log(error.code, error.message));`;
  const output = execFileSync(process.execPath, ["--input-type=module", "-e", open], { encoding: "utf8" });
  assert.match(output, /^HOLDFAST_PG_FOLDER .*install -d -m 700 -o postgres .*data\.holdfast" as root/);
});

test("nothing is written to the mount point while the data disk is not mounted", {
  skip: spawnSync("unshare", ["--mount", "true"]).status !== 0 && "no mounts here",
}, async () => {
  await using lab = await Lab.make(binDir, ["pg-a"]);
  const disk = join(lab.root, "a disk");
  const table = join(lab.root, "fstab");
  mkdirSync(disk);
  writeFileSync(
    table,
    `# data\nUUID=1 / ext4 defaults 0 1\nUUID=2 ${lab.root} ext4 noauto\nUUID=3 ${disk.replace(" ", "\\040")}/ ext4 nofail 0 2\n`,
  );
  const open = `
    const { MemberFile } = await import(${JSON.stringify(new URL("../../../../../src/adapters/postgres/server/storage/member-file.ts", import.meta.url).href)});
    const account = { name: "root", uid: 0, gid: 0, switches: false };
    const request = { dataDir: ${JSON.stringify(join(disk, "pg"))}, topology: "t", store: "s", member: "pg-a", account };
    await MemberFile.open(request).then(() => console.log("opened"), (error) => console.log(error.code, error.message));`;
  const run = `mount --bind "$1" /etc/fstab
    "$3" --input-type=module -e "$4"
    ls "$2"
    mount -t tmpfs tmpfs "$2"
    "$3" --input-type=module -e "$4"`;
  const output = execFileSync(
    "unshare",
    ["--mount", "sh", "-ec", run, "sh", table, disk, process.execPath, open],
    { encoding: "utf8" },
  );
  assert.match(output, /^HOLDFAST_PG_DISK the disk for .*a disk, where .* is not mounted.*\nopened\n$/);
});

test("foreign files that appear after the member was opened prevent initialization and seeding", {
  timeout: 180_000,
}, async () => {
  await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
  const [a, b] = [await lab.open("pg-a"), await lab.open("pg-b")];
  const late = (name: string) => {
    const { dataDir } = lab.member(name);
    mkdirSync(dataDir);
    writeFileSync(join(dataDir, "notes"), "mine");
    return join(dataDir, "notes");
  };
  const notes = late("pg-b");
  const begun = late("pg-a");
  const refused = await a.initialize({ epoch: 1 }, within(30_000));
  assert.match(refused.kind === "failed" ? refused.because : refused.kind, /holds files .*\(notes\)/);
  assert.equal(readFileSync(begun, "utf8"), "mine");
  const other = await Lab.make(binDir, ["pg-x"]);
  await using _ = other;
  const [x] = await other.cluster(0);
  assert.ok(x);
  const upstream = { ...other.upstream("pg-x", 1) };
  const seeded = await b.rejoin({ upstream, ...silent }, within(30_000));
  assert.match(seeded.kind === "failed" ? seeded.because : seeded.kind, /holds files .*\(notes\)/);
  assert.equal(readFileSync(notes, "utf8"), "mine");
});

test("a mount or symlink at the data directory, and users' files in it, survive seeds and rewinds", {
  timeout: 180_000,
}, async (t) => {
  await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
  const { dataDir } = lab.member("pg-a");
  const elsewhere = join(lab.root, "elsewhere");
  mkdirSync(elsewhere);
  mkdirSync(dirname(lab.member("pg-b").dataDir));
  symlinkSync(elsewhere, lab.member("pg-b").dataDir);
  const isRoot = process.platform === "linux" && process.getuid?.() === 0;
  if (!isRoot) t.diagnostic("a mount was not tried: mounting one takes root on Linux");
  mkdirSync(dataDir, { recursive: true });
  if (isRoot) execFileSync("mount", ["-t", "tmpfs", "-o", "size=300m,mode=755", "tmpfs", dataDir]);
  const unmount = () => {
    if (statSync(dataDir).dev !== statSync(lab.root).dev) execFileSync("umount", ["-l", dataDir]);
  };
  using _ = { [Symbol.dispose]: unmount };
  const device = statSync(dataDir).dev;
  // The WAL has its own disk, which may be a fresh file system from mkfs.
  const walOf = (name: string) => join(lab.root, `wal-${name}`);
  for (const [name, folder] of [
    ["pg-a", dataDir],
    ["pg-b", elsewhere],
  ] as const) {
    mkdirSync(join(walOf(name), "lost+found"), { recursive: true });
    symlinkSync(walOf(name), join(folder, "pg_wal"));
  }
  // Files that file systems and file managers create anywhere are ignored.
  mkdirSync(join(dataDir, "lost+found"), { recursive: true });
  chmodSync(join(dataDir, "lost+found"), 0o700);
  writeFileSync(join(dataDir, ".DS_Store"), "");
  const [a, b] = await lab.cluster(0);
  assert.ok(a && b);
  assert.ok(existsSync(join(dataDir, "lost+found")));
  const folderB = lab.member("pg-b").dataDir;
  assert.deepEqual(await findUserFiles(folderB), [], "all of it is PostgreSQL's");
  assert.equal(existsSync(join(folderB, "lost+found")), false);

  const people = ["pg_hba.conf.bak", "server.key", "pg_wal/why-this-is-full.txt", "notes/2.md"];
  const write = (folder: string) => {
    mkdirSync(join(folder, "notes"));
    for (const path of people) {
      writeFileSync(join(folder, path), `of ${folder}`);
      chmodSync(join(folder, path), 0o644);
    }
    chmodSync(join(folder, "notes"), 0o755);
  };
  const check = (folder: string) => {
    for (const path of people) assert.equal(readFileSync(join(folder, path), "utf8"), `of ${folder}`);
    assert.deepEqual(readdirSync(dirname(folder)).sort(), ["data", "data.holdfast"]);
    const wal = readlinkSync(join(folder, "pg_wal"));
    assert.deepEqual(dirname(wal), lab.root);
    const names = readdirSync(wal);
    assert.ok(
      names.includes("lost+found") && names.some((name) => /^[0-9A-F]{24}$/.test(name)),
      names.join(),
    );
    for (const each of [folder, wal]) assert.equal(existsSync(join(each, "pgsql_tmp.holdfast")), false);
  };
  for (const folder of [dataDir, folderB]) write(folder);
  // The leftovers of an agent that was killed while it removed the replaced data.
  const replaced = join(folderB, "pgsql_tmp.holdfast", "old");
  mkdirSync(join(replaced, "base", "1"), { recursive: true });
  for (const path of ["PG_VERSION", "base/1/1259", "notes.3"]) writeFileSync(join(replaced, path), "");
  await lab.open("pg-b");
  await until(() => !existsSync(dirname(replaced)) || undefined, 10, within(10_000));
  assert.ok(existsSync(join(folderB, "notes.3")));
  // Left by version 0.1.0 beside the data directory. The first was killed during initdb.
  const binaries = await findBinaries({ account: findOsUser(undefined), binDir });
  const beside = `${folderB}.init`;
  execFileSync("install", ["-d", "-o", String(statSync(elsewhere).uid), beside]);
  const own = findOsUser(undefined);
  const initdb = ["-D", beside, "-U", "holdfast", "--no-sync", "--wal-segsize=4"];
  execFileSync(binaries.initdb, initdb, {
    stdio: "pipe",
    ...(own.switches ? { uid: own.uid, gid: own.gid } : {}),
  });
  const anew = { upstream: lab.upstream("pg-a", 1), replace: true, ...silent };
  assert.equal(ok(await b.rejoin(anew, within(60_000))).how, "seeded");
  check(folderB);

  // The other member is promoted, while this one keeps writing alone.
  ok(await b.end(within(5000)));
  const writer = await lab.writer("pg-a");
  await writer.write("diverged");
  writer.close();
  ok(await a.stopGracefully(within(10_000)));
  ok(await b.startSealed({ basis: 1 }, within(10_000)));
  ok(await b.promote({ epoch: 2, acknowledgements: 0, standbys: [] }, within(10_000)));
  const back = ok(await a.rejoin({ upstream: lab.upstream("pg-b", 2), ...silent }, within(60_000)));
  assert.equal(back.how, "rewound");
  assert.equal(back.divergence?.transactions.length, 2, "the table, and what is in it");
  check(dataDir);
  assert.equal(statSync(dataDir).dev, device);
  assert.equal(readlinkSync(lab.member("pg-b").dataDir), elsewhere);
  ok(await a.end(within(5000)));
  unmount();
  const below = await a.rejoin({ upstream: lab.upstream("pg-b", 2), ...silent }, within(10_000));
  if (isRoot)
    assert.match(below.kind === "failed" ? below.because : below.kind, /no disk is mounted at .* mount it/);
  if (isRoot) assert.deepEqual(readdirSync(dataDir), [], "nothing is copied to the disk below");
  ok(await b.end(within(5000)));
});
