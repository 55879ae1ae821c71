/** The topology of `holdfast dev` is valid, and has the names of a `holdfast.yaml` beside the service. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { compileTopology } from "../../../src/core/config/spec.ts";
import type { Topology } from "../../../src/core/model/topology.ts";
import { digest } from "../../../src/host/digest.ts";
import { environmentOf } from "../../../src/lab/dev/command.ts";
import { additionalDatabases, type DevLayout, frontRegion, planLayout } from "../../../src/lab/dev/layout.ts";
import { exampleText } from "../../core/config/text.ts";

function compile(text: string): Topology {
  const compiled = compileTopology({ text, file: "holdfast.yaml", baseDir: "/srv" }, digest);
  assert.equal(compiled.kind, "valid", JSON.stringify(compiled));
  assert.ok(compiled.kind === "valid");
  return compiled.topology;
}

const find = (folder: string, own: Topology | null): Promise<DevLayout> =>
  planLayout({
    root: "/srv/lab",
    folder,
    own,
    front: 8080,
    healthPath: null,
    client: { role: "Shop User", database: "shop" },
    id: "abc",
  });

test("any directory name yields a valid service name", async () => {
  for (const [folder, name] of [
    ["/home/a/My Shop (2)", "my-shop-2"],
    ["/home/a/2048", "app"],
    ["/", "app"],
  ] as const)
    assert.equal((await find(folder, null)).service, name);
});

test("all regions serve, and the front edge belongs to none of them", async () => {
  const { layout, proxies, front } = await find("/home/a/shop", null);
  const topology = compile(layout.topologyText);
  const [store] = topology.dataStores;
  assert.deepEqual(store?.databases, [{ name: "shop", owner: "Shop User", extensions: [] }]);
  assert.deepEqual(topology.services[0]?.traffic?.affinity, { kind: "client" });
  assert.deepEqual(
    topology.regions.filter(({ agent }) => !agent).map(({ name }) => name),
    [frontRegion],
  );
  assert.deepEqual(
    topology.services[0]?.endpoints.map(
      ({ url, region }) => url === `http://127.0.0.1:${proxies[region]?.http}`,
    ),
    [true, true, true],
  );
  assert.equal(topology.edges.find(({ region }) => region === frontRegion)?.http?.port, front.http);
});

test("names, lease profile, rules and health path of a holdfast.yaml are kept", async () => {
  const text = exampleText("three-regions.yaml")
    .replaceAll("eu-north", "us-east")
    .replace("leaseProfile: fitted", "leaseProfile: cautious")
    .replaceAll("healthPath: /healthz", "healthPath: /up")
    .replace("holdMax: 10s", "holdMax: 20s");
  const { layout, proxies } = await find("/home/a/shop", compile(text));
  const topology = compile(layout.topologyText);
  assert.deepEqual(
    topology.regions.map(({ name }) => name),
    ["eu-west", "eu-central", "us-east", frontRegion],
  );
  assert.deepEqual(
    [
      topology.profile.name,
      topology.services[0]?.name,
      topology.dataStores[0]?.name,
      topology.services[0]?.rules.holdMaxMs,
    ],
    ["cautious", "orders", "orders-db", 20_000],
  );
  assert.deepEqual(
    Object.values(proxies).map(({ healthPath }) => healthPath),
    ["/up", "/up", "/up"],
  );
});

test("each database of the service in a holdfast.yaml is created, with its extensions and an address", async () => {
  const carts = `---
apiVersion: holdfast/v1
kind: DataStore
metadata: { name: cart-items }
spec:
  writes: everywhere
  tables: { items: {} }
  members:
    - { name: carts-west, region: eu-west, address: 127.0.0.1:5533, gate: 127.0.0.1:6533, dataDir: data/carts-west }
    - { name: carts-central, region: eu-central, address: 127.0.0.1:5534, gate: 127.0.0.1:6534, dataDir: data/carts-central }
`;
  const text = exampleText("three-regions.yaml")
    .replace("dataStores: [orders-db]", "dataStores: [orders-db, cart-items]")
    .replace(/^ {2}members:/m, "  databases: [{ name: shop, extensions: [citext] }, { name: audit }]\n$&");
  const topology = compile((await find("/home/a/shop", compile(text + carts))).layout.topologyText);
  assert.deepEqual(
    topology.dataStores[0]?.databases?.map(({ name, extensions }) => [name, ...extensions]),
    [["shop", "citext"], ["audit"], ["cart-items"]],
  );
  const login = { host: "127.0.0.1", port: 6001, role: "a", password: "b", database: "shop" };
  const databases = additionalDatabases(topology);
  const given = environmentOf({
    region: "eu-west",
    port: 80,
    login,
    additionalDatabases: databases,
    variables: {},
    pidFile: "",
  });
  assert.deepEqual(
    [given.DATABASE_URL, given.DATABASE_URL_AUDIT, given.DATABASE_URL_CART_ITEMS],
    ["shop", "audit", "cart-items"].map((name) => `postgresql://a:b@127.0.0.1:6001/${name}`),
  );
});

test("session continuity follows the project's topology, and is off without one", async () => {
  const settingWith = async (own: Topology | null) =>
    compile((await find("/home/a/shop", own)).layout.topologyText).dataStores[0]?.sessionContinuity;
  const withContinuity = compile(
    exampleText("three-regions.yaml").replace("  members:", "  sessionContinuity: true\n  members:"),
  );
  const dataStores = withContinuity.dataStores.map((store) => ({
    ...store,
    sessionContinuity: false as const,
  }));
  assert.equal(await settingWith(null), false);
  assert.equal(await settingWith(withContinuity), undefined);
  assert.equal(await settingWith({ ...withContinuity, dataStores }), false);
});
