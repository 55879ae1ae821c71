/** The DNS server's response to each kind of query. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { rcodes } from "../../../src/core/dns/message.ts";
import { parseData, types, u16 } from "../../../src/core/dns/record.ts";
import { originOf, withdrawnKey } from "../../../src/core/dns/service-zone.ts";
import { type Asked, ask, read, show } from "./parts/ask.ts";
import { allWell, plan, type Served, type Serving, serve } from "./parts/served.ts";

const file = `
$TTL 1h
mail       A     192.0.2.77
@          MX    10 mail
a.b.c  5m  A     192.0.2.5
*.wild     A     192.0.2.9
alias      CNAME www
abroad     CNAME www.example.org.
circle     CNAME circle2
circle2    CNAME circle
sub        NS    ns.sub
ns.sub     A     192.0.2.8
large      TXT   ${Array.from({ length: 9 }, () => `"${"x".repeat(200)}"`).join(" ")}
`;

function reportOf(served: Served, name: string, type: number, more: Asked = {}, isTcp = false) {
  const answer = served.ask(ask(name, type, more), undefined, { isTcp });
  assert.ok(answer !== null, "silence");
  return read(answer);
}

/** `name`: below the domain, or with a dot at its end. */
function answersTo(name: string, type: number, serving: Serving = allWell): readonly string[] {
  const whole = name.endsWith(".") ? name.slice(0, -1) : `${name}.shop.example.com`;
  return reportOf(serve(serving, { file }), whole, type).answers.map(show);
}

const apex = "shop.example.com.";

test("a service's DNS name points to every region that serves it", () => {
  assert.deepEqual(answersTo("www", types.A), [
    "www.shop.example.com. 30 A 192.0.2.1",
    "www.shop.example.com. 30 A 192.0.2.2",
  ]);
  assert.deepEqual(answersTo("www", types.AAAA).length, 1);
});

test("a failed region is omitted, and the TTL is short until it returns", () => {
  const serving = { targets: { central: 1, east: 1 } };
  assert.deepEqual(answersTo("www", types.A, serving), ["www.shop.example.com. 2 A 192.0.2.2"]);
});

test("a standby region is returned alone when all active regions are drained", () => {
  const targets = { west: 1, central: 1, east: 1 };
  const drained = { west: "drained", central: "drained" } as const;
  assert.deepEqual(answersTo("www", types.A, { targets, regions: drained }), [
    "www.shop.example.com. 2 A 192.0.2.3",
  ]);
});

test("a region with an unreachable edge is returned last, but secondaries follow the routing table alone", () => {
  const shut = (...regions: readonly string[]) => serve(allWell, {}, {}, undefined, new Set(regions));
  const addresses = (served: Served) =>
    reportOf(served, "www.shop.example.com", types.A).answers.map((each) => show(each));
  assert.deepEqual(addresses(shut("west")), ["www.shop.example.com. 2 A 192.0.2.2"]);
  // An undrained standby ranks before a drained active region.
  assert.deepEqual(addresses(shut("west", "central")), ["www.shop.example.com. 2 A 192.0.2.3"]);
  assert.equal(addresses(shut("west", "central", "east")).length, 2);
  // An isolated edge reaches no other region, and has withdrawn its own.
  const isolated = shut("central", "east", withdrawnKey("west", "orders"));
  assert.deepEqual(addresses(isolated), ["www.shop.example.com. 2 A 192.0.2.2"]);
  const plain = shut("west").responder.zoneOf("\x04shop\x07example\x03com\0")?.baseZone;
  assert.equal(plain?.nodes.get("\x03www\x04shop\x07example\x03com\0")?.get(types.A)?.data.length, 2);
});

test("DRAIN-5: a drained region is returned when all others are down", () => {
  const addresses = (...down: readonly string[]) => {
    const served = serve({ ...allWell, regions: { west: "drained" } }, {}, {}, undefined, new Set(down));
    return reportOf(served, "www.shop.example.com", types.A).answers.map((each) => show(each));
  };
  assert.deepEqual(addresses("central"), ["www.shop.example.com. 2 A 192.0.2.3"]);
  assert.deepEqual(addresses("central", "east"), ["www.shop.example.com. 2 A 192.0.2.1"]);
});

