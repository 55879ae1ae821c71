/**
 * Topology changes with a real etcd: an endpoint of another cluster is rejected, and members are removed with
 * their regions.
 */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { EtcdCluster, openMarkedStore } from "../../../../src/adapters/adapters.ts";
import { releaseMembers, unusableStoreReason } from "../../../../src/agent/process/store-change.ts";
import { recordKeys } from "../../../../src/core/model/record.ts";
import type { RolloutRecord } from "../../../../src/core/model/rollout.ts";
import type { Topology } from "../../../../src/core/model/topology.ts";
import { hasEtcd, leaveOut, startCluster } from "../../../adapters/etcd/cluster.ts";
import { threeRegions } from "../../../agent/three-regions.ts";
import { until } from "../../../edge/parts/edges.ts";

const plain = threeRegions();
const at = (endpoints: readonly string[]): Topology => ({ ...plain, store: { kind: "etcd", endpoints } });

test("only endpoints of one responding etcd cluster can be applied", async (context) => {
  if (!hasEtcd) return leaveOut(context);
  await using ours = await startCluster({ size: 1 });
  await using other = await startCluster({ size: 1 });
  await Promise.all([ours.ready(), other.ready()]);
  const [one = "", stranger = ""] = [...ours.endpoints, ...other.endpoints];
  const nobody = "http://127.0.77.1:9";
  const why = (from: readonly string[], to: readonly string[]) =>
    unusableStoreReason(at(from), at(to), tmpdir());
  assert.equal(await why([one], [one, nobody]), null, "its host has yet to join");
  assert.match((await why([one], [one, stranger])) ?? "", /is a member of another etcd cluster/);
  assert.match((await why([one, nobody], [nobody, "http://127.0.77.2:9"])) ?? "", /no endpoint .* answers/);
});

function regionAt(name: string, host: string) {
  const [region] = plain.regions;
  assert.ok(region);
  return { ...region, name, agent: { host, port: 7400 } };
}

/** The record that `holdfast config apply` leaves once all regions run this topology. */
async function settle(now: Topology, secretsDir: string): Promise<void> {
  const store = await openMarkedStore(now, secretsDir, 5000);
  const stored = { number: 1, digest: now.digest, packed: "", keyId: "", signature: "" };
  const record: RolloutRecord = {
    schema: 1,
    next: stored,
    before: stored,
    by: "ann",
    why: "",
    at: 0,
    regions: [],
    reached: 0,
    isWell: true,
    known: [],
    wellForMs: 0,
    silentMs: 0,
    confirmWithinMs: 0,
    confirmedBy: "",
    ended: { how: "kept", because: "", at: 0 },
  };
  try {
    const there = await store.get(recordKeys.topology, AbortSignal.timeout(5000));
    const signal = AbortSignal.timeout(5000);
    const text = JSON.stringify(record);
    const { kind } = await store.compareAndSwap(recordKeys.topology, there?.revision ?? 0, text, signal);
    assert.equal(kind, "succeeded");
  } finally {
    await store.close();
  }
}

/** A host that was set up by "holdfast init". */
function newSecrets() {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-leave-"));
  writeFileSync(join(folder, "etcd-ca.key"), "");
  return { folder, [Symbol.dispose]: () => rmSync(folder, { recursive: true, force: true }) };
}

const quiet = () => undefined;

test("removing a region from the topology removes its etcd member", async (context) => {
  if (!hasEtcd) return leaveOut(context);
  using secrets = newSecrets();
  await using etcd = await startCluster({ size: 1 });
  await etcd.ready();
  const host = "127.0.77.2";
  const [one = ""] = etcd.endpoints;
  await etcd.control(["member", "add", "south", "--learner", `--peer-urls=http://${host}:2380`]);
  const now = at([one]);
  const before = {
    ...at([one, `http://${host}:2379`]),
    regions: [...now.regions, regionAt("south", host)],
  };
  await settle(now, secrets.folder);
  const count = async () => (await etcd.control(["member", "list"])).trim().split("\n").length;
  const release = (isInForce = () => true) => releaseMembers(before, now, secrets.folder, quiet, isInForce);
  rmSync(join(secrets.folder, "etcd-ca.key"));
  await release();
  assert.equal(await count(), 2, "an etcd that Holdfast did not set up");
  writeFileSync(join(secrets.folder, "etcd-ca.key"), "");

  // The store shows that the region is back, but this agent has not received that yet.
  const later = { ...before, digest: "later" };
  await settle(later, secrets.folder);
  let looks = 0;
  await Promise.race([release(() => ++looks < 2), until(() => 1 < looks, "it has looked")]);
  assert.equal(await count(), 2, "an agent that was cut off removed the member of a host that joined since");

  // A second change arrived before the first took effect.
  const last = { ...now, digest: "last" };
  await settle(last, secrets.folder);
  const next = () => releaseMembers(now, last, secrets.folder, quiet, () => true);
  await Promise.all([next(), next()]);
  assert.equal(await count(), 1);
});

test("a dead etcd member is removed even if it is listed after a live one that cannot be removed yet", async (context) => {
  if (!hasEtcd) return leaveOut(context);
  using secrets = newSecrets();
  await using etcd = await startCluster({ size: 3 });
  await etcd.ready();
  const [stays, alive, dead] = etcd.members;
  assert.ok(stays && alive && dead);
  const peerOf = async (id: string) =>
    (await etcd.control(["member", "list"]))
      .split("\n")
      .find((line) => line.startsWith(id))
      ?.split(", ")[3] ?? "";
  const [aliveId, deadId] = [await etcd.idOf(alive), await etcd.idOf(dead)];
  // Another name for the same address, so that each region has its own host.
  const alivePeer = (await peerOf(aliveId)).replace("127.0.0.1", "localhost");
  await etcd.control(["member", "update", aliveId, `--peer-urls=${alivePeer}`]);
  const clientBefore = (peer: string) => peer.replace(/\d+$/, (port) => String(Number(port) - 1));
  const now = at([stays.url]);
  const before = {
    ...at([clientBefore(alivePeer), clientBefore(await peerOf(deadId)), stays.url]),
    regions: [...now.regions, regionAt("alive", "localhost"), regionAt("dead", "127.0.0.1")],
  };
  await settle(now, secrets.folder);
  await dead.kill();
  const isThere = async (id: string) => (await etcd.control(["member", "list"], stays)).includes(id);
  let isInForce = true;
  void releaseMembers(before, now, secrets.folder, quiet, () => isInForce);
  try {
    await until(async () => !(await isThere(deadId)), "the dead member is gone", 8000);
  } finally {
    isInForce = false;
  }
});

test("a host that failed while joining does not block the next one", async (context) => {
  if (!hasEtcd) return leaveOut(context);
  await using etcd = await startCluster({ size: 1 });
  await etcd.ready();
  const cluster = new EtcdCluster(etcd.endpoints);
  const [left, next] = ["http://127.0.77.3:2380", "http://127.0.77.4:2380"];
  try {
    await cluster.addLearner(left, performance.now() + 10_000);
    const members = await cluster.addLearner(next, performance.now() + 10_000);
    assert.deepEqual(
      members.flatMap(({ isLearner, peerUrls }) => (isLearner ? peerUrls : [])),
      [next],
    );
  } finally {
    await cluster.close();
  }
});
