/** The check of resolvers, on a manual clock and against a modelled cache. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../../src/adapters/system/clock.ts";
import { startResolverChecks } from "../../../src/agent/checks/resolvers.ts";
import { nameOfService, publishedTtlMs } from "../../../src/core/dns/published.ts";
import type { ResolverMeasurement } from "../../../src/core/model/host-requirements.ts";
import { compileTable } from "../../../src/core/traffic/compile.ts";
import type { ResolvedName } from "../../../src/ports/resolver.ts";
import { compile, exampleText, sha256, topologyOf } from "../../core/config/text.ts";
import { manualRuntime } from "../../runtime/runtimes.ts";

const [west, central, north] = ["192.0.2.1", "192.0.2.2", "192.0.2.3"];
const service = exampleText("three-regions.yaml").replace(
  "  journeys:\n",
  '  resolvers: [{ address: "192.0.2.53:53", region: eu-west }]\n$&',
);
const zone = `---
apiVersion: holdfast/v1
kind: DnsZone
metadata: { name: shop }
spec:
  domain: shop.example
  updates: [{ address: "192.0.2.54:53", keyFile: key, edges: [edge-west] }]
  regions: { eu-west: [${west}], eu-central: [${central}], eu-north: [${north}] }
  names: { "*": { service: orders }, www: { service: orders } }
`;
const topology = topologyOf(service + zone);

function tableWith(regions: Record<string, "drained" | "standby">) {
  const facts = { stores: {}, regions, health: {}, modes: {} };
  return compileTable({ topology, facts, previous: null, issuedAt: 0, issuedBy: "eu-west", digest: sha256 });
}

function watch(host = "eu-west", stored: readonly ResolverMeasurement[] = []) {
  let [now, changes] = [0, 0];
  let regions: Record<string, "drained" | "standby"> = {};
  let response: ResolvedName;
  const runtime = manualRuntime({ clock: { ...systemClock, now: () => now } });
  const checks = startResolverChecks(runtime, {
    topology,
    host,
    resolveName: async () => response,
    table: () => tableWith(regions),
    stored: () => stored,
    onChange: () => changes++,
  });
  return {
    checks,
    changes: () => changes,
    set(states: typeof regions) {
      regions = states;
    },
    /** Returns the number of problems, the longest TTL and the time for which a region was kept, in seconds. */
    async at(seconds: number, addresses: readonly string[] | null, ttlSeconds = 5) {
      now = seconds * 1000;
      response = addresses
        ? { kind: "addresses", addresses, ttlMs: ttlSeconds * 1000 }
        : { kind: "failed", because: "no response" };
      await runtime.look();
      const { problems, resolvers: [found] = [] } = checks.findings();
      return [problems.length, (found?.ttlMs ?? 0) / 1000, (found?.keptMs ?? 0) / 1000];
    },
  };
}
const all = [west, central, north];

test("a resolver that honours the TTL raises no problem", async () => {
  const { at, set, changes } = watch();
  await at(0, all);
  await at(1, all);
  const before = changes();
  set({ "eu-north": "drained" });
  assert.deepEqual(await at(5, all), [0, 5, 0]);
  assert.deepEqual(await at(10, all, 0), [0, 5, 5]);
  assert.deepEqual(await at(15, [west, central]), [0, 5, 5]);
  assert.equal(changes(), before);
});

test("a withdrawn region that outlasts the TTL is a problem until the resolver drops it", async () => {
  const { at, set, checks } = watch();
  assert.deepEqual(await at(0, all, 60), [0, 60, 0]);
  set({ "eu-north": "drained" });
  assert.deepEqual(await at(5, all, 55), [0, 60, 0]);
  assert.deepEqual(await at(15, all, 45), [1, 60, 10]);
  const [problem] = checks.findings().problems;
  assert.equal(
    `${problem?.code}/${problem?.subject}`,
    "resolver-stale/orders/www.shop.example/192.0.2.53:53",
  );
  assert.match(problem?.text ?? "", /eu-north/);
  assert.deepEqual(await at(55, all, 5), [1, 60, 50]);
  assert.deepEqual(await at(60, [west, central], 60), [0, 60, 50]);
  // Its minimum TTL is lowered.
  assert.deepEqual(await at(700, [west, central]), [0, 5, 0]);
});