test("HTTPS records of failover names drop their address hints, which could point to a lost region", () => {
  const hints = `
www IN HTTPS 1 . mandatory=alpn,ipv4hint alpn=h2 ipv4hint=192.0.2.1 ipv6hint=2001:db8::1
_dns IN SVCB 1 WWW port=853 ipv4hint=192.0.2.1
shop IN CNAME www
old IN HTTPS 1 shop ipv4hint=192.0.2.1
still IN HTTPS 1 . alpn=h2 ipv4hint=192.0.2.99`;
  const { ask: askIt } = serve(allWell, { file: hints });
  const dataOf = (name: string, type: number) =>
    read(askIt(ask(`${name}.shop.example.com`, type)) ?? "").answers.map(({ data }) => data);
  const wanted = (type: string, ...words: string[]) => [
    parseData(types[type as "HTTPS"], words, originOf(plan)),
  ];
  assert.deepEqual(dataOf("www", types.HTTPS), wanted("HTTPS", "1", ".", "mandatory=alpn", "alpn=h2"));
  assert.deepEqual(dataOf("_dns", types.SVCB), wanted("SVCB", "1", "www", "port=853"));
  assert.deepEqual(dataOf("old", types.HTTPS), wanted("HTTPS", "1", "shop"));
  assert.deepEqual(dataOf("still", types.HTTPS), wanted("HTTPS", "1", ".", "alpn=h2", "ipv4hint=192.0.2.99"));
});

test("with no healthy region, the response lists all allowed regions and no others", () => {
  const serving: Serving = { targets: {}, route: { mode: "off", allow: ["west", "east"] } };
  assert.deepEqual(answersTo("www", types.A, serving), [
    "www.shop.example.com. 2 A 192.0.2.1",
    "www.shop.example.com. 2 A 192.0.2.3",
  ]);
});

test("the zone apex points to the service alongside its SOA, NS and MX records", () => {
  assert.equal(answersTo(apex, types.A).length, 2);
  assert.deepEqual(answersTo(apex, types.NS), [
    "shop.example.com. 300 NS ns1.shop.example.com.",
    "shop.example.com. 300 NS ns2.shop.example.com.",
  ]);
  assert.equal(answersTo(apex, types.SOA).length, 1);
  const { additional } = reportOf(serve(allWell, { file }), "shop.example.com", types.MX);
  assert.deepEqual(additional.map(show), ["mail.shop.example.com. 3600 A 192.0.2.77"]);
});

test("CNAME chains are followed within the zone, and stop at its boundary or at a loop", () => {
  assert.deepEqual(answersTo("alias", types.A).length, 3);
  assert.deepEqual(answersTo("abroad", types.A), ["abroad.shop.example.com. 3600 CNAME www.example.org."]);
  // Each record appears once, so the resolver detects the loop.
  assert.equal(answersTo("circle", types.A).length, 2);
});

test("a wildcard matches missing names, and responds with the queried name", () => {
  assert.deepEqual(answersTo("x.y.wild", types.A), ["x.y.wild.shop.example.com. 3600 A 192.0.2.9"]);
});

test("names below a DNAME are redirected with its TTL, and other records there are hidden", () => {
  const moved = `
old 600 DNAME new
old TXT a
hidden.old A 192.0.2.1
*.new A 192.0.2.5
chain DNAME old
out DNAME example.net.
one DNAME two
two DNAME one
self DNAME x.self
long DNAME ${Array.from({ length: 3 }, () => "a".repeat(62)).join(".")}
`;
  const served = serve(allWell, { file: moved });
  const answers = (name: string, type: number) => {
    const { code, answers: found } = reportOf(served, `${name}.shop.example.com`, type, {}, true);
    return [code, ...found.map((each) => show(each).replaceAll(".shop.example.com.", ""))];
  };
  const redirect = "old 600 DNAME 036e65770473686f70076578616d706c6503636f6d00";
  const alias = "hidden.old 600 CNAME hidden.new";
  assert.deepEqual(answers("hidden.old", types.A), [0, redirect, alias, "hidden.new 300 A 192.0.2.5"]);
  assert.deepEqual(answers("hidden.old", types.MX), [0, redirect, alias]);
  assert.deepEqual(answers("hidden.old", types.CNAME), [0, redirect, alias]);
  assert.deepEqual(answers("hidden.old", types.ANY), [0, redirect, alias]);
  assert.deepEqual(answers("old", types.DNAME), [0, redirect]);
  assert.deepEqual(answers("old", types.A), [0]);
  assert.equal(answers("a.chain", types.A).length, 6);
  assert.deepEqual(answers("a.out", types.A).slice(2), ["a.out 300 CNAME a.example.net."]);
  assert.equal(answers("a.one", types.A).length, 5);
  assert.equal(answers("a.self", types.A)[0], 0);
  assert.deepEqual(answers(`${"b".repeat(63)}.long`, types.A).length, 2);
  assert.equal(answers(`${"b".repeat(63)}.long`, types.A)[0], rcodes.YXDOMAIN);
});

