/** The lock on a router's directory, after a power cut, a container restart or a killed process. */
import assert from "node:assert/strict";
import { existsSync, mkdtempSync, rmSync, utimesSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { withLock } from "../../../src/adapters/haproxy/lock.ts";

test("a lock is taken over only if its holder is dead", async (t) => {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-lock-"));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  const path = join(folder, "router.lock");
  const take = (withinMs = 60_000) => withLock(folder, AbortSignal.timeout(withinMs), async () => "done");
  for (const pid of [4_194_305, process.pid]) {
    writeFileSync(path, String(pid));
    assert.equal(await take(), "done", `nobody of this process holds it, whatever its id (${pid})`);
  }
  writeFileSync(path, String(process.ppid));
  await assert.rejects(take(200), { name: /^(Abort|Timeout)Error$/ });
  assert.ok(existsSync(path), "its holder lives");
  rmSync(path);
  writeFileSync(path, "");
  await assert.rejects(take(200), { name: /^(Abort|Timeout)Error$/ });
  // A lock left by a power cut, long before this boot.
  utimesSync(path, 1, 1);
  assert.equal(await take(), "done");
});

test("tasks of one process hold the lock one at a time", async (t) => {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-lock-"));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  let inside = 0;
  let most = 0;
  const task = async () => {
    inside += 1;
    most = Math.max(most, inside);
    await pause(1);
    assert.ok(existsSync(join(folder, "router.lock")), "a waiter has removed the holder's lock");
    inside -= 1;
  };
  await Promise.all(Array.from({ length: 100 }, () => withLock(folder, AbortSignal.timeout(60_000), task)));
  assert.equal(most, 1);
});
