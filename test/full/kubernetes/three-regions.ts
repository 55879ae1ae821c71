/** Scenario: three releases as the guide installs them, with Gitea under load, through the disruptions of a cluster's life. */
import assert from "node:assert/strict";
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import {
  eventually,
  holdfast,
  newTopology,
  primaryOf,
  regions,
  statusAt,
  withSecondHost,
} from "../../cli/container/containers.ts";
import {
  addresses,
  createNamespace,
  cutOff,
  deployGitea,
  evict,
  example,
  helmUpgrade,
  killContainer,
  kubectl,
  podField,
  setUpGitea,
  startNode,
  untilHealthy,
} from "./cluster.ts";
import { Load, measure } from "./load.ts";

const directory = "/run/shop";
const topologyFile = join(directory, "holdfast.yaml");
const { west, east, north } = addresses;
const status = () => statusAt(north, directory);
const epoch = async () => (await status()).dataStores[0]?.epoch ?? 0;
const upgrade = (region: string) =>
  helmUpgrade(directory, region, ...(region === "north" ? [] : ["-f", example("warm-standby.values.yaml")]));

await startNode();
console.log("the node is ready");
await holdfast("kubernetes", directory, ...newTopology);
for (const region of regions) {
  await createNamespace(region);
  await upgrade(region);
}
await untilHealthy(directory, "pg-west");
console.log(await kubectl("west", "exec holdfast-west-0 -- holdfast status"));

await deployGitea(directory, "west");
const [token] = await Promise.all([setUpGitea("west"), deployGitea(directory, "east")]);
const firstPod = await podField("west", ".metadata.uid");
appendFileSync(topologyFile, readFileSync(example("warm-standby.yaml")));
await holdfast("kubernetes", directory);
await upgrade("west");
assert.deepEqual(
  (await status()).services.map(({ name }) => name),
  ["gitea"],
);
assert.equal(await podField("west", ".metadata.uid"), firstPod);

await using load = new Load(directory);
await load.start([west, east], token);
await eventually("every client is served", () => load.isServedSince(0));

const deleted = await measure(load, east, "the primary's pod is deleted", async () => {
  const [address, before] = [await podField("west", ".status.podIP"), await epoch()];
  await kubectl("west", "delete pod holdfast-west-0");
  await untilHealthy(directory, "pg-west");
  assert.notEqual(await podField("west", ".status.podIP"), address);
  assert.equal(await epoch(), before + 2);
});

await measure(load, east, "the primary's region is cut off", async () => {
  assert.equal(await kubectl("east", "get deployment gitea -o jsonpath={.spec.replicas}"), "1");
  {
    await using _cut = await cutOff("west");
    await eventually("east has taken over", async () => primaryOf(await status()) === "pg-east");
    await kubectl("east", "wait deployment/gitea --for jsonpath={.status.readyReplicas}=2 --timeout 120s");
  }
  await untilHealthy(directory, "pg-east");
  assert.equal(await podField("west", ".status.containerStatuses[*].restartCount"), "0 0 0");
});

await measure(load, east, "helm upgrade replaces the image in all regions at once", async () => {
  await holdfast("kubernetes", directory, "--image", "localhost/holdfast:1-again");
  await Promise.all(regions.map(upgrade));
  await untilHealthy(directory);
  for (const region of regions)
    assert.equal(await podField(region, ".spec.containers[0].image"), "localhost/holdfast:1-again");
});

const primaryRegion = async () => (await status()).dataStores[0]?.primary?.region ?? "";

await measure(load, east, "the primary's container is killed", async () => {
  const [region, before] = [await primaryRegion(), await epoch()];
  await killContainer(region, "holdfast");
  await eventually("a new epoch has begun", async () => before < (await epoch()));
  await untilHealthy(directory);
});

await measure(load, east, "the primary's pod is deleted by force", async () => {
  const [region, before] = [await primaryRegion(), await epoch()];
  await kubectl(region, `delete pod holdfast-${region}-0 --force --grace-period 0`);
  await eventually("a new epoch has begun", async () => before < (await epoch()));
  await untilHealthy(directory);
});

await measure(load, east, "helm upgrade brings a topology that breaks an endpoint", async () => {
  const working = readFileSync(topologyFile, "utf8");
  writeFileSync(topologyFile, working.replace("west.svc.cluster.local:3000", "west.svc.cluster.local:3001"));
  await holdfast("kubernetes", directory);
  await assert.rejects(upgrade("west"));
  assert.match(await kubectl("west", "logs job/holdfast-apply"), /rolled back/);
  const printed = await kubectl("west", "exec holdfast-west-0 -- holdfast apply --print");
  assert.equal(printed.replace(/^# holdfast base: .*\n/, ""), working.trim());
  writeFileSync(topologyFile, working);
});

await measure(load, east, "helm upgrade adds a second host to west", async () => {
  writeFileSync(topologyFile, withSecondHost(readFileSync(topologyFile, "utf8")));
  await holdfast("kubernetes", directory);
  await upgrade("west");
  await kubectl("west", "rollout status statefulset --timeout 240s");
  await untilHealthy(directory);
  if (primaryOf(await status()) !== "pg-west")
    await kubectl("west", "exec holdfast-west-0 -- holdfast switchover shop-db --to pg-west");
  await untilHealthy(directory, "pg-west");
});

await measure(load, east, "the primary's pod is evicted beside that host", async () => {
  await evict("west", "holdfast-west-0");
  await assert.rejects(evict("west", "holdfast-west-b-0"), { stderr: /disruption budget/ });
  await eventually("the neighbour is primary", async () => primaryOf(await status()) === "pg-west-b");
  await untilHealthy(directory, "pg-west");
});

// The edge of west was in the deleted pod.
assert.deepEqual(
  Object.keys(deleted.failures).filter((kind) => kind.includes(east)),
  [],
);