test("a DNAME above a service's name is dropped, because it would hide the service", () => {
  const names = { "www.old": { service: "orders", allow: ["west"], runsIn: ["west"] } };
  const served = serve(allWell, { file: "old DNAME new\nold TXT a\n", names });
  const [first] = reportOf(served, "www.old.shop.example.com", types.A).answers;
  assert.equal(first?.type, types.A);
  assert.equal(reportOf(served, "old.shop.example.com", types.DNAME).answers.length, 0);
});

test("a query below a delegation gets a non-authoritative referral", () => {
  const { flags, answers, authority, additional } = reportOf(
    serve(allWell, { file }),
    "x.sub.shop.example.com",
    types.A,
  );
  assert.equal(flags & 0x0400, 0);
  assert.deepEqual(
    [answers, authority.map(show), additional.map(show)],
    [
      [],
      ["sub.shop.example.com. 3600 NS ns.sub.shop.example.com."],
      ["ns.sub.shop.example.com. 3600 A 192.0.2.8"],
    ],
  );
});

test("NXDOMAIN and NODATA responses carry the SOA with a short TTL", () => {
  const served = serve(allWell, { file });
  const absent = reportOf(served, "nope.shop.example.com", types.A);
  const other = reportOf(served, "www.shop.example.com", types.MX);
  const between = reportOf(served, "b.c.shop.example.com", types.A);
  assert.deepEqual(
    [absent, other, between].map(({ code }) => code),
    [rcodes.NXDOMAIN, rcodes.NOERROR, rcodes.NOERROR],
  );
  for (const { answers, authority } of [absent, other, between]) {
    assert.deepEqual(answers, []);
    assert.deepEqual(
      authority.map(({ type, ttl }) => [type, ttl]),
      [[types.SOA, 5]],
    );
  }
});

test("a query outside the zone gets REFUSED, and a zone without a routing table gets SERVFAIL", () => {
  assert.equal(reportOf(serve(), "example.org", types.A).code, rcodes.REFUSED);
  assert.equal(reportOf(serve(), "myshop.example.com", types.A).code, rcodes.REFUSED);
  assert.equal(reportOf(serve(), "com", types.NS).code, rcodes.REFUSED);
  assert.equal(reportOf(serve(null), "www.shop.example.com", types.A).code, rcodes.SERVFAIL);
});

test("a response echoes the question with its letter case", () => {
  const question = ask("www.shop.example.com", types.A).replace("www", "WwW").replace("shop", "sHoP");
  const answer = serve().ask(question) ?? "";
  assert.equal(answer.slice(12, 38), question.slice(12, 38));
  assert.equal(read(answer).answers.length, 2);
});

test("UDP responses are limited to 512 bytes, or 1232 with EDNS, and ANY requires TCP", () => {
  const served = serve(allWell, { file });
  const size = (edns: Asked["edns"], isTcp = false) =>
    served.ask(ask("large.shop.example.com", types.TXT, edns === undefined ? {} : { edns }), undefined, {
      isTcp,
    })?.length ?? 0;
  assert.ok(size(null) <= 512 && size({ bytes: 65_535 }) <= 1232 && 1800 < size({}, true));
  assert.equal(reportOf(served, "large.shop.example.com", types.TXT).flags & 0x0200, 0x0200);
  assert.equal(reportOf(served, "shop.example.com", types.ANY).flags & 0x0200, 0x0200);
  assert.ok(5 < reportOf(served, "shop.example.com", types.ANY, {}, true).answers.length);
});