test("a resolver that reports a short TTL is measured by what it returns, even if its caches alternate", async () => {
  const { at, set } = watch();
  await at(0, all);
  set({ "eu-north": "drained" });
  await at(5, all);
  await at(10, [west, central]);
  assert.deepEqual(await at(45, all), [1, 5, 40]);
});

test("a resolver may return the address of a recovered region, a healthy standby region, or any region when all are drained", async () => {
  for (const states of [
    {},
    { "eu-north": "standby" },
    { "eu-west": "drained", "eu-central": "drained", "eu-north": "drained" },
  ] as const) {
    const { at, set } = watch();
    set({ "eu-north": "drained" });
    await at(0, all);
    set(states);
    assert.equal((await at(30, all))[0], 0, JSON.stringify(states));
  }
});

test("a resolver that returns a never-published address is reported, but that does not count as a measured caching time", async () => {
  const { at } = watch();
  await at(0, ["198.51.100.9"]);
  assert.deepEqual(await at(30, ["198.51.100.9"]), [1, 5, 0]);
});

test("an address that DNS64 derives from a region's IPv4 address stands for that region", async () => {
  const { at, set, checks } = watch();
  const synthesized = ["64:ff9b::c000:201", "2001:db8:64::c000:203"];
  await at(0, [...all, ...synthesized]);
  assert.deepEqual(await at(30, [...all, ...synthesized]), [0, 5, 0]);
  set({ "eu-north": "drained" });
  await at(35, [west, ...synthesized]);
  assert.deepEqual(await at(45, [west, ...synthesized]), [1, 5, 10]);
  assert.match(checks.findings().problems[0]?.text ?? "", /eu-north/);
});

test("a resolver need not know every zone of the service, but must keep resolving those that it knew", async () => {
  const internal = zone.replace("name: shop", "name: internal").replace("shop.example", "shop.internal");
  let known = ["www.shop.example"];
  const runtime = manualRuntime();
  const checks = startResolverChecks(runtime, {
    topology: topologyOf(service + zone + internal),
    host: "eu-west",
    resolveName: async (_, name) =>
      known.includes(name)
        ? { kind: "addresses", addresses: all, ttlMs: 5000 }
        : { kind: "failed", because: "no address" },
    table: () => tableWith({}),
    stored: () => [],
    onChange() {},
  });
  const failing = async (names: string[]) => {
    known = names;
    await runtime.look();
    await runtime.look();
    return checks.view().flatMap(({ name, failed }) => (0 < failed ? name.split(" ", 1) : []));
  };
  assert.deepEqual(await failing(["www.shop.example"]), []);
  assert.deepEqual(await failing(["www.shop.example", "www.shop.internal"]), []);
  assert.deepEqual(await failing(["www.shop.example"]), ["www.shop.internal"]);
});

test("a resolver without a response fails as a dependency", async () => {
  const { at, checks } = watch();
  await at(0, null);
  await at(5, null);
  assert.deepEqual(
    checks.view().map(({ service, failed }) => [service, failed]),
    [["orders", 2]],
  );
});

test("a measured caching time survives an agent restart, and only the configured region queries the resolver", async () => {
  const stored = { service: "orders", name: "www.shop.example", resolver: "192.0.2.53:53" };
  const restarted = watch("eu-west", [{ ...stored, publishedMs: 5000, ttlMs: 60_000, keptMs: 90_000 }]);
  assert.deepEqual(await restarted.at(0, all, 20), [0, 60, 90]);
  const other = watch("eu-north");
  await other.at(0, all);
  assert.deepEqual([other.checks.view(), other.checks.findings()], [[], { problems: [] }]);
});

test("a wildcard is queried by one of its names, and a provider's minimum TTL counts as published", () => {
  const [shop = assert.fail(), orders = assert.fail()] = [
    topology.dnsZones?.[0],
    topology.services[0],
  ] as const;
  assert.equal(
    nameOfService({ ...shop, names: { "*": { service: "orders" } } }, "orders"),
    "holdfast-check.shop.example",
  );
  const providers = [{ kind: "cloudflare", zoneId: "z", credentialsFile: "/f", edges: [] }] as const;
  assert.equal(publishedTtlMs({ ...shop, providers }, orders), 60_000);
});

test("resolvers without a DNS name for the service are refused", () => {
  const compiled = compile(service);
  assert.deepEqual(compiled.kind === "invalid" && compiled.problems.map(({ path }) => path), [
    "Service/orders spec.resolvers",
  ]);
});
