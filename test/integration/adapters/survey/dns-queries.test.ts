/** DNS queries to servers that are unreachable. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { findParentServer, queryDnsServer } from "../../../../src/adapters/adapters.ts";
import { missing, startKnot } from "../../../edge/dns/parts/peers.ts";
import { folder } from "../../../edge/parts/edges.ts";

test("a DNS server that no datagram can be sent to is reported as unresponsive, with the reason", async () => {
  // No such host can exist, so no server is queried.
  const server = { host: "a..b", port: 53 };
  const reported = await queryDnsServer({ server, name: "example.com", type: "A" });
  assert.equal(reported.kind, "silent");
  assert.match(
    reported.kind === "silent" ? reported.because : "",
    /^its host name (is unknown|cannot be resolved)$/,
  );
});

test("a resolver is used to find a DNS server of the parent zone", { skip: missing("knotd") }, async () => {
  using dir = folder();
  const text = "@ 60 SOA ns hostmaster 1 60 60 60 60\n@ 60 NS gone\n@ 60 NS ns\nns 60 AAAA 2001:db8::53\n";
  writeFileSync(join(dir.path, "example.zone"), text);
  const zones = "zone:\n  - domain: example\n    file: example.zone\n";
  await using knot = await startKnot(dir.path, zones, "example");
  const resolver = { host: "127.0.0.1", port: knot.port };
  const expected = { host: "2001:db8::53", port: 53 };
  // Names between the two need not be zones.
  for (const domain of ["shop.example", "shop.eu.example"])
    assert.deepEqual(await findParentServer(resolver, domain), expected);
  assert.equal(await findParentServer(resolver, "shop.test"), null);
});
