/** A real HAProxy for tests, started from its generated configuration and killed afterwards. */
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { type HaproxyLayout, socketPathOf } from "../../../src/adapters/haproxy/layout.ts";
import { configPathOf } from "../../../src/adapters/haproxy/prepare.ts";
import { RuntimeSocket } from "../../../src/adapters/haproxy/runtime-socket.ts";
import { until } from "../../edge/parts/edges.ts";

/** The skip reason for the test report, or false to run the tests. */
export const skip =
  spawnSync("haproxy", ["-v"]).error !== undefined &&
  "haproxy is not installed: run scripts/install-test-parts.sh";

/** Resolves when HAProxy responds on its socket. */
export async function startHaproxy(layout: HaproxyLayout): Promise<AsyncDisposable> {
  const child = spawn("haproxy", ["-db", "-f", configPathOf(layout)], { stdio: "ignore" });
  const stop = async () => {
    if (child.exitCode !== null || child.signalCode !== null) return;
    const gone = once(child, "exit");
    child.kill("SIGKILL");
    await gone;
  };
  const socket = new RuntimeSocket(socketPathOf(layout));
  const answers = () => socket.ask("show info", AbortSignal.timeout(1000)).then(Boolean, () => false);
  try {
    await until(
      async () => child.exitCode !== null || (await answers()),
      "HAProxy answers on its socket",
      30_000,
    );
    assert.equal(child.exitCode, null, "HAProxy does not start with its configuration");
  } catch (error) {
    await stop();
    throw error;
  }
  return { [Symbol.asyncDispose]: stop };
}
