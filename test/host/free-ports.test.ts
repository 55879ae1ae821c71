/** A chosen port stays free until its server starts. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { test } from "node:test";
import { findFreePorts, isPortUnused, reservePort, searchRange } from "../../src/host/network/free-ports.ts";

test("searches of one process never return the same port", async () => {
  // Without reservations, two searches for 300 of 22,768 ports share one in 98 % of all runs.
  const ports = [...(await findFreePorts(300)), ...(await findFreePorts(300))];
  assert.equal(new Set(ports).size, 600);
});

if (process.platform === "linux")
  test("another process's port is reserved but usable, until that process is killed", async (t) => {
    const script = `
      const { findFreePorts } = await import("${import.meta.resolve("../../src/host/network/free-ports.ts")}");
      process.stdout.write(String(await findFreePorts(1)));
      process.stdin.resume();`;
    const child = spawn(process.execPath, ["--input-type=module", "-e", script]);
    t.after(() => child.kill("SIGKILL"));
    const port = Number(String(await once(child.stdout, "data")));
    assert.deepEqual([await reservePort(port), await isPortUnused(port)], [false, true]);
    child.kill("SIGKILL");
    await once(child, "exit");
    assert.equal(await reservePort(port), true);
  });

test("the search avoids the ports of outgoing connections wherever enough others are left", () => {
  for (const [ephemeral, range] of [
    ["32768\t60999\n", [10_000, 32_768]],
    ["", [10_000, 32_768]],
    ["1024\t60999\n", [61_000, 65_536]],
    ["1024\t65535\n", [10_000, 65_536]],
  ] as const)
    assert.deepEqual(searchRange(ephemeral), range);
});
