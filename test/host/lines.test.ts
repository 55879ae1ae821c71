/** Lines that a process writes in the background. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { linesTo } from "../../src/host/telemetry/log-lines.ts";

test("a stalled reader causes dropped lines, which are counted, and never blocks the writer", async () => {
  const chunks: string[] = [];
  let release = () => {};
  const lines = linesTo((chunk, done) => {
    chunks.push(chunk);
    release = done;
  });
  for (let n = 0; n < 1500; n += 1) lines.writeLine(() => `line ${n}`);
  assert.deepEqual(chunks, ["line 0\n"]);
  release();
  lines.writeLine((dropped) => `${dropped} dropped`);
  const flushed = lines.flush(60_000);
  release();
  release();
  await flushed;
  assert.equal(chunks.join("").split("\n").length, 1 + 1000 + 1 + 1);
  assert.equal(chunks.at(-1), "499 dropped\n");
});

/** Prints 2 MB, far more than a pipe or socket buffers, and exits. */
function startTalker(flushMs: number) {
  const file = fileURLToPath(new URL("../../src/host/telemetry/log-lines.ts", import.meta.url));
  const program = `
    import { linesTo, toStderr } from ${JSON.stringify(file)};
    const [one, other] = [linesTo(toStderr), linesTo(toStderr)];
    for (let n = 0; n < 500; n += 1) {
      one.writeLine(() => "1".repeat(2000));
      other.writeLine(() => "2".repeat(2000));
    }
    await Promise.all([one.flush(${flushMs}), other.flush(${flushMs})]);
    process.exit(3);`;
  return spawn(process.execPath, ["--input-type=module", "--eval", program], {
    stdio: ["ignore", "ignore", "pipe"],
  });
}

test("a slow reader gets every line intact", async () => {
  const talker = startTalker(60_000);
  // Nothing is read until then, so that the buffer fills up.
  await Promise.race([once(talker, "exit"), sleep(500)]);
  const all = (await text(talker.stderr)).split("\n");
  assert.equal(all.length, 1001);
  assert.deepEqual([...new Set(all)].toSorted(), ["", "1".repeat(2000), "2".repeat(2000)]);
});

test("a reader that never reads does not prevent the process from exiting", {
  timeout: 30_000,
}, async (t) => {
  const talker = startTalker(100);
  t.after(() => talker.kill("SIGKILL"));
  assert.deepEqual(await once(talker, "exit"), [3, null]);
});
