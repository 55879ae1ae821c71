/** The serial of a zone with secondaries: the same at all edges, and never lower than a secondary's. */
import assert from "node:assert/strict";
import { generateKeyPairSync } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { parseName } from "../../../src/core/dns/name.ts";
import { readU32, types } from "../../../src/core/dns/record.ts";
import { serialOf, soaOf, type Zone } from "../../../src/core/dns/zone.ts";
import { DnsServer } from "../../../src/edge/dns/dns.ts";
import type { ZoneConfig } from "../../../src/edge/dns/dns-config.ts";
import { ServedZone } from "../../../src/edge/dns/served-zone.ts";
import { Metrics } from "../../../src/edge/telemetry/metrics.ts";
import { writeLogTo } from "../../../src/edge/telemetry/process-log.ts";
import { folder } from "../parts/edges.ts";
import { dnsOf, tableOf, zoneConfig } from "./parts/zone.ts";

const dir = folder();
after(() => dir[Symbol.dispose]());
const [file, keyFile, pemFile] = ["shop.zone", "tsig.key", "zone.pem"].map((name) =>
  join(dir.path, name),
) as [string, string, string];
writeFileSync(keyFile, `hmac-sha256:copy:${Buffer.from("a secret for tests").toString("base64")}\n`);
writeFileSync(pemFile, generateKeyPairSync("ed25519").privateKey.export({ type: "pkcs8", format: "pem" }));
writeFileSync(file, "mail A 192.0.2.1\n");
const secondaries = [{ address: { host: "127.0.0.1", port: 9 }, keyFile }];
const now = 6_000_000 * 300;

function edge(more: Partial<ZoneConfig> = {}, startedAt = now): ServedZone {
  return new ServedZone({ ...zoneConfig, file, secondaries, ...more }, startedAt, () => undefined);
}

/** What secondaries receive. */
function publish(zone: ServedZone, generation: number, at: number): Zone {
  zone.rebuild(tableOf(generation, "west"), new Set(), at);
  assert.ok(zone.history.newest);
  return zone.history.newest;
}

const hasMail = (zone: Zone) =>
  zone.nodes.get(parseName("mail.shop.example.com.") ?? "")?.get(types.A)?.data[0] === "\xc0\0\x02\x02";

test("a changed zone file gets a higher serial within five minutes, the same at all edges", () => {
  const [one, other] = [edge(), edge()];
  const before = publish(one, 1, now);
  writeFileSync(file, "mail A 192.0.2.2\n");
  one.readFiles(now + 1);
  // A secondary with this serial would not transfer the zone again.
  assert.deepEqual([serialOf(publish(one, 1, now + 1)), hasMail(before)], [serialOf(before), false]);
  assert.equal(hasMail(publish(one, 1, now + 1)), false);
  assert.ok(one.needsNewSerial(now + 300) && !one.needsNewSerial(now + 299));
  other.readFiles(now + 200);
  const [first, second] = [publish(one, 1, now + 300), publish(other, 1, now + 300)];
  assert.ok(hasMail(first) && hasMail(second));
  assert.deepEqual([serialOf(first), serialOf(second)], [serialOf(before) + 1, serialOf(before) + 1]);
});

test("the next table has a higher serial even at an edge that started later, or whose clock is an hour slow", () => {
  const before = serialOf(publish(edge(), 1, now));
  assert.ok(before < serialOf(publish(edge({}, now + 250), 2, now + 250)));
  assert.ok(before < serialOf(publish(edge(), 2, now - 3600)));
});

test("the serial still increases after DNSSEC is turned off", () => {
  const signed = serialOf(publish(edge({ dnssec: { keyFiles: [pemFile] } }), 1, now));
  assert.ok(signed < serialOf(publish(edge(), 1, now + 300)));
});

test("secondaries refresh within a minute, regardless of the SOA record in an old zone file", () => {
  writeFileSync(file, "@ SOA ns1 hostmaster 2015031101 3h 1h 4w 1h\n");
  const soa = soaOf(publish(edge(), 1, now)).data[0] ?? "";
  const numbers = [4, 3, 2, 1].map((left) => readU32(soa, soa.length - 4 * left));
  assert.deepEqual(numbers, [60, 15, 4 * 7 * 86_400, 3600]);
});

test("a zone file that becomes empty is ignored and reported, and an initially empty one is accepted", () => {
  writeFileSync(file, "");
  assert.equal(edge().state.because, "no routing table yet");
  writeFileSync(file, "mail A 192.0.2.2\n");
  const zone = edge();
  for (const text of ["", "; an export that failed\n"]) {
    writeFileSync(file, text);
    zone.readFiles(now);
    zone.rebuild(tableOf(1, "west"), new Set(), now);
    assert.ok(zone.views && hasMail(zone.views.baseZone));
    assert.match(zone.state.because, /shop\.zone has no records any more/);
  }
});

test("a zone file error found during a reload is logged", { timeout: 20_000 }, async (t) => {
  writeFileSync(file, "mail A 192.0.2.1\n");
  const output = Promise.withResolvers<string>();
  const hear = (text: string, done: () => void) => {
    output.resolve(text);
    done();
  };
  writeLogTo(hear, hear);
  const names = new DnsServer({ edge: "edge-west", config: dnsOf({ file }), token: "t" }, new Metrics());
  t.after(() => names.close());
  await names.listen();
  names.applyTable(tableOf(1, "west"));
  writeFileSync(file, "mail A 192.0.2.300\n");
  names.reload();
  assert.match(await output.promise, /^shop\.example\.com is served as it was: .*shop\.zone, line 1: /);
});
