/** The parts of a recovery that depend on a real etcd. */
import assert from "node:assert/strict";
import { mkdirSync, mkdtempDisposableSync, readdirSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { openStore } from "../../../src/adapters/adapters.ts";
import { findRecoveries } from "../../../src/agent/process/recovery/membership.ts";
import { saveSnapshot } from "../../../src/agent/process/recovery/snapshots.ts";
import { withPrivateEtcd } from "../../../src/cli/recovery/private-etcd.ts";
import { salvage } from "../../../src/cli/recovery/salvage.ts";
import { recordKeys } from "../../../src/core/model/record.ts";
import { hasEtcd, leaveOut, startCluster } from "../../adapters/etcd/cluster.ts";
import { threeRegions } from "../../agent/three-regions.ts";

const soon = () => AbortSignal.timeout(10_000);
const at = (endpoints: readonly string[]) => ({
  ...threeRegions(),
  store: { kind: "etcd" as const, endpoints },
});
const lease = recordKeys.lease(threeRegions().dataStores[0]?.name ?? "");
const own = { name: "south", client: "http://127.0.77.5:2379", peer: "http://127.0.77.5:2380" };
const scratch = () => mkdtempDisposableSync(join(tmpdir(), "holdfast-recovery-"));

test("recovery reads records from etcd's data, from the agent's snapshot if that data is corrupt, or from a given etcdctl snapshot", async (context) => {
  if (!hasEtcd) return leaveOut(context);
  using directory = scratch();
  const host = { topology: at([own.client]), own, configDir: directory.path, stateDir: directory.path };
  const dataDir = join(directory.path, "etcd");
  mkdirSync(dataDir, 0o700);
  await withPrivateEtcd(host, dataDir, [], async (store) => {
    await store.compareAndSwap(lease, 0, "member", soon());
  });
  await saveSnapshot(host.stateDir, host.topology, { [lease]: "agent" }, 0);
  assert.deepEqual(await salvage(host, null, undefined), { [lease]: "member" });

  const wal = join(dataDir, "member", "wal");
  for (const name of readdirSync(wal)) writeFileSync(join(wal, name), "damaged".repeat(100));
  assert.deepEqual(await salvage(host, null, undefined), { [lease]: "agent" });

  await using etcd = await startCluster({ size: 1 });
  await etcd.ready();
  const file = join(directory.path, "store.db");
  await etcd.control(["put", `holdfast/${host.topology.name}/record/${lease}`, "etcdctl"]);
  await etcd.control(["snapshot", "save", file]);
  assert.deepEqual(await salvage(host, null, file), { [lease]: "etcdctl" });
  writeFileSync(file, "no snapshot");
  await assert.rejects(salvage(host, null, file), { exitCode: 3 });
});

test("given endpoints of the old and the recovered etcd cluster, a client uses only the cluster with its own recovery ID", async (context) => {
  if (!hasEtcd) return leaveOut(context);
  using secrets = scratch();
  await using old = await startCluster({ size: 1 });
  await using recovered = await startCluster({ size: 1 });
  await Promise.all([old.ready(), recovered.ready()]);
  const recovery = { schema: 1, id: "a", number: 1, host: "south", survivors: [], by: "", why: "", at: 0 };
  const endpoints = [...old.endpoints, ...recovered.endpoints];
  await recovered.control([
    "put",
    `holdfast/${threeRegions().name}/record/recovery`,
    JSON.stringify(recovery),
  ]);
  assert.deepEqual([...(await findRecoveries(at(endpoints), secrets.path))], [[endpoints[1], recovery]]);
  for (const order of [endpoints, endpoints.toReversed()])
    for (const id of ["", "a"]) {
      const store = await openStore(at(order), secrets.path, 2000, undefined, id);
      const found = await store.get(recordKeys.recovery, soon()).finally(() => void store.close());
      assert.equal(found !== null, id === "a");
    }
  await assert.rejects(openStore(at(old.endpoints), secrets.path, 2000, undefined, "a"), {
    code: "HOLDFAST_STORE_TIMEOUT",
  });
});
