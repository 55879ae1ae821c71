/** The findings of `doctor dns` for common DNS mistakes, each with its fix. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { checkZoneFile } from "../../src/adapters/survey/zone-file.ts";
import { type Delegation, glueLine, serversLine } from "../../src/cli/doctor/delegation-lines.ts";
import { secondarySerialLine } from "../../src/cli/doctor/dns-lines.ts";
import { resolverLine } from "../../src/cli/doctor/resolver-lines.ts";
import { zoneFileLine } from "../../src/cli/topology/zone-file-lines.ts";
import { parseName } from "../../src/core/dns/name.ts";
import { parseZoneFile } from "../../src/core/dns/zone-file.ts";
import type { Diagnostic } from "../../src/core/model/diagnostic.ts";
import { doctorJson } from "../../src/core/model/diagnostic-json.ts";

const domain = "shop.example.com";
const [ns1, ns2] = [`ns1.${domain}`, `ns2.${domain}`];
const whole: Delegation = {
  zone: {
    domain,
    servers: [
      { name: "ns1", edge: "edge-west", addresses: ["203.0.113.8", "2001:db8:0::8"] },
      { name: "ns2", edge: "edge-central", addresses: ["198.51.100.8"] },
    ],
  },
  found: [ns2, ns1],
  own: [ns1, ns2],
  ttlSeconds: 86_400,
  glue: [
    { name: ns1, text: "203.0.113.8" },
    { name: ns1, text: "2001:db8::8" },
    { name: ns2, text: "198.51.100.8" },
  ],
};

const servers = (more: Partial<Delegation>) => serversLine({ ...whole, ...more });
const glue = (...left: readonly number[]) =>
  glueLine({ ...whole, glue: whole.glue.filter((_, at) => !left.includes(at)) });

const address = (text: string, ttlSeconds = 5) => ({ type: "A", text, ttlSeconds });
const now = [address("203.0.113.8"), address("198.51.100.8")];
const kept = (records: Parameters<typeof resolverLine>[2], elsewhere: readonly string[] = []) =>
  resolverLine("www", "192.0.2.53", records, { now, elsewhere, ttlSeconds: 5 });

const file = (text: string) => {
  const zone = { ...whole.zone, names: { www: { service: "orders" }, "a.shop": { service: "orders" } } };
  return zoneFileLine(domain, checkZoneFile(zone, parseZoneFile(text, parseName(`${domain}.`) ?? "")));
};

const cases: readonly (readonly [what: string, line: Diagnostic, fit: string, text: RegExp])[] = [
  ["a complete delegation", servers({}), "ok", /cache it for 24 h/],
  [
    "a delegation that lacks one server",
    servers({ found: [ns1] }),
    "warning",
    /add to the parent zone: .* NS ns2\./,
  ],
  [
    "no delegation",
    servers({ found: [] }),
    "problem",
    /there is none\n.* NS ns1\..* ns1\.\S+ A 203\.0\.113\.8/,
  ],
  [
    "a delegation that still lists the previous provider",
    servers({ found: [ns1, ns2, "ns.old.example"] }),
    "warning",
    /remove from the parent zone: .* NS ns\.old\.example\./,
  ],
  [
    "an NS record in the zone file that the parent zone lacks",
    servers({ own: [ns1, ns2, "ns.old.example"] }),
    "warning",
    /remove the NS record of ns\.old\.example from the zone file/,
  ],
  ["complete glue records", glue(), "ok", /all servers/],
  ["glue without IPv6", glue(1), "warning", /ns1\.\S+ lacks 2001:db8:0::8\n.*AAAA 2001:db8:0::8/],
  ["no glue", glue(2), "problem", /ns2\.\S+ has no address/],
  ["a secondary with the current serial", secondarySerialLine("", domain, 7, 7), "ok", /serial 7/],
  ["a secondary with an older serial", secondarySerialLine("", domain, 7, 9), "warning", /NOTIFY/],
  [
    "a secondary with a higher serial",
    secondarySerialLine("", domain, 9, 7),
    "problem",
    /rndc retransfer shop\.example\.com/,
  ],
  [
    "a secondary without the zone",
    secondarySerialLine("", domain, "code 5", 7),
    "problem",
    /no copy: code 5/,
  ],
  ["a good resolver", kept([address("203.0.113.8", 4)]), "ok", /for another 4 s/],
  [
    "a resolver with a stale record",
    kept([address("192.0.2.1", 4)]),
    "warning",
    /stale, and expires in 4 s$/,
  ],
  [
    "a resolver that returns the address meant for another network",
    kept([address("192.0.2.1", 4)], ["192.0.2.1"]),
    "ok",
    /4 s/,
  ],
  [
    "a resolver that enforces a minimum TTL",
    kept([address("203.0.113.8", 3600)]),
    "warning",
    /cache-min-ttl/,
  ],
  [
    "a resolver that caches a stale record for an hour",
    kept([address("192.0.2.1", 3600)]),
    "warning",
    /flushname www/,
  ],
  ["a resolver that returns SERVFAIL", kept({ kind: "code", code: 2 }), "problem", /SERVFAIL.*\n.*--parent/],
  ["a resolver that returns NXDOMAIN", kept({ kind: "code", code: 3 }), "problem", /NXDOMAIN.*\n.*--parent/],
  ["a resolver that refuses", kept({ kind: "code", code: 5 }), "problem", /REFUSED/],
  [
    "a resolver that is silent",
    kept({ kind: "silent", because: "no answer" }),
    "problem",
    /no answer\n.* other names/,
  ],
  ["a name with an umlaut", file("k\\195\\182ln A 192.0.2.1\n"), "warning", /non-ASCII characters/],
  ["a CNAME to a URL", file("blog CNAME https://example.net\n"), "warning", /blog.* points to a URL/],
  ["a good zone file", file("www CNAME old\nmail A 192.0.2.1\n"), "ok", /2 records/],
  [
    "an export with the provider's name server",
    file("@ NS ns1\n@ NS ns.old.example.\n"),
    "warning",
    /names ns\.old\.example as a DNS server/,
  ],
  [
    "name servers of the edges and of a subdomain",
    file("@ NS NS1\nsub NS ns.old.example.\n"),
    "ok",
    /2 records/,
  ],
  ["an empty zone file", file("; export of\n"), "warning", /no records/],
  ["a mistake in the zone file", file("\nmail A 192.0.2\nx y\n"), "problem", /line 2: .*; line 3: /],
  ["a CNAME for the domain", file("@ CNAME cdn.example.net.\n"), "warning", /aliases/],
  [
    "a CNAME beside other records of the same name",
    file("x CNAME mail\nx TXT a\n"),
    "warning",
    /x\.shop\.example\.com has a CNAME/,
  ],
  [
    "a name without its trailing dot",
    file(`mail.${domain} A 192.0.2.1\n`),
    "warning",
    /mail\.(shop\.example\.com\.?){2}\n.* dot/,
  ],
  [
    "a target without its trailing dot",
    file(`@ MX 10 mail.${domain}\n`),
    "warning",
    /the MX record of shop\S+ points to .*\n.* dot/,
  ],
  ["a DNAME record", file("old DNAME example.net.\n"), "ok", /1 record/],
  [
    "a DNAME above a service",
    file("shop DNAME example.net.\n"),
    "warning",
    /a\.shop\.\S+ is below it\n.* ignore/,
  ],
  ["two DNAME records", file("old DNAME x\nold DNAME y\n"), "warning", /old\.\S+ has several DNAME/],
  [
    "a record below a DNAME",
    file("old DNAME x\na.old A 192.0.2.1\n"),
    "warning",
    /a\.old\.\S+ is below the DNAME/,
  ],
];

for (const [what, line, expected, text] of cases)
  test(`doctor dns reports the level '${expected}' for ${what}`, () => {
    const { fit, measured, advice } = doctorJson(line);
    assert.equal(fit, expected, measured);
    assert.match(`${measured}\n${advice}`, text);
  });
