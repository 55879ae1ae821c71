/** Which processes get a higher CPU priority, and which do not inherit it. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { getPriority } from "node:os";
import { test } from "node:test";
import { findOsUser } from "../../../src/adapters/postgres/server/os-user.ts";
import { raiseOwnPriority } from "../../../src/host/priority.ts";

const account = { ...findOsUser(undefined), switches: false };

test("an agent raises its priority where permitted, and the PostgreSQL that it starts does not inherit it", async () => {
  const before = getPriority();
  raiseOwnPriority();
  // An unprivileged process keeps its priority.
  assert.equal(getPriority(), process.getuid?.() === 0 ? Math.min(-10, before) : before);
  // An agent that restarts raises its priority before it loads the adapter.
  const { runTool } = await import("../../../src/adapters/postgres/server/process/postmaster.ts");
  const binaries = { binDir: "/usr/bin" } as Parameters<typeof runTool>[0]["binaries"];
  const output = await runTool({
    binaries,
    account,
    program: "/bin/sh",
    // The priority is reset just after the start.
    args: ["-c", `until [ "$(nice)" = "${before}" ]; do sleep 0.01; done; nice`],
    cwd: "/",
    signal: AbortSignal.timeout(10_000),
  });
  assert.equal(output.trim(), String(before));
});

const skip = existsSync("/proc/self/autogroup")
  ? false
  : "this system does not share its processors among sessions";

test("only a session leader raises its session's priority", { skip }, async () => {
  const module = new URL("../../../src/host/priority.ts", import.meta.url).href;
  const script = `const { raiseOwnPriority } = await import("${module}"); raiseOwnPriority();
    console.log(require("node:fs").readFileSync("/proc/self/autogroup", "utf8").trim().split(" ").at(-1));`;
  const niceOf = async (detached: boolean) => {
    const child = spawn(
      process.execPath,
      ["--input-type=commonjs", "-e", `void (async () => {${script}})()`],
      {
        detached,
        stdio: ["ignore", "pipe", "inherit"],
      },
    );
    const [output] = (await once(child.stdout, "data")) as [Buffer];
    return Number(output.toString());
  };
  const before = await niceOf(false);
  assert.equal(await niceOf(true), process.getuid?.() === 0 ? -10 : 0);
  assert.equal(await niceOf(false), before);
});
