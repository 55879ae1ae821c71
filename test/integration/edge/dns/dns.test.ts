/** A real edge's DNS server, compared with Knot on the same zone, and queried through a real resolver. */
import assert from "node:assert/strict";
import { Resolver } from "node:dns/promises";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { setTimeout as pause } from "node:timers/promises";
import { formatName } from "../../../../src/core/dns/name.ts";
import { typeName, types } from "../../../../src/core/dns/record.ts";
import { compileZone, originOf, plainView } from "../../../../src/core/dns/service-zone.ts";
import { parseZoneFile } from "../../../../src/core/dns/zone-file.ts";
import { Aliases } from "../../../../src/edge/dns/aliases.ts";
import { ask, read, show, type Told } from "../../../core/dns/parts/ask.ts";
import { exchange, exchangeAll, exchangeStream } from "../../../edge/dns/parts/client.ts";
import { missing, startKnot, startUnbound } from "../../../edge/dns/parts/peers.ts";
import { dnsOf, tableOf, zoneConfig } from "../../../edge/dns/parts/zone.ts";
import { edgeConfig, folder, startHere, until } from "../../../edge/parts/edges.ts";
import { signed } from "../../../edge/parts/tables.ts";

const dir = folder();
after(() => dir[Symbol.dispose]());
const file = join(dir.path, "shop.zone");
const others = `$TTL 1h
mail    A 192.0.2.77
@       MX 10 mail
@       TXT "v=spf1 mx -all" "second part"
a.b.c   5m A 192.0.2.5
*.wild  A 192.0.2.9
*.wild  TXT wild
x.y.wild A 192.0.2.10
alias   CNAME www
chain   CNAME alias
abroad  CNAME www.example.org.
gone    CNAME nowhere
sub     NS ns.sub
sub     NS ns.elsewhere.org.
ns.sub  A 192.0.2.8
_sip._tcp SRV 1 2 5060 mail
svc     HTTPS 1 . alpn="h2,h3" port=8443 ipv4hint=192.0.2.1
caa     CAA 0 issue "ca.example.net"
`;
writeFileSync(file, others);
const west = await startHere(edgeConfig(join(dir.path, "west"), { dns: dnsOf({ file }) }));
const central = await startHere(
  edgeConfig(join(dir.path, "central"), { name: "edge-central", region: "central", dns: dnsOf({ file }) }),
);
after(async () => {
  await west[Symbol.asyncDispose]();
  await central[Symbol.asyncDispose]();
});
const [westPort, centralPort] = [west.dns?.port ?? 0, central.dns?.port ?? 0];

let generation = 0;
async function shift(...regions: readonly string[]): Promise<void> {
  const next = signed(tableOf(++generation, ...regions));
  for (const edge of [west, central]) assert.equal((await edge.apply(next)).kind, "applied");
  // The DNS thread receives the table after the edge has confirmed it.
  for (const edge of [west, central])
    await until(
      async () => ((await edge.state()).dns as { serial: number }[])[0]?.serial === 2 ** 20 + generation,
      "the zone follows the table",
    );
}

async function addresses(port: number, name = "www.shop.example.com"): Promise<readonly string[]> {
  const { answers } = read(await exchange(port, ask(name, types.A, { flags: 0x0100 })));
  return answers.filter(({ type }) => type === types.A).map((each) => show(each).split(" ").at(-1) ?? "");
}

test("an edge serves DNS from its current table over UDP and TCP, and reports that in its state", async () => {
  const question = ask("www.shop.example.com", types.A);
  assert.equal(read(await exchange(westPort, question)).code, 2);
  await shift("west", "central");
  await until(async () => (await addresses(westPort)).length === 2, "both regions are named");
  const reported = await exchangeStream(westPort, [question, question, question], 3);
  assert.deepEqual(
    reported.map((each) => read(each).answers.length),
    [2, 2, 2],
  );
  const { dns } = (await west.state()) as { dns: readonly { serial: number; because: string }[] };
  assert.deepEqual(
    dns.map(({ serial, because }) => [serial, because]),
    [[2 ** 20 + generation, ""]],
  );
});

