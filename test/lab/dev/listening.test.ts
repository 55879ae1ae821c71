/** A service proxy detects that its service has stopped listening. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { test } from "node:test";
import { isListening, listenersOf } from "../../../src/lab/dev/listeners.ts";
import { markedEnvironment } from "../../../src/lab/marked-processes.ts";

test("a running process that has closed its server is not listening", async (context) => {
  const mark = `listening-${process.pid}`;
  const program = `const server = require("node:net").createServer().listen(0, "127.0.0.1", () => console.log());
    process.stdin.on("data", () => server.close(() => console.log()));`;
  const child = spawn(process.execPath, ["-e", program], { env: markedEnvironment(process.env, mark) });
  context.after(() => child.kill());
  await once(child.stdout, "data");
  const found = listenersOf(mark);
  assert.deepEqual(found.map(isListening), [true]);
  child.stdin.write("close\n");
  await once(child.stdout, "data");
  assert.deepEqual(found.map(isListening), [false]);
});
