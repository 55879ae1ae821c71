/** After a power cut, lock files on disk name process IDs that other processes have since taken. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { findOsUser } from "../../../../src/adapters/postgres/server/os-user.ts";
import { couldHaveCreated, killTree } from "../../../../src/adapters/postgres/server/process/process-tree.ts";
import { findSegment } from "../../../../src/adapters/postgres/server/process/shared-memory.ts";
import { installations, Lab } from "../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../contract/database.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

const [first] = await installations();
const binDir = (first as { binDir: string }).binDir;

test("a server starts although each of its lock files names a live process of the same user", {
  timeout: 60_000,
}, async () => {
  await using lab = await Lab.make(binDir, ["pg-a"]);
  const [database] = await lab.cluster(0);
  assert.ok(database);
  const { dataDir, address } = lab.member("pg-a");
  const socketDir = join(`${dataDir}.holdfast`, "socket");
  const lock = join(socketDir, `.s.PGSQL.${address.port}.lock`);
  const kept = [join(dataDir, "postmaster.pid"), lock].map(
    (path) => [path, readFileSync(path, "utf8")] as const,
  );
  await killTree(lab.treePlace("pg-a"), within(5000));
  const { switches, uid, gid } = findOsUser(undefined);
  const stranger = spawn("sleep", ["60"], {
    cwd: "/",
    stdio: "ignore",
    ...(switches ? { uid, gid } : {}),
  });
  try {
    for (const [path, text] of kept) writeFileSync(path, text.replace(/^\d+/, String(stranger.pid)));
    ok(await database.startSealed({ basis: 1 }, within(20_000)));
    assert.ok(readdirSync(socketDir).includes(`.s.PGSQL.${address.port}`), "clients find it where it was");
    ok(await database.end(within(5000)));
    assert.equal(stranger.exitCode ?? stranger.signalCode, null, "the stranger lives");
  } finally {
    stranger.kill("SIGKILL");
  }
});

test("a shared memory segment is removed only for its creator, not for a process with the same ID", () => {
  const table = `       key      shmid perms                  size  cpid  lpid nattch   uid
   2146890          4   600                    56  9358  9359      0   101
-1894967296         5   600                    56  9382  9388      1   101`;
  const pidFile = (pid: number, key: number, id: number) =>
    `${pid}\n/data\n1797897122\n5432\n/socket\nlocalhost\n  ${key}  ${id}\nready\n`.split("\n");
  assert.equal(findSegment(pidFile(9358, 2_146_890, 4), table), "4");
  assert.equal(findSegment(pidFile(9357, 2_146_890, 4), table), null, "another server's, after a boot");
  assert.equal(findSegment(pidFile(9358, 2_146_891, 4), table), null);
  assert.equal(findSegment(pidFile(9382, 2_400_000_000, 5), table), null, "it is in use");
  assert.equal(findSegment(["9358"], table), null);
});

test("a process that started after a file was created is not its creator", (t) => {
  const folder = temporaryDirectory(t);
  assert.equal(couldHaveCreated(process.ppid, folder), true);
  assert.equal(couldHaveCreated(process.pid, folder), true);
  assert.equal(couldHaveCreated(4_194_305, folder), false);
  if (process.platform === "linux") assert.equal(couldHaveCreated(process.pid, "/usr"), false);
});
