/** Hosts of a running region are added, maintained and replaced, while a client in another region writes. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { EtcdCluster, readEtcdSecrets } from "../../../src/adapters/adapters.ts";
import { missingForNetworks } from "../../../src/lab/scenarios/requirements.ts";
import { Installation } from "../../cli/installation/installation.ts";
import { underWrites } from "../../cli/installation/ledger.ts";
import { until } from "../../edge/parts/edges.ts";

const skip = missingForNetworks().join("; ") || false;

test("a host is added, maintained and replaced under a new address, without a failed write", {
  skip,
}, async (t) => {
  using site = new Installation(["west", "east", "north", "west-b", "west-c"]);
  const { machines } = site;
  await machines.connect(site.home);
  await site.init();
  for (const host of ["east", "north"]) await site.join("west", host);
  await site.untilHealthy("east");
  const { tls } = await readEtcdSecrets(site.files("east").secrets);
  const etcd = new EtcdCluster([`https://${machines.address("east")}:2379`], tls);
  t.after(() => etcd.close());
  const untilEtcdOn = (host: string) =>
    until(async () => {
      const names = (await etcd.members()).map(({ name, isLearner }) => (isLearner ? "learner" : name));
      return names.toSorted().join() === `east,north,${host}`;
    }, `etcd's third member is ${host}`);
  const begin = ["--begin", "--reason", "kernel"];

  const result = await underWrites([site.databaseUrl("east")], async () => {
    await site.apply("east", (topology) => topology.addHost("west", "west-b"));
    await site.join("west", "west-b");
    await site.untilHealthy("west-b");
    await untilEtcdOn("west");

    await site.run("east", "maintenance", "west:west", ...begin);
    await site.until("east", "west is not drained", (_, { regions }) => regions[0]?.state === "active");
    // Two regions would still vote, but etcd would have one member.
    assert.equal((await site.try("east", "maintenance", "north", ...begin)).code, 7);
    await site.run("east", "maintenance", "north", "--end");
    await machines.powerOff(["west"]);
    machines.heal();
    site.boot("west");
    await site.untilHealthy("west");
    await site.run("east", "maintenance", "west:west", "--end");

    await site.untilHealthy("west");
    await site.apply("east", (topology) => topology.etcdOn("west-b", "east", "north"));
    await site.run("west-b", "join");
    await untilEtcdOn("west-b");

    await machines.powerOff(["west-b"]);
    await site.until(
      "east",
      "west-b is silent",
      (_, { regions }) => 12_000 < (regions[0]?.hosts?.[1]?.beatMsAgo ?? 0),
    );
    await site.apply("east", (topology) =>
      topology.removeHost("west", "west-b").addHost("west", "west-c").etcdOn("west-c", "east", "north"),
    );
    await site.join("west", "west-c");
    // The replaced host returns by mistake.
    machines.heal();
    site.boot("west-b");
    await site.untilHealthy("west-c");
    await site.run("east", "restart");
    await untilEtcdOn("west-c");
  });
  t.diagnostic(JSON.stringify(result));
  assert.deepEqual([result.lost, result.bySecondWriter, result.errors], [0, 0, []]);
  assert.deepEqual(result.primaries, ["pg-west", "pg-west-b", "pg-west", "pg-west-c"]);
  site.hasPassed = true;
});
