/** Parsing real-world zone files: written for BIND, exported by a registrar, or printed by `dig axfr`. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { parseName } from "../../../src/core/dns/name.ts";
import { parseZoneFile, type ZoneFile } from "../../../src/core/dns/zone-file.ts";
import { show } from "./parts/ask.ts";

const zone = parseName("shop.example.com.") as string;

function parse(text: string, files: Readonly<Record<string, string>> = {}): ZoneFile {
  return parseZoneFile(text, zone, (path) => {
    const found = files[path];
    return found === undefined ? { kind: "failed", because: "ENOENT" } : { kind: "found", text: found };
  });
}

function shown(text: string, files?: Readonly<Record<string, string>>): readonly string[] {
  const { records, problems } = parse(text, files);
  assert.deepEqual(problems, []);
  return records.map(({ ttlSeconds: ttl, ...record }) => show({ ...record, ttl, class: 1 }));
}

const hex = (text: string) => Buffer.from(text, "latin1").toString("hex");

test("a byte-order mark, tabs and CRLF line endings do not affect parsing", () => {
  const text = "$TTL 1h\n@\tIN\tMX\t10 mail ; with a (comment)\n\tIN\tNS\tns1\nmail 5m IN A 192.0.2.5\n";
  const windows = `\xef\xbb\xbf${text.replaceAll("\n", "\r\n")}`;
  assert.deepEqual(shown(windows), shown(text));
  assert.equal(shown(text).length, 3);
});

test("CR line endings are accepted, and a UTF-8 character containing byte 0xA0 is preserved", () => {
  assert.deepEqual(shown("; a\rx A 192.0.2.1\r\ry TXT voil\xc3\xa0\r"), [
    "x.shop.example.com. 300 A 192.0.2.1",
    `y.shop.example.com. 300 TXT 06${hex("voil\xc3\xa0")}`,
  ]);
});

test("an included file has its own origin, and the outer name and origin are restored after it", () => {
  const files = { "mail.zone": "@ A 192.0.2.5\n$ORIGIN deep.shop.example.com.\nx A 192.0.2.6\n" };
  assert.deepEqual(shown("www 60 A 192.0.2.1\n$INCLUDE mail.zone mail\n  60 A 192.0.2.2\n", files), [
    "www.shop.example.com. 60 A 192.0.2.1",
    "mail.shop.example.com. 300 A 192.0.2.5",
    "x.deep.shop.example.com. 300 A 192.0.2.6",
    "www.shop.example.com. 60 A 192.0.2.2",
  ]);
});

test("errors in included files name their file, and an include cycle is reported", () => {
  const { problems } = parse("$INCLUDE a\n$INCLUDE gone\n", { a: "\n x A 1.2.3\n", gone2: "" });
  assert.deepEqual(
    problems.map(({ file, line }) => [file, line]),
    [
      ["a", 2],
      [undefined, 2],
    ],
  );
  assert.match(problems[1]?.message ?? "", /\$INCLUDE gone: it cannot be read: ENOENT/);
  const circle = parse("$INCLUDE a\n", { a: "$INCLUDE a\n" });
  assert.equal(circle.problems.length, 1);
  assert.match(circle.problems[0]?.message ?? "", /include/i);
});

test("legacy and uncommon record types are parsed", () => {
  assert.deepEqual(
    shown(`
@ SPF "v=spf1 -all"
@ RP admin.example.com. .
afs AFSDB 1 afs
_http._tcp URI 10 1 "https://example.com/"
_smimecert SMIMEA 3 0 0 0c72ac70
_openpgpkey OPENPGPKEY AQID BA==
`).map((line) => line.split(" ").slice(2).join(" ")),
    [
      `SPF 0b${hex("v=spf1 -all")}`,
      `RP ${hex(`${parseName("admin.example.com.")}\0`)}`,
      `AFSDB 0001${hex(`\x03afs${zone}`)}`,
      `URI 000a0001${hex("https://example.com/")}`,
      "SMIMEA 0300000c72ac70",
      "OPENPGPKEY 01020304",
    ],
  );
});

test("a TXT string over 255 bytes is split into several", () => {
  const [record = ""] = shown(`key._domainkey TXT "v=DKIM1; p=${"A".repeat(392)}"`);
  assert.equal(
    record.split(" ").at(-1),
    `ff${hex(`v=DKIM1; p=${"A".repeat(244)}`)}94${hex("A".repeat(148))}`,
  );
});

test("without $TTL, the SOA minimum is the default TTL", () => {
  const text =
    "@ SOA ns admin 1 1h 1h 1w 15m\na A 192.0.2.1\nb 60 A 192.0.2.2\nc A 192.0.2.3\n$TTL 5\nd A 192.0.2.4\n";
  assert.deepEqual(
    shown(text).map((line) => line.split(" ")[1]),
    ["900", "900", "60", "900", "5"],
  );
});

test("existing DNSSEC records are dropped, because edges sign the zone", () => {
  const text = `
@ A 192.0.2.1
@ RRSIG A 13 3 300 20260101000000 20251201000000 1 shop.example.com. AQID
@ DNSKEY 257 3 13 AQID
@ NSEC www.shop.example.com. A RRSIG NSEC
@ NSEC3PARAM 1 0 0 -
0p9mhaveqvm6t7vbl5lop2u3t2rp3tom NSEC3 1 1 0 - 2t7b4g4vsa5smi47k61mv5bv1a22bojr A
@ TYPE46 \\# 2 0000
@ TYPE65534 \\# 5 0D1A2B0001
`;
  assert.deepEqual(shown(text), ["shop.example.com. 300 A 192.0.2.1"]);
});

// biome-ignore-start lint/suspicious/noTemplateCurlyInString: modifiers of $GENERATE look like that.
test("a zone file error is reported with its line and a fix", () => {
  for (const [line, message] of [
    ["x LOC 52 22 23.000 N 4 53 32.000 E -2.00m", /TYPE29/],
    ["$GENERATE 9-1 h$ A 192.0.2.$", /START-STOP/],
    ["$GENERATE 1-3/0 h$ A 192.0.2.$", /START-STOP/],
    [
      "$GENERATE 250-300 h$ A 192.0.2.$",
      /for 256: A records must contain IPV4-ADDRESS, and not "192\.0\.2\.256"/,
    ],
    ["$GENERATE 1-9 h${0,3 A 192.0.2.$", /\$\{0,3 must be \$\{OFFSET,WIDTH,BASE\}/],
    ["$GENERATE 1-9 h${0,999999999} A 192.0.2.$", /WIDTH up to 127/],
    ["$GENERATE 1-9 h..$ A 192.0.2.$", /for 1: "h\.\.1" is not a valid DNS name/],
    ["$GENERATE 1-2000000000 h$ A 192.0.2.1", /2000000000 records in this zone, at most 100000/],
    ["x A 192.0.2.256", /A records must contain IPV4-ADDRESS, and not "192\.0\.2\.256"/],
    ["www.example.com. A 192.0.2.1", /www\.example\.com\. does not belong to this zone/],
    ["x MX mail", /MX records must contain NUMBER NAME, and not "mail"/],
    ["x TXT a\xc2\xa0b", /no-break space/],
    ["x TXT \x1b[32ma", /a control character/],
    ["www", /the type is missing/],
    ["$TTL soon", /\$TTL soon: a TTL is needed/],
    ["$ORIGIN", /\$ORIGIN: a name is needed/],
    ["$INCLUDE", /\$INCLUDE: the name of a file/],
    ["$DATE 2024", /\$DATE 2024: only \$ORIGIN, /],
  ] as const) {
    const { problems } = parse(`\n${line}\n`);
    assert.deepEqual([problems.length, problems[0]?.line], [1, 2], line);
    assert.match(problems[0]?.message ?? "", message);
  }
});
// biome-ignore-end lint/suspicious/noTemplateCurlyInString: above.
