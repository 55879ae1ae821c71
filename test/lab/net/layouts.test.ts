/** The lab builds the layouts that `holdfast init` installs. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { type Layout, layouts, starterText } from "../../../src/core/config/starter.ts";
import { hostOf, hostsOf } from "../../../src/core/model/hosts.ts";
import type { Topology } from "../../../src/core/model/topology.ts";
import { votersByRegionOf } from "../../../src/core/model/voters.ts";
import { hostsWith } from "../../../src/lab/hosts.ts";
import { compileLayout, hostNames, layOut, regionNames } from "../../../src/lab/layout.ts";
import { shapeOf, topologyOfLayout } from "../../../src/lab/scenarios/lab.ts";

/** With the commands of docs/guide/choose-a-layout.md. */
function installed(layout: Layout): Topology {
  const [home, remote, third] = regionNames;
  const moreHosts = layout === "synchronous" ? [] : ["10.1.2.5", "10.1.3.5"];
  const text = starterText({
    name: "orders",
    mode: "auto",
    layout,
    regions: [
      { name: home, host: "10.1.1.5", moreHosts, votesOnly: false },
      { name: remote, host: "10.2.1.5", votesOnly: false },
      ...(layout === "two-regions" ? [] : [{ name: third, host: "10.3.1.5", votesOnly: true }]),
    ],
    servicePort: 8080,
    ...(layout === "two-regions" && { readOnlyMaxAge: "1h" }),
    etcd: [],
    stateDir: "/var/lib/holdfast",
  });
  return compileLayout(text, "holdfast.yaml");
}

/** Leaves out addresses, ports and paths. */
function essentialsOf(topology: Topology) {
  const { mode, profile, store, regions, dataStores, services, edges } = topology;
  const hosts = hostsOf(topology);
  const hostAt = (url: string) => hosts.find(({ agent }) => agent.host === new URL(url).hostname)?.name;
  return {
    mode,
    profile,
    regions: regions.map(({ name, role, votes }) => ({ name, role, votes })),
    hosts: hosts.map(({ name, region, zone }) => ({
      name,
      region,
      zone: hosts.findIndex((other) => other.region === region && other.zone === zone),
    })),
    voters: votersByRegionOf(topology),
    etcd: store.kind === "etcd" ? store.endpoints.map(hostAt) : [],
    edges: edges.map((edge) => ({ host: hostOf(edge), tcpTls: edge.tcpTls })),
    endpoints: services.flatMap(({ endpoints }) => endpoints.map(({ region, url }) => [region, hostAt(url)])),
    dataStores: dataStores.map(({ members, walCopy, ...rest }) => ({
      ...rest,
      settings: null,
      databases: null,
      members: members.map((member) => ({ host: hostOf(member), promotable: member.promotable })),
      walCopy: walCopy && hostOf(walCopy),
    })),
  };
}

for (const layout of layouts)
  test(`the lab's layout ${layout} has the hosts, votes, etcd members and replication that init writes`, async () => {
    const shape = shapeOf({ ...topologyOfLayout(layout), profile: "fitted" }, { withDefaults: true });
    const networks = Object.fromEntries(
      hostNames(shape).map((name, index) => [name, { address: `10.77.${index + 1}.2`, prefix: [] }]),
    );
    const lab = await layOut({ ...shape, root: "/var/lib/lab", rtoMs: 15_000, networks });
    const expected = essentialsOf(installed(layout));
    assert.deepEqual(essentialsOf(compileLayout(lab.topologyText, lab.topologyFile)), expected);
    assert.deepEqual(
      hostsWith("etcd", lab.regions).map(({ name }) => name),
      expected.etcd,
    );
  });
