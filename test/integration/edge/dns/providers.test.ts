/**
 * DNS records at Route 53 and Cloudflare, simulated by local servers, changed by several writers of which one
 * is late.
 */
import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { compileZone, plainView, serviceNamesOf } from "../../../../src/core/dns/service-zone.ts";
import { providerUpdateTarget } from "../../../../src/edge/dns/provider-updates.ts";
import { cloudflareToken, startCloudflare } from "../../../edge/dns/parts/cloudflare-server.ts";
import { addressesOf, type ProviderServer } from "../../../edge/dns/parts/provider-server.ts";
import { route53Credentials, startRoute53 } from "../../../edge/dns/parts/route53-server.ts";
import { dnsOf, tableOf, zoneConfig } from "../../../edge/dns/parts/zone.ts";
import { edgeConfig, folder, startHere, until } from "../../../edge/parts/edges.ts";
import { signed } from "../../../edge/parts/tables.ts";

const dir = folder();
after(() => dir[Symbol.dispose]());
const www = "www.shop.example.com";

/** Unrelated records at names between and around ours, and earlier manual records for `www`. */
const others = [
  ["example.com", "MX", "10 mail.example.com"],
  ["other.shop.example.com", "A", "192.0.2.99"],
  ["*.shop.example.com", "TXT", '"a text of others"'],
  ["workshop.example.com", "A", "192.0.2.98"],
  ["zzz.example.com", "A", "192.0.2.97"],
] as const;
const before = [...others, [www, "A", "192.0.2.77"]] as const;

const providers = {
  route53: {
    credentials: route53Credentials,
    start: () =>
      startRoute53(
        "Z1",
        before.map(([name, type, value]) => ({ name, type, ttl: "300", values: [value] })),
      ),
  },
  cloudflare: {
    credentials: cloudflareToken,
    start: () =>
      startCloudflare(
        "Z1",
        before.map(([name, type, content]) => ({ name, type, content, ttl: 300 })),
      ),
  },
} as const;
type Kind = keyof typeof providers;

function credentialsOf(kind: Kind, text: string = providers[kind].credentials): string {
  const file = join(dir.path, `${kind}-${text.length}`);
  writeFileSync(file, text);
  return file;
}

/** Does what an edge does: applies a table's DNS records to the server. */
function writerTo(kind: Kind, { url }: ProviderServer, credentialsFile = credentialsOf(kind)) {
  const target = providerUpdateTarget(
    { kind, zoneId: "Z1", credentialsFile, url },
    serviceNamesOf(zoneConfig),
  );
  return (generation: number, ...regions: readonly string[]) => {
    const table = tableOf(generation, ...regions);
    const from = compileZone({ plan: zoneConfig, records: [], table, serialOffset: 0 }, plainView);
    return target.sync(from, table);
  };
}

/** A shop with a name for each of its customers. */
const customersOf = (count: number) => Array.from({ length: count }, (_, at) => `customer-${at}`);

function marksIn(server: ProviderServer): readonly string[] {
  return server.records().filter((record) => record.startsWith("_holdfast."));
}

for (const kind of ["route53", "cloudflare"] as const) {
  test(`${kind} refuses a delayed writer with an old table, and unrelated records are unchanged`, async () => {
    await using server = await providers[kind].start();
    const [one, other] = [writerTo(kind, server), writerTo(kind, server)];
    await one(1, "west", "central");
    assert.equal(addressesOf(server.records(), www), "192.0.2.1,192.0.2.2,2001:db8::1");

    const change = server.hold();
    const late = other(2, "west");
    await change.arrived;
    await one(3, "central");
    assert.deepEqual(server.refusals, []);
    change.release();
    await late;
    assert.equal(server.refusals.length, 1);
    assert.equal(addressesOf(server.records(), www), "192.0.2.2");
    assert.equal(addressesOf(server.records(), "shop.example.com"), "192.0.2.2");
    assert.deepEqual(marksIn(server), ['_holdfast.shop.example.com TXT "epoch=1 generation=3"']);
    const left = server.records().filter((record) => others.some((each) => each.join(" ") === record));
    assert.equal(left.length, others.length);
    assert.ok(!server.seen(www).includes(""), "an empty response was seen");
  });

  test(`an edge updates records at ${kind}, and reports failures`, async () => {
    await using server = await providers[kind].start();
    const credentialsFile = credentialsOf(kind, "wrong");
    const dns = {
      ...dnsOf({ providers: [{ kind, zoneId: "Z1", credentialsFile, url: server.url }] }),
      listen: null,
    };
    const stateDir = join(dir.path, kind);
    mkdirSync(stateDir);
    await using edge = await startHere(edgeConfig(stateDir, { http: null, dns }));
    const trouble = async () =>
      ((await edge.state()) as { dns: { updates: { because: string }[] }[] }).dns[0]?.updates[0]?.because;
    await edge.apply(signed(tableOf(1, "west")));
    const expected =
      kind === "route53" ? /must contain aws_access_key_id/ : /Authentication error \(code 10000\)/;
    await until(async () => expected.test((await trouble()) ?? ""), "the credentials are refused");
    // The next attempt reads the file again.
    writeFileSync(credentialsFile, providers[kind].credentials);
    await until(async () => (await trouble()) === "", "the names are written");
    assert.equal(addressesOf(server.records(), www), "192.0.2.1,2001:db8::1");
  });
}

