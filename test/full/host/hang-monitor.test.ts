/** Real processes that hang are killed, and slow ones are not. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { test } from "node:test";

const source = (file: string) => JSON.stringify(new URL(`../../../src/host/${file}`, import.meta.url).href);

/** Resolves with the signal or exit code, once the process, its monitor and its workers have all closed their output. */
async function outcomeOf(body: string, isEnabled = true): Promise<string | number> {
  const program = `
    import { execFileSync, spawn } from "node:child_process";
    import { readFileSync } from "node:fs";
    import { setTimeout as sleep } from "node:timers/promises";
    import { startHangMonitor } from ${source("hang-monitor.ts")};
    import { setProcessName } from ${source("process-name.ts")};
    const block = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
    const compute = (ms) => { for (const start = process.cpuUsage(); process.cpuUsage(start).user < 1000 * ms; ); };
    const workers = [];
    const limits = { heartbeatMs: 25, idleMs: 500, busyMs: 1500 };
    startHangMonitor({ name: "test", warn: console.error, workers: () => workers, limits });
    ${body}`;
  const env = { ...process.env, HOLDFAST_RESTART_HUNG: String(isEnabled) };
  const child = spawn(process.execPath, ["--input-type=module", "-e", program], { env });
  const [code, signal] = await once(child, "close");
  return signal ?? code;
}

const stop = 'process.kill(process.pid, "SIGSTOP")';
const hangs = {
  "is stopped": stop,
  "is deadlocked": "block(60_000)",
  "is in an endless loop": "compute(30_000)",
  "hangs together with its worker": `workers.push(spawn("sleep", ["100"], { stdio: "inherit" }).pid); await sleep(100); ${stop}`,
  "hangs after its monitor has died": `
    process.kill(Number(execFileSync("pgrep", ["--parent", String(process.pid)])), "SIGKILL");
    await sleep(500);
    block(60_000)`,
};
for (const [name, body] of Object.entries(hangs))
  test(`HANG-1: a process that ${name} is killed`, { timeout: 60_000 }, async () => {
    assert.equal(await outcomeOf(body), "SIGKILL");
  });

test("HANG-1: a process that is idle, or makes slow progress without a heartbeat, is not killed", async () => {
  assert.equal(
    await outcomeOf("await sleep(1000); for (let n = 0; n < 8; n++) { compute(25); block(150); }"),
    0,
  );
});

test("a process that no service manager would restart is not killed", async () => {
  assert.equal(await outcomeOf("block(1500)", false), 0);
});

test("a process shows its role as its name, and keeps its command line", async () => {
  const body = `
    const read = (file) => readFileSync("/proc/self/" + file, "utf8");
    const before = read("cmdline");
    setProcessName("fencer");
    process.exit(read("comm") === "holdfast-fencer\\n" && read("cmdline") === before ? 0 : 1)`;
  assert.equal(await outcomeOf(body), 0);
});
