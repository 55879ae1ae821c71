/**
 * Real namespaces and packets: what is cut, in which direction, for how long, and that nothing is left
 * behind.
 */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { countDropRules, dropPackets, heal } from "../../../../src/lab/net/filter.ts";
import { makeDistantNetwork } from "../../../../src/lab/net/hub.ts";
import {
  describeNetwork,
  leftOverNetworks,
  makeNetwork,
  processesIn,
  removeNetwork,
  takeSlot,
} from "../../../../src/lab/net/network.ts";
import { tryTool } from "../../../../src/lab/net/tool.ts";
import { sessionNiceOf, yieldCpu } from "../../../../src/lab/net/yield-cpu.ts";
import { isLeftOut, type Probe, startProbe } from "../../../lab/net/place-probe.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

const everything = { kind: "all", port: null } as const;
const longMs = 600_000;

interface Setting {
  readonly a: Probe;
  readonly b: Probe;
  readonly c: Probe;
}

/** 50 were sent. */
async function arriving(from: Probe, to: Probe): Promise<number> {
  await from.send(to.place, 50);
  return to.take(from.place);
}

async function inNetwork(body: (setting: Setting) => Promise<void>): Promise<void> {
  const network = describeNetwork(takeSlot(), ["a", "b", "c"]);
  const probes: Probe[] = [];
  try {
    makeNetwork(network);
    for (const place of network.regions) probes.push(await startProbe(place));
    const [a, b, c] = probes;
    assert.ok(a && b && c);
    await body({ a, b, c });
  } finally {
    for (const probe of probes) await probe.close();
    removeNetwork(network.record);
  }
}

test("a lost host yields the CPU until it returns, and its fencer does not", async (context) => {
  if (isLeftOut(context)) return;
  const network = describeNetwork(takeSlot(), ["lost", "survivor"]);
  context.after(() => removeNetwork(network.record));
  makeNetwork(network);
  const start = async (host: number, nice: number, detached = true) => {
    const script = `${detached ? `echo ${nice} >/proc/self/autogroup; ` : ""}echo; exec sleep 60`;
    const [command, ...args] = [...(network.regions[host]?.prefix ?? []), "sh", "-c", script];
    const child = spawn(command, args, { detached });
    await once(child.stdout, "data");
    return Number(child.pid);
  };
  const own = sessionNiceOf(process.pid);
  const pids = await Promise.all([start(0, -10), start(0, -20), start(1, -10), start(0, own, false)]);

  const restore = yieldCpu(network, ["lost"]);
  const restoreOverlapping = yieldCpu(network, ["lost"]);
  assert.deepEqual(pids.map(sessionNiceOf), [5, -20, -10, own]);
  restore();
  restoreOverlapping();
  assert.deepEqual(pids.map(sessionNiceOf), [-10, -20, -10, own]);
});

test("a cut drops one direction between two hosts, and nothing else", {
  timeout: 60_000,
}, async (context) => {
  if (isLeftOut(context)) return;
  await inNetwork(async ({ a, b, c }) => {
    assert.equal(await arriving(a, b), 50);
    dropPackets([{ from: a.place, to: b.place }], everything, longMs);
    assert.equal(await arriving(a, b), 0);
    assert.equal(await arriving(b, a), 50);
    assert.equal(await arriving(c, b), 50);
    assert.equal(await arriving(a, c), 50);
    heal([a.place, b.place, c.place]);
    assert.equal(await arriving(a, b), 50);
  });
});

test("a cut expires, and a renewed cut lasts until the later expiry", {
  timeout: 60_000,
}, async (context) => {
  if (isLeftOut(context)) return;
  await inNetwork(async ({ a, b }) => {
    const way = [{ from: a.place, to: b.place }];
    dropPackets(way, everything, longMs);
    dropPackets(way, everything, 1500);
    const until = performance.now() + 30_000;
    assert.equal(countDropRules(b.place), 1);
    while (countDropRules(b.place) > 0) {
      assert.ok(performance.now() < until, "it still swallows");
      await sleep(50);
    }
    assert.equal(await arriving(a, b), 50);
  });
});

test("the measured packet loss matches the configured rate", { timeout: 60_000 }, async (context) => {
  if (isLeftOut(context)) return;
  await inNetwork(async ({ a, b }) => {
    dropPackets([{ from: a.place, to: b.place }], { kind: "loss", percent: 20 }, longMs);
    await a.send(b.place, 2000);
    const arrived = await b.take(a.place);
    // 1600 are expected, with a standard deviation of 18. This allows six deviations.
    assert.ok(1490 < arrived && arrived < 1710, `${arrived} of 2000 arrived`);
  });
});

