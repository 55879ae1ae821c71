/** `holdfast server store recover` in containers whose etcd runs in the chart's sidecar. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { test } from "node:test";
import pg from "pg";
import { EtcdCluster, readEtcdSecrets } from "../../../src/adapters/adapters.ts";
import { exit } from "../../../src/cli/exit.ts";
import {
  Containers,
  databaseAt,
  eventually,
  isHealthy,
  primaryOf,
  regions,
  statusAt,
} from "../../cli/container/containers.ts";

const skip = spawnSync("etcd", ["--version"]).status !== 0 && "etcd is not installed";

test("the fenced primary continues alone, and the lost containers rejoin by themselves", {
  skip,
}, async (t) => {
  await using containers = new Containers();
  let hasPassed = false;
  t.after(() => hasPassed || console.log(containers.log));
  await containers.configure("127.0.9", "");
  const status = () => statusAt("127.0.9.1", containers.directory);
  const recover = (...args: string[]) => containers.exec("west", "server", "store", "recover", ...args);
  const query = async (host: string, text: string) => {
    const client = new pg.Client(databaseAt(host, containers.directory));
    await client.connect();
    return (await client.query(text).finally(() => void client.end())).rows;
  };
  const [, ...lost] = regions.map((region) => containers.startPod(region));
  await eventually("the primary is protected", () => status().then(isHealthy));
  await query("127.0.9.1", "create table marks as select 1 as n");
  await assert.rejects(recover(), { code: exit.refused });

  await Promise.all(lost.map((pod) => pod.interrupt()));
  await assert.rejects(recover("--confirm-off", "east"), { code: exit.refused });
  t.diagnostic(await recover("--dry-run"));
  assert.equal((await status()).isStoreLost, true);
  t.diagnostic(await recover("--confirm-off", "east,north"));
  await query("127.0.9.1", "insert into marks values (2)");

  for (const region of ["east", "north"]) containers.startPod(region);
  const { tls } = await readEtcdSecrets(`${containers.volume("west")}/config/secrets`);
  const cluster = new EtcdCluster(["https://127.0.9.1:2379"], tls);
  t.after(() => cluster.close());
  await eventually(
    "etcd has three voters",
    async () => (await cluster.members()).filter(({ isLearner }) => !isLearner).length === 3,
  );
  await eventually("the primary is protected again", () => status().then(isHealthy));
  assert.equal(primaryOf(await status()), "pg-west");
  assert.deepEqual(await query("127.0.9.2", "select n from marks order by n"), [{ n: 1 }, { n: 2 }]);
  hasPassed = true;
});
