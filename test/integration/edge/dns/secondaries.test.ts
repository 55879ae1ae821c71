/** Third-party secondaries follow every change of the zone, and respond while all edges are down. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { generateKeyPairSync } from "node:crypto";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { queryZoneKeys } from "../../../../src/adapters/survey/dns-queries.ts";
import { freePort } from "../../../../src/adapters/system/free-port.ts";
import { parseName } from "../../../../src/core/dns/name.ts";
import { types } from "../../../../src/core/dns/record.ts";
import { keyTagOf } from "../../../../src/core/dns/sign.ts";
import { ask, read, show } from "../../../core/dns/parts/ask.ts";
import { exchange, exchangeStream } from "../../../edge/dns/parts/client.ts";
import { missing, type Peer, startBind, startKnot, startUnbound } from "../../../edge/dns/parts/peers.ts";
import { dnsOf, tableOf } from "../../../edge/dns/parts/zone.ts";
import { edgeConfig, folder, startHere, startProcess, until } from "../../../edge/parts/edges.ts";
import { signed } from "../../../edge/parts/tables.ts";

const zone = "shop.example.com";
const dir = folder();
after(() => dir[Symbol.dispose]());
const secret = Buffer.from("a secret that only tests have ..").toString("base64");
const keyFile = join(dir.path, "tsig.key");
const key = `key "transfer" {\n\talgorithm hmac-sha256;\n\tsecret "${secret}";\n};\n`;
writeFileSync(keyFile, key);
const pemFile = join(dir.path, "zone.pem");
writeFileSync(pemFile, generateKeyPairSync("ed25519").privateKey.export({ type: "pkcs8", format: "pem" }));

const [port, knotNotify] = [await freePort(), await freePort()];
const file = join(dir.path, "shop.zone");
writeFileSync(
  file,
  "mail A 192.0.2.77\n*.wild A 192.0.2.9\nalias CNAME www\nold 60 DNAME wild\ngone DNAME mail\nsub NS ns.sub\nns.sub A 192.0.2.8\na.b.c TXT deep\n_tcp.*.wild A 192.0.2.10\n",
);

const edge = await startProcess(
  edgeConfig(join(dir.path), {
    dns: {
      ...dnsOf({
        file,
        dnssec: { keyFiles: [pemFile] },
        secondaries: [{ name: "ns.example.net", address: { host: "127.0.0.1", port: knotNotify }, keyFile }],
      }),
      listen: { host: "127.0.0.1", port },
    },
  }),
);
after(() => edge[Symbol.asyncDispose]());

let generation = 0;
async function shift(...regions: readonly string[]): Promise<void> {
  assert.equal((await edge.apply(signed(tableOf(++generation, ...regions)))).kind, "applied");
}

async function addresses(at: number, name = `www.${zone}`): Promise<string> {
  const { answers } = read(await exchange(at, ask(name, types.A)));
  return answers
    .map((each) => show(each).split(" ").at(-1))
    .sort()
    .join();
}

await shift("west", "central");
await until(async () => (await addresses(port)) !== "", "the edge responds");

const knotZone = `key:
  - id: transfer
    algorithm: hmac-sha256
    secret: ${secret}
remote:
  - id: edge
    address: 127.0.0.1@${port}
    key: transfer
acl:
  - id: notify
    key: transfer
    action: notify
zone:
  - domain: ${zone}
    master: edge
    acl: notify
`;

test("a zone transfer requires the TSIG key", async () => {
  for (const type of [types.AXFR, types.IXFR]) {
    const [answer = ""] = await exchangeStream(port, [ask(zone, type)], 1);
    assert.deepEqual([read(answer).code, read(answer).answers.length], [5, 0]);
  }
});

test("a validating resolver accepts records, denials of existence and an unsigned delegation", {
  skip: missing("unbound"),
}, async () => {
  const { answers } = read(await exchange(port, ask(zone, types.DNSKEY)));
  const data = answers[0]?.data ?? "";
  const anchor = `${zone}. DNSKEY 257 3 15 ${Buffer.from(data.slice(4), "latin1").toString("base64")}`;
  await using resolver = await startUnbound(join(dir.path, "unbound"), { zone, ports: [port], anchor });
  const cases = [
    [`www.${zone}`, types.A, 0, 2],
    [`alias.${zone}`, types.A, 0, 3],
    [`x.wild.${zone}`, types.A, 0, 1],
    [`x.wild.${zone}`, types.MX, 0, 0],
    [`x.old.${zone}`, types.A, 0, 3],
    [`x.gone.${zone}`, types.A, 3, 2],
    [`old.${zone}`, types.DNAME, 0, 1],
    [`old.${zone}`, types.A, 0, 0],
    [`_tcp.*.wild.${zone}`, types.A, 0, 1],
    [`nope.${zone}`, types.A, 3, 0],
    [`b.c.${zone}`, types.A, 0, 0],
    [`www.${zone}`, types.MX, 0, 0],
    [zone, types.SOA, 0, 1],
  ] as const;
  for (const [name, type, code, count] of cases) {
    const reported = read(await exchange(resolver.port, ask(name, type, { flags: 0x0120 }), 5000));
    const found = reported.answers.filter((record) => record.type !== types.RRSIG).length;
    // 0x20 is AD: the resolver has validated the response.
    assert.deepEqual(
      [reported.code, found, reported.flags & 0x20],
      [code, count, 0x20],
      `${name} ${type}: ${resolver.log()}`,
    );
  }
  assert.ok(keyTagOf(data) > 0 && parseName(zone) !== null);
});

test("a zone signed with an RSA key validates too", {
  skip: missing("unbound"),
}, async () => {
  const rsaFile = join(dir.path, "rsa.pem");
  const { privateKey } = generateKeyPairSync("rsa", { modulusLength: 2048 });
  writeFileSync(rsaFile, privateKey.export({ type: "pkcs8", format: "pem" }));
  const stateDir = join(dir.path, "rsa");
  mkdirSync(stateDir);
  const dns = dnsOf({ file, dnssec: { keyFiles: [rsaFile] } });
  await using signing = await startHere(edgeConfig(stateDir, { dns }));
  await signing.apply(signed(tableOf(1, "west")));
  const server = signing.dns ?? { host: "", port: 0 };
  await until(async () => (await addresses(server.port)) !== "", "it responds");
  const [key] = await queryZoneKeys(server, zone);
  const stub = { zone, ports: [server.port], anchor: `${zone}. DS ${key?.ds}` };
  await using resolver = await startUnbound(join(dir.path, "unbound-rsa"), stub);
  for (const [name, code] of [
    ["www", 0],
    ["nope", 3],
  ] as const) {
    const reported = read(
      await exchange(resolver.port, ask(`${name}.${zone}`, types.A, { flags: 0x0120 }), 5000),
    );
    assert.deepEqual([reported.code, reported.flags & 0x20], [code, 0x20], resolver.log());
  }
});

/** `say`: how the server is notified of a change. */
async function follows(peer: Peer): Promise<void> {
  for (const regions of [["central"], ["west"], ["west", "central"]]) {
    await shift(...regions);
    const expected = regions.map((region) => (region === "west" ? "192.0.2.1" : "192.0.2.2")).join();
    await until(
      async () => (await addresses(peer.port)) === expected,
      `${expected} at the secondary\n${peer.log()}`,
      20_000,
    );
  }
}