for (const [kind, count] of [
  ["route53", 400],
  ["cloudflare", 210],
] as const)
  test(`when a region with ${count} names fails, the update to ${kind} is split into enough requests`, async () => {
    const customers = customersOf(count);
    const manyNames = {
      ...zoneConfig,
      names: Object.fromEntries(customers.map((name) => [name, zoneConfig.names.www as object])),
    } as typeof zoneConfig;
    await using server =
      kind === "route53" ? await startRoute53("Z1", [], 300) : await startCloudflare("Z1", [], 1000);
    const provider = { kind, zoneId: "Z1", credentialsFile: credentialsOf(kind), url: server.url };
    const bring = (generation: number, ...regions: readonly string[]) => {
      const table = tableOf(generation, ...regions);
      const from = compileZone({ plan: manyNames, records: [], table, serialOffset: 0 }, plainView);
      return providerUpdateTarget(provider, serviceNamesOf(manyNames)).sync(from, table);
    };
    const lead = () =>
      new Set(customers.map((name) => addressesOf(server.records(), `${name}.shop.example.com`)));
    await bring(1, "west", "central");
    assert.deepEqual([...lead()], ["192.0.2.1,192.0.2.2,2001:db8::1"]);

    // One edge stalls with an old table, and another between two batches of the new one. A third continues.
    const old = server.hold();
    const late = bring(2, "west");
    await old.arrived;
    const first = server.hold();
    const slow = bring(3, "central");
    await first.arrived;
    const second = server.hold();
    first.release();
    await second.arrived;
    assert.ok(1 < lead().size);
    old.release();
    await late;
    assert.ok(1 < lead().size);
    await bring(3, "central");
    assert.deepEqual([...lead()], ["192.0.2.2"]);
    second.release();
    await slow;
    assert.deepEqual([...lead()], ["192.0.2.2"]);
    assert.deepEqual(marksIn(server), ['_holdfast.shop.example.com TXT "epoch=1 generation=3"']);
  });

test("two edges can create the first marker record at Cloudflare at once, and the newer one repairs it", async () => {
  await using server = await providers.cloudflare.start();
  const [newer, older] = [writerTo("cloudflare", server), writerTo("cloudflare", server)];
  const change = server.hold();
  const late = older(1, "west");
  await change.arrived;
  await newer(2, "central");
  change.release();
  await late;
  assert.equal(marksIn(server).length, 2);
  await newer(2, "central");
  assert.deepEqual(marksIn(server), ['_holdfast.shop.example.com TXT "epoch=1 generation=2"']);
  assert.equal(addressesOf(server.records(), www), "192.0.2.2");
});

test("an alias record at Route 53 and a foreign marker record are left unchanged", async () => {
  const alias = { name: www, type: "A", ttl: "", values: [], isAlias: true };
  await using server = await startRoute53("Z1", [alias]);
  await assert.rejects(writerTo("route53", server)(1, "west"), /www\.shop\.example\.com A is an alias/);
  const text = { name: "_holdfast.shop.example.com", type: "TXT", ttl: "60", values: ['"hello"'] };
  await using other = await startRoute53("Z1", [text]);
  await assert.rejects(writerTo("route53", other)(1, "west"), /is not from Holdfast: remove it/);
  assert.deepEqual([...server.refusals, ...other.refusals], []);
});
