/**
 * `npm run bench -- endurance`: the memory, descriptors and fitted lease of a deployment that runs for hours, and then loses a region.
 *
 *     sudo npm run bench -- endurance --node /usr/bin/node [--minutes N] [--package DIRECTORY] [--json FILE] [--logs DIRECTORY]
 *
 * Two members and a witness run the built package on that Node, with the defaults of an installation, 70 ms apart, and without
 * seeded history. `--package` names a checkout that is already built. A user in the standby's region sends an order and a GET twice
 * a second, and 20 times a second while the primary's region is cut off. The write gap is the longest time between two acknowledged
 * orders. Exits 1 if a resource grows without a bound, a process crashes, the primary changes without a fault, or writes do not resume.
 */
import { execFileSync } from "node:child_process";
import { join, resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { describeSize } from "../../src/core/model/primitives/describe.ts";
import { textIn } from "../../src/host/files/best-effort.ts";
import { useBuild } from "../../src/host/program-file.ts";
import { dataStoreName } from "../../src/lab/layout.ts";
import { linksWithRoundTrip } from "../../src/lab/net/hub.ts";
import { cut } from "../../src/lab/scenarios/cut.ts";
import type { Lab, startLab } from "../../src/lab/scenarios/lab.ts";
import { saveLogs } from "../../src/lab/scenarios/save-logs.ts";
import { describeResources, Resources, residentBytes } from "../../src/lab/soak/resources.ts";
import { benchFlags, numberFlag } from "../shared/flags.ts";
import { primaryRegionOf } from "../shared/lab.ts";
import { writeResults } from "../shared/results.ts";

const values = benchFlags(import.meta.url, {
  node: { type: "string", default: process.execPath },
  minutes: { type: "string", default: "120" },
  package: { type: "string" },
  json: { type: "string" },
  logs: { type: "string" },
});
const runMs = 60_000 * numberFlag("minutes", values.minutes);
const sampleEveryMs = Math.max(60_000, runMs / 40);
/** An agent would measure a forced garbage collection as a delay, and lengthen its lease. */
const collected = ["edge"];
const lossMs = 30_000;
const stop = new AbortController();
const { signal } = stop;
for (const name of ["SIGINT", "SIGTERM"] as const) process.on(name, () => stop.abort());

/** Sends requests without waiting for responses, and never retries. */
async function load(url: string, everyMs: number, forMs: number) {
  const seen = { requests: 0, failed: 0, acknowledgedAt: [] as number[] };
  const send = async (init: RequestInit, expected: number) => {
    const status = await fetch(`${url}/orders?limit=10`, { ...init, signal: AbortSignal.timeout(20_000) })
      .then((response) => response.arrayBuffer().then(() => response.status))
      .catch(() => 0);
    seen.requests++;
    if (status !== expected) seen.failed++;
    else if (status === 201) seen.acknowledgedAt.push(performance.now());
  };
  const sent = [];
  for (
    const until = performance.now() + forMs;
    performance.now() < until;
    await sleep(everyMs, null, { signal })
  ) {
    const body = JSON.stringify({ item: crypto.randomUUID(), quantity: 1 });
    sent.push(
      send({ method: "POST", headers: { "content-type": "application/json" }, body }, 201),
      send({}, 200),
    );
  }
  await Promise.all(sent);
  return seen;
}

function leaseOf(lab: Lab) {
  const { leases, agents } = lab.observer.seen;
  const { epoch = 0, leaseMs = 0 } = leases.get(dataStoreName) ?? {};
  return { epoch, leaseMs, because: agents.get(primaryRegionOf(lab).name)?.fit ?? "" };
}

function standbyUrlOf(lab: Lab): string {
  const standby = lab.world.layout.regions.find((one) => one.member && one !== primaryRegionOf(lab));
  return `http://${standby?.host}:${standby?.ports.edge}`;
}

async function endure(lab: Lab) {
  const [resources, startedAt, url] = [new Resources(), performance.now(), standbyUrlOf(lab)];
  const samples = [];
  await resources.sample(lab, collected);
  while (performance.now() < startedAt + runMs) {
    const { requests, failed } = await load(url, 500, sampleEveryMs);
    await resources.sample(lab, collected);
    const minute = Math.round((performance.now() - startedAt) / 60_000);
    const etcds = lab.world.processes().filter(({ spec }) => spec.role === "etcd");
    const etcdBytes = Math.max(...etcds.map(({ pid }) => residentBytes(pid ?? 0)));
    const [lease, load1] = [leaseOf(lab), Number.parseFloat(textIn("/proc/loadavg"))];
    samples.push({ minute, requests, failed, etcdBytes, load1, ...lease });
    console.log(
      `minute ${minute}: epoch ${lease.epoch}, lease ${Math.round(lease.leaseMs)} ms, ${failed} of ${requests} requests failed, largest etcd ${describeSize(etcdBytes)}, load ${load1}`,
    );
  }
  return { samples, resources: resources.judge() };
}

/** Resolves with the write gap, or null if writes have not resumed. */
async function loseRegion(lab: Lab) {
  const [region, before] = [primaryRegionOf(lab).name, leaseOf(lab).epoch];
  const loading = load(standbyUrlOf(lab), 50, lossMs);
  await sleep(3000);
  cut(lab.network, { kind: "blackhole", region }, 2 * lossMs);
  const cutAt = performance.now();
  const { requests, failed, acknowledgedAt } = await loading;
  const hasResumed = before < leaseOf(lab).epoch && acknowledgedAt.some((at) => cutAt + 1000 < at);
  const gaps = acknowledgedAt.map((at, index) => at - (acknowledgedAt[index - 1] ?? at));
  return { region, requests, failed, writeGapMs: hasResumed ? Math.round(Math.max(...gaps)) : null };
}

const node = execFileSync(values.node, ["--version"], { encoding: "utf8" }).trim();
if (values.package) useBuild(join(resolve(values.package), "dist"));
// Imported only now, because the lab locates its programs when it loads. It starts them with the Node that `execPath` names.
const built: { startLab: typeof startLab } = await import("../../src/lab/scenarios/lab.ts");
process.execPath = values.node;
const lab = await built.startLab({
  topology: { profile: "fitted", witness: true, replication: "synchronous", rpo: 0 },
  links: linksWithRoundTrip(70),
  installed: { withDefaults: true },
  seedMegabytesPerSecond: 10,
  disks: null,
  withClocks: false,
  withNames: false,
  rtoMs: 60_000,
  reportProgress: (text) => console.error(text),
  signal,
});
try {
  const firstEpoch = leaseOf(lab).epoch;
  const { samples, resources } = await endure(lab);
  const lease = leaseOf(lab);
  const crashes = lab.world
    .processes()
    .flatMap(({ spec, crashes }) => crashes.map((how) => `${spec.name}: ${how}`));
  console.log(`\nNode ${node}\n${describeResources(resources)}`);
  console.log(
    `\ncrashes: ${crashes.join(", ") || "none"}; epochs without a fault: ${lease.epoch - firstEpoch}`,
  );
  console.log(`fitted lease: ${Math.round(lease.leaseMs)} ms (${lease.because})`);
  const loss = await loseRegion(lab);
  const gap = loss.writeGapMs === null ? "writes did not resume" : `write gap ${loss.writeGapMs} ms`;
  console.log(`${loss.region} lost: ${gap}, ${loss.failed} of ${loss.requests} requests failed`);
  writeResults(values.json, { node, samples, resources, crashes, lease, loss });
  const isFlat = resources.every(({ growth }) => growth !== "unbounded");
  if (!isFlat || crashes.length > 0 || firstEpoch < lease.epoch || loss.writeGapMs === null)
    process.exitCode = 1;
} finally {
  if (values.logs) saveLogs(lab.world.layout, values.logs);
  await lab.close();
}
