/** Locks of the kernel, between processes and within one. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { isLocked, withLock } from "../../src/host/files/lock.ts";

test("a lock excludes other processes and other tasks, and ends when its holder is killed", async (t) => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "holdfast-lock-"));
  const { path } = directory;
  const take = (withinMs: number) =>
    withLock(path, AbortSignal.timeout(withinMs), async () => isLocked(path));
  const holder = spawn("flock", ["--no-fork", path, "sh", "-c", "echo; exec sleep 60"]);
  t.after(() => holder.kill());
  await once(holder.stdout, "data");
  await assert.rejects(take(50), { name: "AbortError" });
  holder.kill("SIGKILL");
  assert.equal(await take(60_000), true);
  await withLock(path, t.signal, () => assert.rejects(take(50), { name: "AbortError" }));
});
