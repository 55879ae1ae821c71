/** A stalled disk and a suspended process are detected, and a merely busy process is not. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { monotonicNow } from "../../../../src/host/monotonic.ts";
import { breakDisk, makeDisk, removeDisksBelow } from "../../../../src/lab/net/disk.ts";
import { MachineWatch } from "../../../../src/lab/scenarios/machine-watch.ts";
import { eventually } from "../../../eventually.ts";
import { isLeftOut } from "../../../lab/net/place-probe.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

const standsMs = 800;
const watchFile = new URL("../../../../src/lab/scenarios/machine-watch.ts", import.meta.url).href;

test("a flush delayed by the disk is reported with its time", { timeout: 60_000 }, async (context) => {
  if (isLeftOut(context)) return;
  const folder = temporaryDirectory(context);
  const disk = join(folder, "disk");
  try {
    makeDisk(disk, false);
    await using watch = await MachineWatch.start(disk);
    await eventually("it has looked", 10_000, () => watch.longest.disk !== null);
    const from = monotonicNow();
    const hangs = breakDisk(disk, { kind: "disk-hang" }, 30_000);
    await sleep(standsMs);
    const until = monotonicNow();
    await hangs.end(AbortSignal.timeout(30_000));
    await eventually("the flush is reported", 10_000, () => (watch.longest.disk?.ms ?? 0) > standsMs / 2);
    const { at, ms } = watch.longest.disk ?? { at: 0, ms: 0 };
    assert.ok(at < until && until < at + ms, `${at - from} to ${at + ms - from} of ${until - from}`);
  } finally {
    removeDisksBelow(folder);
  }
});

test("a busy lab process is not reported as a stalled machine", {
  timeout: 60_000,
}, async (t) => {
  const folder = temporaryDirectory(t);
  await using watch = await MachineWatch.start(folder);
  await eventually("it has looked", 10_000, () => watch.longest.cpu !== null);
  const busyMs = 2000;
  const from = monotonicNow();
  while (monotonicNow() - from < busyMs);
  // Lets the thread's pending messages arrive.
  await sleep(200);
  assert.ok((watch.longest.cpu?.ms ?? busyMs) < busyMs / 2, JSON.stringify(watch.longest));
});

test("a suspended process is reported as a CPU or disk stall", { timeout: 60_000 }, async (t) => {
  const folder = temporaryDirectory(t);
  const code = `
    const { MachineWatch } = await import(${JSON.stringify(watchFile)});
    const watch = await MachineWatch.start(${JSON.stringify(folder)});
    setInterval(() => console.log(JSON.stringify(watch.longest)), 50);
  `;
  // Uses a file, because a thread inherits the options of its process, and rejects `--input-type`.
  const script = join(folder, "watch.mjs");
  writeFileSync(script, code);
  const child = spawn(process.execPath, [script], { stdio: ["ignore", "pipe", "inherit"] });
  let watches = false;
  let longestMs = 0;
  createInterface(child.stdout).on("line", (line) => {
    const { disk, cpu } = JSON.parse(line) as MachineWatch["longest"];
    watches ||= disk !== null;
    longestMs = Math.max(disk?.ms ?? 0, cpu?.ms ?? 0);
  });
  try {
    await eventually("it watches", 20_000, () => watches);
    child.kill("SIGSTOP");
    await sleep(standsMs);
    child.kill("SIGCONT");
    await eventually("the stop is reported", 10_000, () => longestMs > standsMs / 2);
  } finally {
    child.kill("SIGKILL");
    await once(child, "close");
  }
});
