/** Clock, ports and log. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createServer } from "node:net";
import { test } from "node:test";
import { systemClock } from "../../../src/adapters/system/clock.ts";
import { findFreePorts } from "../../../src/adapters/system/free-port.ts";
import { createLogger } from "../../../src/adapters/system/logger.ts";

test("the clock is the same in every process of the host", () => {
  const before = systemClock.now();
  const module = new URL("../../../src/adapters/system/clock.ts", import.meta.url).href;
  const script = `const { systemClock } = await import(${JSON.stringify(module)}); console.log(systemClock.now())`;
  const other = Number(
    execFileSync(process.execPath, ["--input-type=module", "-e", script], { encoding: "utf8" }),
  );
  const after = systemClock.now();
  assert.ok(before < other && other < after, `${before} < ${other} < ${after}`);
});

test("free ports are different and can be bound", async () => {
  const ports = await findFreePorts(20);
  assert.equal(new Set(ports).size, 20);
  const server = createServer();
  await new Promise<void>((done) => server.listen(ports[7], "127.0.0.1", done));
  await new Promise((done) => server.close(done));
});

test("a log with a stalled reader neither blocks nor grows, and reports the dropped lines", async () => {
  const chunks: string[] = [];
  let release = () => {};
  const logger = createLogger({
    level: "info",
    pretty: false,
    write: (chunk, done) => {
      chunks.push(chunk);
      release = done;
    },
  });
  logger.log("debug", "not said");
  for (let n = 0; n < 1500; n += 1) logger.with({ region: "eu-west" }).log("warn", `line ${n}`);
  assert.equal(chunks.length, 1);
  release();
  logger.log("error", "after", { error: new Error("why") });
  release();
  release();
  const lines = chunks
    .join("")
    .trimEnd()
    .split("\n")
    .map((line) => JSON.parse(line) as Record<string, unknown>);
  assert.equal(lines.length, 1 + 1000 + 1);
  assert.equal(lines[0]?.region, "eu-west");
  assert.equal(lines.at(-1)?.dropped, 499);
  assert.deepEqual(lines.at(-1)?.error, { message: "why" });
});
