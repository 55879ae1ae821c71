/**
 * What resolvers expect of any DNS server: the probes of RFC 8906 section 8, which ISC's EDNS compliance
 * tester also sends. `dig` queries a real edge, and Knot as a control: a probe that Knot fails would itself
 * be wrong.
 */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { generateKeyPairSync } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { promisify } from "node:util";
import { queryDnsServer } from "../../../../src/adapters/adapters.ts";
import { freePort } from "../../../../src/adapters/system/free-port.ts";
import { types, u16 } from "../../../../src/core/dns/record.ts";
import { ask, read } from "../../../core/dns/parts/ask.ts";
import { exchange, exchangeStream } from "../../../edge/dns/parts/client.ts";
import { missing, startKnot } from "../../../edge/dns/parts/peers.ts";
import { dnsOf, tableOf } from "../../../edge/dns/parts/zone.ts";
import { edgeConfig, folder, startHere, until } from "../../../edge/parts/edges.ts";
import { signed } from "../../../edge/parts/tables.ts";

const zone = "shop.example.com";
const dir = folder();
after(() => dir[Symbol.dispose]());
const [keyFile, file] = [join(dir.path, "zone.pem"), join(dir.path, "shop.zone")];
writeFileSync(keyFile, generateKeyPairSync("ed25519").privateKey.export({ type: "pkcs8", format: "pem" }));
const long = Array.from({ length: 9 }, () => `"${"x".repeat(200)}"`).join(" ");
writeFileSync(file, `long 300 TXT ${long}\n`);
const edge = await startHere(edgeConfig(dir.path, { dns: dnsOf({ file, dnssec: { keyFiles: [keyFile] } }) }));
after(() => edge[Symbol.asyncDispose]());
const port = edge.dns?.port ?? 0;
await edge.apply(signed(tableOf(1, "west", "central")));
await until(async () => read(await exchange(port, ask(zone, types.SOA))).code === 0, "the edge has a table");

interface Expected {
  readonly status?: "NOERROR" | "BADVERS" | "NOTIMP";
  /** Whether the response has the SOA record. By default it does unless there is an error. */
  readonly hasAnswer?: boolean;
  /** Whether the response has an OPT record, whose version is always 0. */
  readonly hasOpt?: boolean;
  /** Whether the response copies the DO bit. */
  readonly dnssecOk?: boolean;
}

const badVersion = { status: "BADVERS", hasOpt: true } as const;
const edns = { hasOpt: true } as const;

const probes: readonly (readonly [what: string, options: string, expected: Expected])[] = [
  ["plain DNS", "+noedns soa", {}],
  ["a type that is unknown", "+noedns type1000", { hasAnswer: false }],
  ["checking disabled", "+noedns +cd soa", {}],
  ["authentic data wanted", "+noedns +ad soa", {}],
  ["the reserved flag", "+noedns +zflag soa", {}],
  ["an operation that is unknown", "+noedns +opcode=15 +header-only soa", { status: "NOTIMP" }],
  ["TCP", "+noedns +tcp soa", {}],
  ["plain EDNS", "+nocookie +edns=0 soa", edns],
  ["EDNS over TCP", "+nocookie +edns=0 +tcp soa", edns],
  ["version 1", "+nocookie +edns=1 +noednsneg soa", badVersion],
  ["version 100", "+nocookie +edns=100 +noednsneg soa", badVersion],
  ["an unknown option", "+nocookie +edns=0 +ednsopt=100 soa", edns],
  ["an unknown option with content", "+nocookie +edns=0 +ednsopt=100:cafe soa", edns],
  ["an unknown flag", "+nocookie +edns=0 +ednsflags=0x40 soa", edns],
  ["another unknown flag", "+nocookie +edns=0 +ednsflags=0x80 soa", edns],
  ["version 1 with an unknown flag", "+nocookie +edns=1 +noednsneg +ednsflags=0x40 soa", badVersion],
  ["version 1 with an unknown option", "+nocookie +edns=1 +noednsneg +ednsopt=100 soa", badVersion],
  ["signatures", "+nocookie +edns=0 +dnssec soa", { ...edns, dnssecOk: true }],
  ["version 1 with signatures", "+nocookie +edns=1 +noednsneg +dnssec soa", badVersion],
  ["512 bytes", "+nocookie +edns=0 +dnssec +bufsize=512 +ignore soa", edns],
  ["several options", "+edns=0 +cookie +nsid +expire +subnet=0.0.0.0/0 soa", edns],
];

async function dig(at: number, options: string): Promise<string> {
  const words = `@127.0.0.1 -p ${at} +norec ${options.includes("+ad") ? "" : "+noad"} +tries=1 +time=5 ${options} ${zone}`;
  const { stdout } = await promisify(execFile)("dig", words.split(/\s+/));
  return stdout;
}

