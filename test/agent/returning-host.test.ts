/** A host that comes back without a volume, with a damaged file, or with other addresses. */
import assert from "node:assert/strict";
import dns from "node:dns";
import { once } from "node:events";
import {
  mkdirSync,
  mkdtempDisposableSync,
  readdirSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { type AddressInfo, connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { missingVolumeProblem, recordVolumes } from "../../src/agent/volumes.ts";
import { firewallRules } from "../../src/cli/topology/firewall.ts";
import { isRenewalDue } from "../../src/core/model/primitives/clocks.ts";
import { readRebuildable } from "../../src/host/files/rebuildable.ts";
import { listenOnAll } from "../../src/host/network/listen.ts";
import { plainShape, topologyOf } from "../../src/sim/shapes.ts";

const scratch = () => mkdtempDisposableSync(join(realpathSync(tmpdir()), "returning-"));

test("a volume is missing until it is mounted, or its files are on the disk below it", () => {
  using directory = scratch();
  const [config, state] = [directory.path, join(directory.path, "state")];
  mkdirSync(state);
  writeFileSync(join(config, "region"), "REGION=west\n");
  for (const mounted of [["/", state], ["/"]])
    recordVolumes(config, state, topologyOf(plainShape), "west", mounted);
  assert.equal(missingVolumeProblem(config, ["/", state]), null);
  assert.ok(missingVolumeProblem(config, ["/"])?.includes(state));
  writeFileSync(join(state, "journal.jsonl"), "");
  assert.equal(missingVolumeProblem(config, ["/"]), null);
});

for (const [name, link, content] of [
  ["a data directory that is a mount point", null, "PG_VERSION"],
  ["the target of a data directory that is a link", "data", "PG_VERSION"],
  ["the target of the link pg_wal", "data/pg_wal", "archive_status"],
] as const)
  test(`${name} is a volume of its member`, () => {
    using directory = scratch();
    const [config, dataDir] = [directory.path, join(directory.path, "data")];
    const volume = link === null ? dataDir : join(config, "disk");
    mkdirSync(volume);
    writeFileSync(join(volume, content), "");
    if (link !== null) {
      mkdirSync(dirname(join(config, link)), { recursive: true });
      symlinkSync(volume, join(config, link));
    }
    writeFileSync(join(config, "region"), "REGION=west\n");
    const plain = topologyOf(plainShape);
    const dataStores = plain.dataStores.map((store) => ({
      ...store,
      members: store.members.map((member) => ({ ...member, dataDir })),
    }));
    const host = plain.regions[0]?.name ?? "";
    recordVolumes(config, join(config, "state"), { ...plain, dataStores }, host, ["/", volume]);
    rmSync(join(volume, content));
    assert.equal(missingVolumeProblem(config, ["/", volume]), null);
    assert.ok(missingVolumeProblem(config, ["/"])?.includes(volume));
  });

test("unreadable state is set aside and named", () => {
  using directory = scratch();
  const [path, reports] = [join(directory.path, "state.json"), [] as string[]];
  writeFileSync(path, "\0\0\0");
  assert.equal(
    readRebuildable(path, (report) => reports.push(report)),
    null,
  );
  assert.match(readdirSync(directory.path).join(), /^state\.json\.damaged-\w+$/);
  assert.ok(reports[0]?.includes(path));
});

test("a server listens on each local address of its name, until it is closed", async (t) => {
  const local = ["127.0.0.2", "127.0.0.3"];
  const found = (host: string) => (host === "db.test" ? ["192.0.2.1", ...local] : [host]);
  t.mock.method(dns, "lookup", (host: string, _: unknown, respond: (...args: unknown[]) => void) =>
    setImmediate(
      respond,
      null,
      found(host).map((address) => ({ address, family: 4 })),
    ),
  );
  const server = createServer((socket) => socket.end(socket.localAddress ?? ""));
  await listenOnAll(server, { host: "db.test", port: 0 });
  const { port } = server.address() as AddressInfo;
  for (const host of local) assert.equal(await text(connect(port, host)), host);
  await new Promise((resolve) => server.close(resolve));
  for (const host of local)
    await assert.rejects(once(connect(port, host), "connect"), { code: "ECONNREFUSED" });
});

test("the firewall has rules for both address families, and closes no public port", () => {
  const rules = firewallRules(
    [
      { host: "", port: 7434, process: "PostgreSQL", audience: "hosts" },
      { host: "", port: 7432, process: "the edge", audience: "clients" },
      { host: "", port: 7480, process: "the edge", audience: "public" },
    ],
    { hosts: ["10.1.0.5", "2001:db8::5"], operators: [], clients: [] },
  );
  assert.deepEqual(rules.match(/\S.*dport.*/g), [
    "ip saddr $hosts tcp dport { 7434 } accept",
    "ip6 saddr $hosts6 tcp dport { 7434 } accept",
    "tcp dport { 7434 } drop",
  ]);
});

test("a certificate that is not valid yet is renewed", () => {
  assert.deepEqual(
    [99, 100, 159, 160].map((now) => isRenewalDue(100, 190, now)),
    [true, false, false, true],
  );
});