test("Knot and BIND follow each change by IXFR, and respond while the edge is down", {
  skip: missing("knotd"),
}, async () => {
  await using knot = await startKnot(join(dir.path, "knot"), knotZone, zone, knotNotify);
  const bindZone = `key "transfer" { algorithm hmac-sha256; secret "${secret}"; };
zone "${zone}" { type secondary; primaries { 127.0.0.1 port ${port} key transfer; }; file "copy.zone"; masterfile-format text; };`;
  const bind = missing("named") ? null : await startBind(join(dir.path, "bind"), bindZone, zone);
  try {
    await follows(knot);
    assert.match(knot.log(), /IXFR, incoming.*finished/);
    const last = await addresses(port);
    const redirected = await addresses(port, `x.old.${zone}`);
    assert.match(redirected, /192\.0\.2\.9,x\.wild/);
    if (bind)
      await until(
        async () => (await addresses(bind.port)) === last,
        `BIND has it too\n${bind.log()}`,
        90_000,
      );
    edge.child.kill("SIGKILL");
    for (const peer of [knot, bind]) {
      if (!peer) continue;
      assert.equal(await addresses(peer.port), last);
      assert.equal(await addresses(peer.port, `x.old.${zone}`), redirected);
    }
    if (!missing("delv")) {
      const anchors = join(dir.path, "anchors");
      const { answers } = read(await exchange(knot.port, ask(zone, types.DNSKEY)));
      const data = Buffer.from(answers[0]?.data.slice(4) ?? "", "latin1").toString("base64");
      writeFileSync(anchors, `trust-anchors { "${zone}." static-key 257 3 15 "${data}"; };`);
      const reported = execFileSync(
        "delv",
        ["@127.0.0.1", "-p", String(knot.port), "-a", anchors, `+root=${zone}`, `www.${zone}`, "A"],
        { encoding: "utf8" },
      );
      assert.match(reported, /fully validated/);
    }
  } finally {
    await bind?.[Symbol.asyncDispose]();
  }
});
