/** Zone files as BIND reads them: `named-compilezone` writes out each record, and ours must be the same. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { parseName } from "../../../../src/core/dns/name.ts";
import { parseZoneFile } from "../../../../src/core/dns/zone-file.ts";
import { show } from "../../../core/dns/parts/ask.ts";
import { missing } from "../../../edge/dns/parts/peers.ts";
import { folder } from "../../../edge/parts/edges.ts";

const dir = folder();
after(() => dir[Symbol.dispose]());

const head = "$TTL 1h\n@ IN SOA ns hostmaster ( 2024010101 ; serial\n 1h 15m 2w 5m )\n@ NS ns.example.net.\n";

function ours(zone: string, text: string): readonly string[] {
  const { records, problems } = parseZoneFile(text, parseName(`${zone}.`) as string);
  assert.deepEqual(problems, []);
  const shown = records.map(({ ttlSeconds: ttl, ...record }) => show({ ...record, ttl, class: 1 }));
  return [...new Set(shown)].sort();
}

function written(zone: string, text: string): string {
  const file = join(dir.path, "written.zone");
  writeFileSync(file, text, "latin1");
  return execFileSync("named-compilezone", ["-q", "-i", "none", "-k", "ignore", "-o", "-", zone, file], {
    encoding: "latin1",
  });
}

const cases: readonly (readonly [what: string, zone: string, text: string])[] = [
  [
    "a reverse zone of generated names",
    "2.0.192.in-addr.arpa",
    `$GENERATE 1-9 $ PTR host-$.example.com.
$GENERATE 10-60/3 $ 5m IN PTR dhcp-\${0,3}.example.com.
$GENERATE 251-252 $ IN 60 PTR x\${-250,2,d}.example.com. ; the last
$GENERATE 0-3 \${64,0} CNAME $.64-67
$generate 5-6 sub\${1}-$ NS ns$.example.net.
`,
  ],
  [
    "a reverse zone of IPv6",
    "8.b.d.0.1.0.0.2.ip6.arpa",
    `$ORIGIN 0.0.0.0.8.b.d.0.1.0.0.2.ip6.arpa.
$GENERATE 14-18 \${0,31,n}.0.0.0.0 PTR h\${0,4,x}.example.com.
$GENERATE 171-172 \${0,0,N} PTR h\${0,4,X}-\${0,4,o}.example.com.
`,
  ],
  [
    "what else can be generated",
    "shop.example.com",
    `www A 192.0.2.1
$GENERATE 1-2 h$ A 192.0.2.$
  TXT "of www"
$GENERATE 1-2 h$ AAAA 2001:db8::\${9,0,x}
$GENERATE 1-2 h$ MX "10 mail$"
$GENERATE 1-2 t$ TXT "\\"a  $ b\\""
$GENERATE 1-2 u$ TXT "a $"
$GENERATE 0-1 $$-\\$-\${-1,4} A 192.0.2.$
$GENERATE 0-1 \${-1,4,x} A 192.0.2.$
$GENERATE 1-3 @ A 192.0.2.$
`,
  ],
];

for (const [what, zone, text] of cases)
  test(`BIND and edges read the same: ${what}`, { skip: missing("named-compilezone") }, () => {
    assert.deepEqual(ours(zone, head + text), ours(zone, written(zone, head + text)));
  });
