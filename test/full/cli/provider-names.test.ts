/** `doctor dns` as a dry run for DNS records at a provider, simulated by a local server. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { holdfast } from "../../cli/run.ts";
import { exampleText, topologyOf } from "../../core/config/text.ts";
import { route53Credentials, startRoute53 } from "../../edge/dns/parts/route53-server.ts";
import { folder } from "../../edge/parts/edges.ts";

const dir = folder();
after(() => dir[Symbol.dispose]());

test("doctor dns prints what edges would change at a provider, and changes nothing", async () => {
  const old = { name: "www.shop.example.com", type: "A", ttl: "300", values: ["192.0.2.77"] };
  await using server = await startRoute53("Z1", [old]);
  const three = exampleText("three-regions.yaml");
  const { regions, services } = topologyOf(three);
  const entrances = regions
    .filter(({ role }) => role !== "witness")
    .map(({ name }) => `${name}: [203.0.113.8]`);
  const file = join(dir.path, "holdfast.yaml");
  writeFileSync(join(dir.path, "route53"), route53Credentials);
  writeFileSync(
    file,
    `${three}---
apiVersion: holdfast/v1
kind: DnsZone
metadata: { name: shop }
spec:
  domain: shop.example.com
  regions: { ${entrances.join(", ")} }
  names: { www: { service: ${services[0]?.name} } }
  providers:
    - { kind: route53, zoneId: Z1, credentialsFile: ./route53, edges: [edge-west], url: "${server.url}" }
`,
  );
  const { code, stdout, stderr } = await holdfast(["doctor", "dns", file]);
  assert.equal(code, 0, stdout + stderr);
  assert.match(stdout, /warning +shop\.example\.com: Route 53 Z1/);
  assert.match(
    stdout,
    /www\.shop\.example\.com A: 192\.0\.2\.77 \(TTL 300 s\) -> 203\.0\.113\.8 \(TTL \d+ s\)/,
  );
  assert.match(stdout, /no edge has written records to this provider yet/);
  assert.deepEqual(server.records(), ["www.shop.example.com A 192.0.2.77"]);

  writeFileSync(join(dir.path, "route53"), "");
  const refused = await holdfast(["doctor", "dns", file]);
  assert.equal(refused.code, 7);
  assert.match(refused.stdout, /must contain aws_access_key_id/);
});