test("ten thousand queries get the same responses as from Knot with the same records", {
  skip: missing("knotd"),
}, async () => {
  await shift("west", "central");
  const zone = compileZone(
    {
      plan: zoneConfig,
      records: parseZoneFile(others, originOf(zoneConfig)).records,
      table: tableOf(generation, "west", "central"),
      serialOffset: 0,
    },
    plainView,
  );
  const text = [...zone.nodes].flatMap(([name, node]) =>
    [...node.values()].flatMap(({ type, ttlSeconds, data }) =>
      data.map(
        (each) =>
          `${formatName(name)} ${ttlSeconds} ${typeName(type)} \\# ${each.length} ${Buffer.from(each, "latin1").toString("hex")}`,
      ),
    ),
  );
  const knotFolder = join(dir.path, "knot");
  mkdirSync(knotFolder);
  writeFileSync(join(knotFolder, "plain.zone"), `${text.join("\n")}\n`);
  await using knot = await startKnot(
    knotFolder,
    `zone:\n  - domain: shop.example.com\n    file: plain.zone\n`,
    "shop.example.com",
  );

  const names = [...zone.nodes.keys()].map((name) => formatName(name).slice(0, -1));
  const prefixes = ["", "", "", "x.", "x.y.", "*."];
  const kinds = [
    types.A,
    types.AAAA,
    types.NS,
    types.SOA,
    types.MX,
    types.TXT,
    types.CNAME,
    types.SRV,
    types.HTTPS,
    types.CAA,
    types.DS,
    999,
  ];
  const questions = Array.from({ length: 10_000 }, (_, at) => {
    const name = `${prefixes[at % prefixes.length]}${names[(at * 7) % names.length]}`;
    const edns = at % 3 === 0 ? null : {};
    return ask(name, kinds[(at * 5 + Math.floor(at / 997)) % kinds.length] as number, {
      edns,
      flags: at % 2 === 0 ? 0x0100 : 0,
    });
  });
  const [ours, theirs] = await Promise.all([
    exchangeAll(westPort, questions),
    exchangeAll(knot.port, questions),
  ]);
  const different = questions.flatMap((question, at) => {
    const [one, other] = [ours[at], theirs[at]].map((answer) =>
      answer ? comparable(read(answer)) : "silence",
    );
    return one === other ? [] : [`${JSON.stringify(question.slice(12))}\n  ours   ${one}\n  theirs ${other}`];
  });
  assert.deepEqual(different.slice(0, 5), [], `${different.length} differ`);
});

/** Each server chooses its own additional addresses. */
function comparable({ flags, code, answers, authority }: Told): string {
  const sorted = (records: Told["answers"]) => records.map(show).sort();
  return JSON.stringify({ flags, code, answers: sorted(answers), authority: sorted(authority) });
}

test("a region whose edges are down is removed from DNS responses without a new table", async () => {
  const stateDir = join(dir.path, "watching");
  const dying = await startHere(
    edgeConfig(join(dir.path, "dying"), { name: "edge-dying", region: "central" }),
  );
  const next = signed(tableOf(++generation, "west", "central"));
  await dying.apply(next);
  const { hostname: host, port } = new URL(dying.http);
  const entrances = { central: [{ host, port: Number(port), isPlain: true }] };
  await using watching = await startHere(edgeConfig(stateDir, { dns: dnsOf({}, { entrances }) }));
  await watching.apply(next);
  const at = watching.dns?.port ?? 0;
  try {
    // Longer than three probes: a responsive edge must not be marked as down.
    await pause(3500);
    assert.equal((await addresses(at)).length, 2);
  } finally {
    await dying[Symbol.asyncDispose]();
  }
  await until(async () => (await addresses(at)).join() === "192.0.2.1", "only west is named", 8000);
});

test("an alias has the addresses of its host, and keeps them while no DNS server responds", {
  skip: missing("knotd"),
}, async () => {
  const at = join(dir.path, "elsewhere");
  mkdirSync(at);
  const text = "@ 60 SOA ns hostmaster 1 60 60 60 60\n@ 60 NS ns\nns 60 A 192.0.2.53\ncdn 60 A 192.0.2.200\n";
  writeFileSync(join(at, "net.zone"), text);
  const zones = "zone:\n  - domain: example.net\n    file: net.zone\n";
  const elsewhere = await startKnot(at, zones, "example.net");
  const resolver = new Resolver({ timeout: 500, tries: 1 });
  resolver.setServers([`127.0.0.1:${elsewhere.port}`]);
  let changes = 0;
  const origin = originOf(zoneConfig);
  const aliases = new Aliases({ "@": "cdn.example.net" }, origin, () => changes++, resolver);
  try {
    await until(() => changes === 1, "it is found");
    const found = aliases.records.map(({ name, type, data }) => [name === origin, type, data]);
    assert.deepEqual(found, [[true, types.A, "\xc0\0\x02\xc8"]]);
    await elsewhere[Symbol.asyncDispose]();
    await aliases.refresh();
    assert.deepEqual([aliases.records.length, changes], [1, 1]);
  } finally {
    aliases.close();
    await elsewhere[Symbol.asyncDispose]();
  }
});

test("Unbound stops returning a lost region within the TTL plus one second", {
  skip: missing("unbound"),
}, async () => {
  await shift("west", "central");
  await using resolver = await startUnbound(join(dir.path, "unbound"), {
    zone: "shop.example.com",
    ports: [westPort, centralPort],
  });
  assert.equal((await addresses(resolver.port)).length, 2);
  await shift("central");
  // Unbound counts whole seconds, so it can keep a record with a TTL of 5 s for almost 6 s.
  await pause(6000);
  assert.deepEqual(await addresses(resolver.port), ["192.0.2.2"]);
});
