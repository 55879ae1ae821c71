/** `holdfast run` can be stopped in any process state. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { pidFile, runningIn, stopRunning } from "../../src/cli/setup/background.ts";
import { temporaryDirectory } from "../temporary-directory.ts";

for (const command of ["run", "server run"])
  test(`"holdfast ${command}" is found and stopped, even after Ctrl-Z`, { timeout: 20_000 }, async (t) => {
    const folder = temporaryDirectory(t);
    const program = join(folder, "holdfast.mjs");
    writeFileSync(
      program,
      "process.on('SIGTERM', () => process.exit(0)); setInterval(() => {}, 1e6); console.log('runs');",
    );
    const child = spawn(process.execPath, [program, ...command.split(" ")], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    t.after(() => child.kill("SIGKILL"));
    await once(child.stdout, "data");
    writeFileSync(pidFile(folder), `${child.pid}\n`);
    child.kill("SIGSTOP");
    const ended = once(child, "exit");
    const pid = runningIn(folder);
    assert.equal(pid, child.pid);
    assert.equal(await stopRunning(pid as number, "SIGTERM"), "");
    assert.deepEqual(await ended, [0, null]);
    assert.equal(runningIn(folder), null);
  });
