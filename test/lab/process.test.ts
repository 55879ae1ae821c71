/** Waiting for a lab process that becomes ready, crashes, or is killed by a concurrent fault. */
import assert from "node:assert/strict";
import { chmodSync, symlinkSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { isOwnDirectory, LabProcess } from "../../src/lab/process.ts";
import { temporaryDirectory } from "../temporary-directory.ts";

function member(folder: string): LabProcess {
  const script = "setTimeout(() => console.log('it is ready'), 300); setInterval(() => undefined, 1000)";
  return new LabProcess({
    name: "etcd eu-central",
    role: "etcd",
    region: "eu-central",
    args: ["-e", script],
    env: {},
    logFile: join(folder, "log"),
    readyText: "it is ready",
  });
}

test("a process killed during the wait reports not ready, and can be restarted", {
  timeout: 30_000,
}, async () => {
  const folder = temporaryDirectory();
  const one = member(folder);
  const { signal } = new AbortController();
  try {
    one.start();
    const first = one.ready(signal);
    one.kill("SIGKILL");
    assert.equal(await first, false);
    await one.gone();
    one.start();
    assert.equal(await one.ready(signal), true);
  } finally {
    await one.end();
  }
});

test("a process stopped by two faults restarts only when the later one finishes", {
  timeout: 30_000,
}, async () => {
  const folder = temporaryDirectory();
  const one = member(folder);
  try {
    one.start();
    const region = one.stop();
    const store = one.stop();
    await one.gone();
    assert.equal(region(), false);
    assert.equal(one.pid, null);
    assert.equal(store(), true);
    assert.notEqual(one.pid, null);
  } finally {
    await one.end();
  }
});

test("the compile cache is not used from a directory that others can write to", () => {
  const folder = temporaryDirectory();
  const own = join(folder, "own");
  assert.equal(isOwnDirectory(own), true, "it is made");
  assert.equal(isOwnDirectory(own), true, "it exists");
  symlinkSync(own, join(folder, "link"));
  assert.equal(isOwnDirectory(join(folder, "link")), false);
  chmodSync(own, 0o777);
  assert.equal(isOwnDirectory(own), false);
});
