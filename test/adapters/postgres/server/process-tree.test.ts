/** Tests that fencing finds the processes of a data directory, and no others. */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import {
  copyFileSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  realpathSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, test } from "node:test";
import { setImmediate } from "node:timers/promises";
import {
  findTree,
  isAlive,
  killOrphans,
  killTree,
} from "../../../../src/adapters/postgres/server/process/process-tree.ts";

const started: ChildProcess[] = [];
const folders: string[] = [];

afterEach(() => {
  for (const each of started.splice(0)) each.kill("SIGKILL");
  for (const folder of folders.splice(0)) rmSync(folder, { recursive: true, force: true });
});

/** Creates a data directory, and a copy of /bin/sleep named postgres. */
function place() {
  const base = realpathSync(mkdtempSync(join(tmpdir(), "holdfast-tree-")));
  folders.push(base);
  const dataDir = join(base, "data");
  mkdirSync(dataDir);
  const postgres = join(base, "postgres");
  copyFileSync("/bin/sleep", postgres);
  return { base, dataDir, postgres, pidFile: join(dataDir, "postmaster.pid") };
}

async function begin(command: string, args: readonly string[], cwd: string) {
  const child = spawn(command, args, { cwd, stdio: "ignore", detached: true });
  started.push(child);
  await once(child, "spawn");
  return child;
}

void test("postgres in the data directory is killed, but not another server or an operator's shell", async () => {
  const one = place();
  const two = place();
  const mine = await begin(one.postgres, ["60"], one.dataDir);
  const other = await begin(two.postgres, ["60"], two.dataDir);
  const person = await begin("/bin/sleep", ["60"], one.dataDir);
  writeFileSync(one.pidFile, `${mine.pid}\n`);
  assert.deepEqual(
    findTree(one).map((each) => [each.pid, each.isPostmaster]),
    [[mine.pid, true]],
  );
  assert.deepEqual(await killTree(one, AbortSignal.timeout(2000)), { killed: 1 });
  assert.equal(findTree(one).length, 0);
  assert.equal(findTree(two)[0]?.pid, other.pid);
  assert.equal(person.exitCode, null);
  assert.equal(person.signalCode, null);
});

void test("a suspended process without a pid file is killed too, and a second call kills nothing", async () => {
  const one = place();
  const child = await begin(one.postgres, ["60"], one.dataDir);
  process.kill(child.pid as number, "SIGSTOP");
  const found = findTree(one);
  assert.equal(found.length, 1);
  assert.deepEqual(await killTree(one, AbortSignal.timeout(2000)), { killed: 1 });
  assert.equal(isAlive(found[0] as (typeof found)[0]), false);
  assert.deepEqual(await killTree(one, AbortSignal.timeout(2000)), { killed: 0 });
});

// Linux shows no command line in the first moments of a program. An empty name imitates that.
void test("a launcher that has no name yet is killed, but not an operator's Node program", async () => {
  const one = place();
  const [launcher, script] = ["", "node"].map((argv0) =>
    spawn(process.execPath, ["-e", "setTimeout(() => {}, 60_000)"], { argv0, cwd: one.dataDir }),
  ) as [ChildProcess, ChildProcess];
  started.push(launcher, script);
  await once(script, "spawn");
  while (readFileSync(`/proc/${script.pid}/cmdline`, "utf8") === "") await setImmediate();
  const exited = once(launcher, "exit");
  assert.deepEqual(await killTree(one, AbortSignal.timeout(2000)), { killed: 1 });
  assert.deepEqual(await exited, [null, "SIGKILL"]);
});

void test("an unrelated process that the pid file names is not killed", async () => {
  const one = place();
  const stranger = await begin("/bin/sleep", ["60"], one.base);
  writeFileSync(one.pidFile, `${stranger.pid}\n`);
  assert.deepEqual(await killTree(one, AbortSignal.timeout(2000)), { killed: 0 });
  assert.equal(stranger.signalCode, null);
});

void test("the orphans of a dead postmaster are killed, and the backends of a live one are not", async () => {
  const one = place();
  const postmaster = await begin(one.postgres, ["60"], one.dataDir);
  writeFileSync(one.pidFile, `${postmaster.pid}\n`);
  const backend = await begin(one.postgres, ["61"], one.dataDir);
  killOrphans(one);
  assert.equal(findTree(one).length, 2);
  postmaster.kill("SIGKILL");
  await once(postmaster, "exit");
  killOrphans(one);
  await once(backend, "exit");
  assert.equal(backend.signalCode, "SIGKILL");
});
