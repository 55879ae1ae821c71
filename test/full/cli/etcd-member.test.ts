/** A host's etcd member starts only with its data, and not after the cluster has removed it. */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readdirSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { findFreePorts } from "../../../src/adapters/adapters.ts";
import { bindToData } from "../../../src/agent/process/etcd-settings.ts";
import { isMemberRunning, joinCluster, writeFirstMember } from "../../../src/cli/setup/etcd-member.ts";
import { filesIn } from "../../../src/cli/setup/host.ts";
import { readEnvironment } from "../../../src/host/files/text-file.ts";
import { hasEtcd, leaveOut, startCluster } from "../../adapters/etcd/cluster.ts";
import { threeRegions } from "../../agent/three-regions.ts";

function newHost() {
  const home = mkdtempSync(join(tmpdir(), "member-"));
  const host = { configDir: join(home, "etc"), stateDir: join(home, "state") };
  for (const folder of Object.values(host)) mkdirSync(folder);
  return { ...host, [Symbol.dispose]: () => rmSync(home, { recursive: true, force: true }) };
}

test("the first etcd member restarts with its data, and refuses to start once that data is gone", async (context) => {
  if (!hasEtcd) return leaveOut(context);
  using host = newHost();
  const [client, peer] = (await findFreePorts(2)).map((port) => `http://127.0.0.1:${port}`);
  assert.ok(client && peer);
  const own = { name: "west", client, peer };
  const dataDir = join(host.stateDir, "etcd");
  /** Returns whether etcd responds, and then kills it. */
  const starts = async () => {
    const child = spawn("setpriv", ["--pdeathsig", "KILL", "etcd", "--data-dir", dataDir], {
      stdio: "ignore",
      env: { ...process.env, ...readEnvironment(filesIn(host.configDir).etcd) },
    });
    const ended = once(child, "exit").then(() => false);
    const answers = async () => {
      while (child.exitCode === null) {
        const isWell = await fetch(`${client}/health`).then(
          ({ ok }) => ok,
          () => false,
        );
        if (isWell) return true;
        await sleep(50);
      }
      return false;
    };
    const isUp = await Promise.race([ended, answers()]);
    child.kill("SIGKILL");
    await ended;
    return isUp;
  };
  writeFirstMember(host.configDir, own);
  bindToData(filesIn(host.configDir).etcd, host.stateDir, own);
  assert.equal(await starts(), true, "it has yet to start for the first time");
  bindToData(filesIn(host.configDir).etcd, host.stateDir, own);
  assert.equal(await starts(), true);
  rmSync(dataDir, { recursive: true });
  assert.equal(await starts(), false);
});

test("a host whose etcd member was removed from the cluster moves the old data aside, and joins again", async (context) => {
  if (!hasEtcd) return leaveOut(context);
  using host = newHost();
  await using etcd = await startCluster({ size: 1 });
  await etcd.ready();
  const own = { name: "south", client: "http://127.0.77.5:2379", peer: "http://127.0.77.5:2380" };
  const topology = {
    ...threeRegions(),
    store: { kind: "etcd" as const, endpoints: [...etcd.endpoints, own.client] },
  };
  await joinCluster(host, topology, own);
  mkdirSync(join(host.stateDir, "etcd", "member", "wal"), { recursive: true });
  await joinCluster(host, topology, own);
  assert.equal(await isMemberRunning(host, own, 300), false);
  assert.equal(await isMemberRunning(host, { ...own, client: etcd.endpoints[0] ?? "" }, 30_000), true);
  const listed = await etcd.control(["member", "list"]);
  const id = listed
    .split("\n")
    .find((line) => line.includes(own.peer))
    ?.split(",")[0];
  await etcd.control(["member", "remove", id ?? ""]);
  assert.deepEqual(readdirSync((await joinCluster(host, topology, own)) ?? ""), ["wal"]);
  assert.match(await etcd.control(["member", "list"]), /127\.0\.77\.5/);
});