test("several loss rates on one link combine, and each expires separately", {
  timeout: 60_000,
}, async (context) => {
  if (isLeftOut(context)) return;
  await inNetwork(async ({ a, b }) => {
    const way = [{ from: a.place, to: b.place }];
    dropPackets(way, { kind: "loss", percent: 50 }, longMs);
    dropPackets(way, { kind: "loss", percent: 50 }, longMs);
    dropPackets(way, { kind: "loss", percent: 20 }, 5000);
    await a.send(b.place, 2000);
    const arrived = await b.take(a.place);
    // 800 are expected, with a standard deviation of 22. This allows six deviations.
    assert.ok(665 < arrived && arrived < 935, `${arrived} of 2000 arrived`);
    while (countDropRules(b.place) > 1) await sleep(50);
    assert.equal(countDropRules(b.place), 1);
    heal([a.place, b.place]);
    assert.equal(await arriving(a, b), 50);
  });
});

test("a network that is removed leaves no namespace, no link and no process, whatever ran in it", {
  timeout: 60_000,
}, async (context) => {
  if (isLeftOut(context)) return;
  const network = describeNetwork(takeSlot(), ["a"]);
  makeNetwork(network);
  const [place] = network.regions;
  assert.ok(place);
  const probe = await startProbe(place);
  const pids = processesIn(network.record);
  assert.equal(pids.length, 1);
  // The network is found by its names alone, without any saved state.
  const found = leftOverNetworks().find(({ slot }) => slot === network.record.slot);
  assert.ok(found);
  removeNetwork(found);
  for (const pid of pids) assert.equal(existsSync(`/proc/${pid}/ns/net`), false);
  for (const namespace of network.record.namespaces)
    assert.equal(existsSync(`/run/netns/${namespace}`), false, namespace);
  assert.equal(tryTool("ip", ["link", "show", network.record.link]).kind, "failed");
  removeNetwork(network.record);
  await probe.close();
});

test("the hub delays packets by the configured time, and cuts apply there too", {
  timeout: 120_000,
}, async (context) => {
  if (isLeftOut(context)) return;
  const network = describeNetwork(takeSlot(), ["a", "b"]);
  const folder = temporaryDirectory(context);
  const probes: Probe[] = [];
  let hub: ChildProcess | null = null;
  try {
    const links = { delay: 2000, jitter: 0, lossPercent: 0, rateMbit: 0 };
    hub = await makeDistantNetwork(network, links, join(folder, "hub.json"));
    for (const place of network.regions) probes.push(await startProbe(place));
    const [a, b] = probes;
    assert.ok(a && b);
    const sentAt = performance.now();
    await a.send(b.place, 50);
    let arrived = 0;
    let firstAfterMs = 0;
    while (arrived < 50) {
      const more = await b.take(a.place);
      if (arrived === 0 && more > 0) firstAfterMs = performance.now() - sentAt;
      arrived += more;
      assert.ok(performance.now() - sentAt < 60_000, `${arrived} of 50 arrived`);
    }
    assert.ok(2000 <= firstAfterMs, `the first was heard after ${firstAfterMs} ms`);
    dropPackets([{ from: a.place, to: b.place }], everything, longMs);
    await a.send(b.place, 50);
    await sleep(2500);
    assert.equal(await b.take(a.place), 0);
  } finally {
    for (const probe of probes) await probe.close();
    hub?.kill("SIGKILL");
    removeNetwork(network.record);
  }
});

test("a hub is removed if its network could not be created", { timeout: 60_000 }, async (context) => {
  if (isLeftOut(context)) return;
  // A slot that no lab uses, and an invalid namespace name.
  const network = describeNetwork(9, ["a/b"]);
  const folder = temporaryDirectory(context);
  const links = { delay: 1, jitter: 0, lossPercent: 0, rateMbit: 0 };
  await assert.rejects(makeDistantNetwork(network, links, join(folder, "hub.json")), /netns add/);
  assert.equal(tryTool("ip", ["link", "show", network.record.link]).kind, "failed", "its device exists");
});

test("two networks at a time have slots and addresses of their own", { timeout: 60_000 }, async (context) => {
  if (isLeftOut(context)) return;
  const first = describeNetwork(takeSlot(), ["a"]);
  let second: ReturnType<typeof describeNetwork> | null = null;
  try {
    makeNetwork(first);
    second = describeNetwork(takeSlot(), ["a"]);
    makeNetwork(second);
    assert.notEqual(first.record.slot, second.record.slot);
    assert.notEqual(first.regions[0]?.address, second.regions[0]?.address);
  } finally {
    if (second) removeNetwork(second.record);
    removeNetwork(first.record);
  }
});
