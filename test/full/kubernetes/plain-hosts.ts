/** Scenario: the databases stay on plain hosts, and a cluster runs only Gitea and an edge. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import {
  Containers,
  eventually,
  holdfast,
  isHealthy,
  primaryOf,
  regions,
  statusAt,
} from "../../cli/container/containers.ts";
import { createNamespace, deployGitea, helmUpgrade, kubectl, run, setUpGitea, startNode } from "./cluster.ts";
import { Load, measure } from "./load.ts";

const [east, apps] = ["10.201.0.2", "10.200.0.9"];
const cluster = `---
apiVersion: holdfast/v1
kind: Region
metadata: { name: apps }
spec: { jurisdiction: home }
---
apiVersion: holdfast/v1
kind: Edge
metadata: { name: edge-apps }
spec: { region: apps, tcp: { shop-db: "${apps}:7432" }, http: "${apps}:7480", admin: "${apps}:7401", stateDir: /var/lib/holdfast/edge }
---
apiVersion: holdfast/v1
kind: Service
metadata: { name: gitea }
spec:
  objectives: { availability: 99.9%, rto: 15s, rpo: 0s }
  dataStores: [shop-db]
  endpoints:
    - { region: apps, url: "http://gitea.apps.svc.cluster.local:3000", healthPath: /api/v1/version, discover: addresses, private: true }
`;

await startNode();
// The hosts share one network namespace, so the source address of a connection is not the sender's advertised address.
process.env.HOLDFAST_PEER_NETWORKS = "10.201.0.0/24";
for (const number of [1, 2, 3]) await run(`ip address add 10.201.0.${number}/32 dev node0`);
await using hosts = new Containers();
process.on("exit", () => writeFileSync("/var/log/hosts.log", hosts.log));
const { directory } = hosts;
await hosts.configure("10.201.0", cluster);
const [west] = regions.map((region) => hosts.start(region));
await holdfast("kubernetes", directory, "--only", "apps", "--image", "localhost/holdfast:1");
await createNamespace("apps");
await helmUpgrade(directory, "apps");
await eventually("the database is protected", async () => isHealthy(await statusAt(east, directory)));
await deployGitea(directory, "apps");

await using load = new Load(directory);
await load.start([east, apps], await setUpGitea("apps"));
await eventually("every client is served", () => load.isServedSince(0));
const { failures } = await measure(
  load,
  east,
  "Gitea's pods are replaced, and the primary's host stops",
  async () => {
    const old = await kubectl("apps", "get pods -l app=gitea -o name");
    await kubectl("apps", "rollout restart deployment/gitea");
    await kubectl("apps", `wait ${old} --for delete --timeout 180s`);
    assert.equal(await west?.stop(), 0);
    assert.equal(primaryOf(await statusAt(east, directory)), "pg-east");
  },
);
assert.deepEqual(failures, {});