/** ISC's list of what servers get wrong: https://ednscomp.isc.org */
const probes: readonly (readonly [string, Asked, code: number, hasOpt: boolean])[] = [
  ["plain DNS", { edns: null }, rcodes.NOERROR, false],
  ["plain EDNS", {}, rcodes.NOERROR, true],
  ["a version that is unknown", { edns: { version: 1 } }, rcodes.BADVERS, true],
  ["an option that is unknown", { edns: { options: u16(100) + u16(0) } }, rcodes.NOERROR, true],
  ["a flag that is unknown", { edns: { flags: 0x0080 } }, rcodes.NOERROR, true],
  ["both unknown", { edns: { version: 1, options: u16(100) + u16(0) } }, rcodes.BADVERS, true],
  ["version and flag unknown", { edns: { version: 1, flags: 0x80 } }, rcodes.BADVERS, true],
  ["signatures wanted", { edns: { flags: 0x8000 } }, rcodes.NOERROR, true],
  ["512 bytes", { edns: { bytes: 512 } }, rcodes.NOERROR, true],
  [
    "a list of options",
    {
      edns: {
        options: `${u16(3)}${u16(0)}${u16(8)}${u16(4)}\0\x01\0\0${u16(9)}${u16(0)}${u16(10)}${u16(8)}12345678`,
      },
    },
    rcodes.NOERROR,
    true,
  ],
];

for (const [what, asked, code, hasOpt] of probes)
  test(`EDNS compliance probe: ${what}`, () => {
    const answer = reportOf(serve(), "shop.example.com", types.SOA, asked);
    assert.equal(answer.code, code);
    assert.equal(answer.opt !== null, hasOpt);
    assert.equal(answer.answers.length, code === rcodes.NOERROR ? 1 : 0);
    // Unknown flags are not echoed, the version is the server's, and the DO bit is copied.
    if (answer.opt) assert.equal(answer.opt.ttl & 0xffffff, (asked.edns?.flags ?? 0) & 0x8000);
  });

test("a message that is not a query is dropped, and a malformed query gets an error with its ID", () => {
  const served = serve();
  assert.equal(served.ask(""), null);
  assert.equal(served.ask("12345678901"), null);
  assert.equal(served.ask(ask("a", types.A, { flags: 0x8000 })), null);
  assert.equal(read(served.ask(ask("a", types.A, { flags: 0x2800 })) ?? "").code, rcodes.NOTIMP);
  const cut = served.ask(ask("www.shop.example.com", types.A).slice(0, 20)) ?? "";
  assert.deepEqual([cut.slice(0, 2), cut.length, read(cut).code], [u16(7), 12, rcodes.FORMERR]);
});

test("a valid cookie lifts the rate limit only for its own address", () => {
  const served = serve(allWell, {}, { answersPerSecond: 2 });
  const cookie = (value: string) => ({ edns: { options: u16(10) + u16(value.length) + value } });
  const first = reportOf(served, "www.shop.example.com", types.A, cookie("12345678"));
  const given = first.opt?.data.slice(4) ?? "";
  assert.equal(given.length, 24);
  const question = ask("www.shop.example.com", types.A, cookie(given));
  const answers = (from?: string) =>
    Array.from({ length: 20 }, () => served.ask(question, from)).filter(
      (each) => each !== null && read(each).answers.length > 0,
    ).length;
  assert.equal(answers(), 20);
  assert.equal(answers("203.0.113.9"), 2);
});

test("a network over its rate limit gets dropped or truncated responses, and other networks are unaffected", () => {
  const served = serve(allWell, {}, { answersPerSecond: 5 });
  const question = ask("www.shop.example.com", types.A, { edns: null });
  const answers = Array.from({ length: 25 }, (_, at) => served.ask(question, `198.51.100.${at}`));
  const whole = answers.filter((each) => each !== null && read(each).answers.length > 0);
  const cut = answers.filter((each) => each !== null && read(each).flags & 0x0200);
  assert.deepEqual([whole.length, cut.length], [5, 10]);
  for (const each of cut) assert.ok((each ?? "").length <= question.length);
  assert.equal(read(served.ask(question, "203.0.113.9") ?? "").answers.length, 2);
  assert.equal(read(served.ask(question, "198.51.100.7", { now: 1000 }) ?? "").answers.length, 2);
});

test("additional records never cause truncation", () => {
  const hosts = Array.from({ length: 12 }, (_, at) => `mail${at}`);
  const file = hosts.map((host) => `@ 300 MX 10 ${host}\n${host} 300 AAAA 2001:db8::25\n`).join("");
  const served = serve(allWell, { file });
  const short = reportOf(served, "shop.example.com", types.MX, { edns: null });
  assert.deepEqual([short.flags & 0x0200, short.answers.length, short.additional.length], [0, 12, 0]);
  assert.equal(reportOf(served, "shop.example.com", types.MX).additional.length, 12);
});
