/** A host's suppliers (DNS resolvers, gateways, time servers and archive hosts): read from its files, and compared between regions. */
import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { findSuppliers } from "../../../src/agent/process/host-checks/suppliers.ts";
import type { Supplier } from "../../../src/core/model/host-requirements.ts";
import type { Topology } from "../../../src/core/model/topology.ts";
import { sharedSuppliers } from "../../../src/core/review/suppliers.ts";
import { hostCheck } from "../../../src/features/host-checks/record.ts";
import { exampleText, topologyOf } from "../../core/config/text.ts";
import { folder } from "../../edge/parts/edges.ts";

const topology = topologyOf(exampleText("hosts-and-zones.yaml"));

async function found(files: Readonly<Record<string, string>>, of: Pick<Topology, "dataStores"> = topology) {
  using root = folder();
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root.path, path)), { recursive: true });
    writeFileSync(join(root.path, path), text);
  }
  const suppliers = await findSuppliers(of, "west-a", root.path);
  assert.deepEqual(hostCheck.parse({ host: "", majors: [], problems: [], suppliers }).suppliers, suppliers);
  return suppliers.map(({ kind, name, device }) => [kind, name, device].join(" ").trim());
}

test("a host without the files has no suppliers", async () => {
  assert.deepEqual(await found({}), []);
});

test("the resolvers behind a local stub are found, and ignored without a stub", async () => {
  const upstream = {
    "run/systemd/resolve/resolv.conf": "# nameserver 10.9.9.9\nnameserver 10.0.0.2 # office\n",
  };
  assert.deepEqual(await found({ ...upstream, "etc/resolv.conf": "nameserver 127.0.0.53\n" }), [
    "resolver 10.0.0.2",
  ]);
  assert.deepEqual(await found({ ...upstream, "etc/resolv.conf": "nameserver 10.0.0.3\n" }), [
    "resolver 10.0.0.3",
  ]);
});

test("default gateways are found with their hardware address", async () => {
  const zeros = "0".repeat(32);
  const gateways = await found({
    "proc/self/net/route": `Iface\tDestination\tGateway \tFlags\tRefCnt\tUse\tMetric\tMask
eth0\t00000000\t0101A8C0\t0003\t0\t0\t100\t00000000\t0\t0\t0
wg0\t00000000\t00000000\t0001\t0\t0\t50\t00000000\t0\t0\t0
eth0\t0000020A\t0201A8C0\t0003\t0\t0\t100\t0000FFFF\t0\t0\t0
`,
    "proc/self/net/arp": "192.168.1.1      0x1         0x2         52:54:00:12:35:02     *        eth0\n",
    "proc/self/net/ipv6_route": `${zeros} 00 ${zeros} 00 fe800000000000000000000000000001 00000400 00000001 00000000 00000003 eth0
${zeros} 00 ${zeros} 00 ${zeros} ffffffff 00000001 00000000 00200200 lo
`,
  });
  assert.deepEqual(gateways, ["gateway 192.168.1.1 52:54:00:12:35:02", "gateway fe80::1"]);
});

test("time servers come from chrony, or else from the last list of systemd-timesyncd", async () => {
  const timesyncd = {
    "etc/systemd/timesyncd.conf": "[Time]\nNTP=old.example\n#NTP=unused.example\nFallbackNTP=spare.example\n",
    "etc/systemd/timesyncd.conf.d/site.conf": "[Time]\nNTP=\nNTP=A.example b.example\n",
  };
  assert.deepEqual(await found(timesyncd), ["time-server a.example", "time-server b.example"]);
  const chrony = { "etc/chrony/sources.d/site.sources": "server ntp.example iburst\n" };
  assert.deepEqual(await found({ ...timesyncd, ...chrony }), ["time-server ntp.example"]);
});

test("an archive's host is the endpoint of its bucket, or the server of its innermost mount", async () => {
  const directory = (path: string, hostName = "west-a") => ({
    kind: "folder",
    region: "west",
    hostName,
    path,
  });
  const places = [
    { kind: "s3", endpoint: "https://S3.example:9000" },
    directory("/mnt/nas/archive"),
    directory("/mnt/nas/local/archive"),
    directory("/mnt/nas2"),
    directory("/mnt/nas/other", "west-b"),
  ].map((to) => ({ to }));
  const dataStores = topology.dataStores.map((one) => ({ ...one, archive: { places } as never }));
  const mounts = `/dev/vda / ext4 rw 0 0
/dev/vdb /mnt/nas/local ext4 rw 0 0
nas.example:/export /mnt/nas nfs4 rw,addr=10.0.0.7 0 0
//files.example/share /mnt/nas2 cifs rw 0 0
`;
  assert.deepEqual(await found({ "proc/self/mounts": mounts }, { dataStores }), [
    "archive s3.example",
    "archive nas.example",
    "archive localhost",
    "archive files.example",
  ]);
});

function shared(byHost: Readonly<Record<string, readonly Supplier[]>>, failureDomains = {}) {
  const checks = Object.entries(byHost).map(([host, suppliers]) => ({
    host,
    majors: [],
    problems: [],
    suppliers,
  }));
  const regions = topology.regions.map((one) => (one.name === "north" ? one : { ...one, failureDomains }));
  return sharedSuppliers({ regions }, checks).map(({ name, regions, soleFor }) => [name, regions, soleFor]);
}
const resolver = (name: string) => ({ kind: "resolver", name });

test("a supplier is shared between regions, not between the hosts of one", () => {
  const office = resolver("10.0.0.2");
  assert.deepEqual(shared({ "west-a": [office], "west-b": [office] }), []);
  assert.deepEqual(
    shared({ "west-a": [office], "west-b": [office], "east-a": [office, resolver("10.2.0.2")] }),
    [["10.0.0.2", ["west", "east"], ["west"]]],
  );
});

test("a shared resolver is reported unless a declared resolver failure domain covers all regions that use it", () => {
  const two = { "west-a": [resolver("10.0.0.2")], "east-a": [resolver("10.0.0.2")] };
  assert.deepEqual(shared(two, { resolver: "office" }), []);
  assert.equal(shared(two, { power: "grid" }).length, 1);
  assert.equal(shared({ ...two, north: two["west-a"] }, { resolver: "office" }).length, 1);
});

test("loopback, link-local and pool addresses, and gateways with different hardware addresses, do not count as shared", () => {
  const gateway = (device?: string) => ({ kind: "gateway", name: "192.168.1.1", ...(device && { device }) });
  const same = [
    resolver("127.0.0.1"),
    { kind: "time-server", name: "169.254.169.123" },
    { kind: "time-server", name: "2.debian.pool.ntp.org" },
    { kind: "gateway", name: "fe80::1" },
    { kind: "gateway", name: "fd00::1" },
    { kind: "archive", name: "localhost", of: "db" },
    { kind: "of-a-later-version", name: "x" },
    gateway(),
  ];
  assert.deepEqual(shared({ "west-a": [...same, gateway("aa")], "east-a": [...same, gateway("bb")] }), []);
  assert.equal(shared({ "west-a": [gateway("aa")], "east-a": [gateway("aa")] }).length, 1);
});