/** What is wrong with the response, or empty. */
function faultsOf(reported: string, { status = "NOERROR", ...expected }: Expected): readonly string[] {
  const hasAnswer = expected.hasAnswer ?? status === "NOERROR";
  const flags = /;; flags:([^;]*);/.exec(reported)?.[1]?.trim().split(" ") ?? [];
  const checks = {
    status: reported.includes(`status: ${status},`),
    answer:
      hasAnswer === new RegExp(`^${zone}\\.\\s+\\d+\\s+IN\\s+SOA`, "m").test(sectionOf(reported, "ANSWER")),
    authority: flags.includes("aa") || status !== "NOERROR",
    "EDNS version": (expected.hasOpt ?? false) === /EDNS: version: 0,/.test(reported),
    "reserved flags": !reported.includes("MBZ"),
    "unknown option": !/OPT=100\b/.test(reported),
    "flag DO": !expected.dnssecOk || reported.includes("flags: do;"),
  };
  return Object.entries(checks).flatMap(([what, isRight]) => (isRight ? [] : [what]));
}

function sectionOf(reported: string, name: string): string {
  return reported.split(`;; ${name} SECTION:\n`)[1]?.split("\n\n")[0] ?? "";
}

test("an edge passes the same resolver compliance probes as Knot", {
  skip: missing("dig", "knotd"),
}, async () => {
  const at = join(dir.path, "knot");
  mkdirSync(at);
  writeFileSync(join(at, "zone"), "@ 300 SOA ns hostmaster 1 60 60 60 60\n@ 300 NS ns\nns 300 A 192.0.2.1\n");
  await using knot = await startKnot(at, `zone:\n  - domain: ${zone}\n    file: zone\n`, zone);
  for (const [who, server] of [
    ["edge", port],
    ["Knot", knot.port],
  ] as const) {
    const failed = await Promise.all(
      probes.map(async ([what, options, expected]) => {
        const reported = await dig(server, options);
        const faults = faultsOf(reported, expected);
        return faults.length === 0 ? [] : [`${what}: ${faults.join(", ")}\n${reported}`];
      }),
    );
    assert.deepEqual(failed.flat(), [], `${who} fails`);
  }
});

test("an edge recognizes its DNS cookie in the client's next query", {
  skip: missing("dig"),
}, async () => {
  const reported = await dig(port, "+edns=0 +cookie=0123456789abcdef soa");
  const cookie = /COOKIE: (0123456789abcdef\w{32})/.exec(reported)?.[1];
  assert.ok(cookie, reported);
  assert.match(await dig(port, `+edns=0 +cookie=${cookie} soa`), new RegExp(`COOKIE: ${cookie} \\(good\\)`));
});

test("a response above the client's UDP size is marked as truncated, and is complete over TCP", async () => {
  const question = (bytes: number | null) =>
    ask(`long.${zone}`, types.TXT, { edns: bytes === null ? null : { bytes, flags: 0x8000 } });
  for (const [bytes, most] of [
    [null, 512],
    // Less than 512 means 512 (RFC 6891 section 6.2.3).
    [100, 512],
    [512, 512],
    [1232, 1232],
    [65_535, 1232],
  ] as const) {
    const answer = await exchange(port, question(bytes));
    const { flags, opt, answers } = read(answer);
    assert.ok(answer.length <= most, `${answer.length} bytes for a client that takes ${bytes}`);
    assert.deepEqual([flags & 0x0200, answers.length, opt !== null], [0x0200, 0, bytes !== null]);
  }
  const [whole = ""] = await exchangeStream(port, [question(512)], 1);
  assert.deepEqual([read(whole).flags & 0x0200, read(whole).answers.length], [0, 2]);
});

test("invalid EDNS gets an error, and the server keeps running", async () => {
  const good = ask(zone, types.SOA);
  const opt = good.slice(-11);
  const twice = good.slice(0, 10) + u16(2) + good.slice(12) + opt;
  // An option whose stated length exceeds the record.
  const cut = ask(zone, types.SOA, { edns: { options: u16(100) + u16(50) } });
  for (const broken of [twice, cut, good.slice(0, -3)])
    assert.equal(read(await exchange(port, broken)).code, 1);
  assert.equal(read(await exchange(port, good)).answers.length, 1);
});

test("an edge responds on all its addresses, so that IPv6-only resolvers reach it", async () => {
  const also = [{ host: "::1", port: await freePort() }];
  const stateDir = join(dir.path, "both");
  mkdirSync(stateDir);
  await using both = await startHere(edgeConfig(stateDir, { dns: dnsOf({}, { also }) }));
  await both.apply(signed(tableOf(1, "west")));
  const [server] = also;
  assert.ok(server && both.dns);
  const first = both.dns.port;
  await until(async () => read(await exchange(first, ask(zone, types.SOA))).code === 0, "it has a table");
  for (const at of [server, both.dns])
    for (const overTcp of [false, true]) {
      const reported = await queryDnsServer({ server: at, name: `www.${zone}`, type: "A", overTcp });
      assert.deepEqual(reported.kind === "answer" && reported.answers.map(({ text }) => text), ["192.0.2.1"]);
    }
});
