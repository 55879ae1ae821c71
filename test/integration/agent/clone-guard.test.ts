/** Hosts with keepalived or HAProxy often set `ip_nonlocal_bind`, so a process can listen on an address that they lack. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

const program = fileURLToPath(new URL("../../agent/moved-address.ts", import.meta.url));
const ownNetwork = ["--map-root-user", "--net"];
const prepare = "ip link add eth0 type veth peer name eth1 && echo 1 > /proc/sys/net/ipv6/ip_nonlocal_bind";
const skip =
  spawnSync("unshare", [...ownNetwork, "sh", "-c", prepare]).status !== 0 &&
  "network namespaces are not available";

for (const [address, story, stages] of [
  ["10.3.0.5", "moves", "started\nkept\n"],
  ["fd00::5", "moves", "started\nkept\n"],
  ["10.3.0.5", "absent", ""],
] as const)
  test(`CLONE-1: with ip_nonlocal_bind, the agent exits only without ${address} (${story})`, { skip }, () => {
    const run = spawnSync("unshare", [...ownNetwork, process.execPath, program, address, story], {
      encoding: "utf8",
      timeout: 180_000,
    });
    assert.deepEqual([run.status, run.stdout, run.stderr], [1, stages, ""]);
  });
