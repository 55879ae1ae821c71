/** Host addresses given to `holdfast init`, including those that other hosts could not reach. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { describeUnreachable, unreachableNames } from "../../src/agent/process/addresses.ts";
import {
  hostIn,
  incompatibleRegionsReason,
  parseEndpoints,
  parseRegion,
} from "../../src/cli/setup/questions.ts";

test("a host is parsed as in a URL, and anything other than a bare host is rejected", () => {
  for (const [given, host] of [
    ["10.1.0.5", "10.1.0.5"],
    ["DB1.Example.", "db1.example"],
    ["[2001:DB8:0::5]", "2001:db8::5"],
    ["10.1.0.5:7400", null],
    ["http://db1.example", null],
    ["10.1.0.5,eu-central=10.1.0.6", null],
    ["db1..example", null],
    ["10.2.5", null],
    ["010.1.0.5", null],
    ["10.1.0.256", null],
  ] as const)
    assert.equal(hostIn(given), host, given);
  assert.throws(() => parseRegion("eu-west=10.1.0.5:7400", false), /without scheme and port/);
});

test("a local-only address is rejected among remote hosts, and accepted for a single-machine trial", () => {
  const among = (...hosts: readonly string[]) =>
    incompatibleRegionsReason(hosts.map((host, at) => parseRegion(`r${at}=${host}`, false)));
  assert.match(
    among("10.1.0.5", "localhost", "10.1.0.7") ?? "",
    /^localhost refers to the local host in every region: give r1 /,
  );
  assert.match(among("0.0.0.0", "0.0.0.0", "0.0.0.0") ?? "", /^0\.0\.0\.0 refers to the local host/);
  assert.equal(among("127.0.0.1", "127.0.0.2", "127.0.0.3"), null);
  assert.equal(among("10.1.0.5", "b.example", "2001:db8::7"), null);
});

test("two regions with the same host or name are rejected with an explanation", () => {
  const among = (...given: readonly string[]) =>
    incompatibleRegionsReason(given.map((one) => parseRegion(one, false)));
  assert.equal(
    among("eu-west=10.1.0.5", "eu-central=10.2.0.5", "eu-north=10.1.0.5"),
    "eu-west and eu-north have the same address, 10.1.0.5: give each the address of its own host",
  );
  assert.equal(
    among("eu-west=10.1.0.5", "eu-west=10.2.0.5", "eu-north=10.3.0.5"),
    "two regions are called eu-west: give each its own name",
  );
});

test("a host name that resolves to loopback is reported", async () => {
  const hosts: Readonly<Record<string, readonly string[]>> = {
    "db1.example": ["127.0.1.1"],
    "db2.example": ["10.1.0.6"],
  };
  const found = await unreachableNames(
    ["db1.example", "db2.example", "127.0.0.1", "localhost", "gone"],
    async (host) => {
      return hosts[host] ?? [];
    },
  );
  assert.deepEqual(found, [{ host: "db1.example", address: "127.0.1.1" }]);
  assert.match(
    found.map(describeUnreachable).join(),
    /^db1.example resolves to 127.0.1.1 on this host, .*correct \/etc\/hosts$/,
  );
});

test("etcd endpoints are parsed as etcdctl lists them, and need a scheme", () => {
  assert.deepEqual(parseEndpoints("http://a:2379/, https://b:2379"), ["http://a:2379", "https://b:2379"]);
  assert.throws(() => parseEndpoints("etcd1:2379"), /such as http:/);
});
