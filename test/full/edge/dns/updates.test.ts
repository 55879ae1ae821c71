/** Dynamic updates of Knot and BIND by several writers, one of which is late. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { types } from "../../../../src/core/dns/record.ts";
import { compileZone, originOf, plainView, serviceNamesOf } from "../../../../src/core/dns/service-zone.ts";
import { signMessage } from "../../../../src/core/dns/tsig.ts";
import { writeUpdate, writeUpdates } from "../../../../src/core/dns/update.ts";
import { DynamicUpdates } from "../../../../src/edge/dns/dynamic-updates.ts";
import { hmac } from "../../../../src/edge/dns/keys.ts";
import { queryOverTcp } from "../../../../src/host/network/dns-stream.ts";
import { ask, read, show } from "../../../core/dns/parts/ask.ts";
import { exchange } from "../../../edge/dns/parts/client.ts";
import { missing, type Peer, startBind, startKnot } from "../../../edge/dns/parts/peers.ts";
import { dnsOf, tableOf, zoneConfig } from "../../../edge/dns/parts/zone.ts";
import { edgeConfig, folder, startProcess, until } from "../../../edge/parts/edges.ts";
import { signed } from "../../../edge/parts/tables.ts";

const dir = folder();
after(() => dir[Symbol.dispose]());
const secret = Buffer.from("a secret that only tests have ..").toString("base64");
const keyFile = join(dir.path, "update.key");
writeFileSync(keyFile, `hmac-sha256:update:${secret}\n`);
const zoneText = `$ORIGIN example.com.
$TTL 300
@ SOA ns hostmaster 1 3600 600 86400 5
@ NS ns
ns A 192.0.2.53
other.shop A 192.0.2.99
`;

function knot(at: string): Promise<Peer> {
  mkdirSync(at);
  writeFileSync(join(at, "example.zone"), zoneText);
  const zones = `key:
  - id: update
    algorithm: hmac-sha256
    secret: ${secret}
acl:
  - id: update
    key: update
    action: update
zone:
  - domain: example.com
    file: example.zone
    acl: update
`;
  return startKnot(at, zones, "example.com");
}

function bind(at: string, more = ""): Promise<Peer> {
  mkdirSync(at);
  writeFileSync(join(at, "example.zone"), zoneText + more);
  const zones = `key "update" { algorithm hmac-sha256; secret "${secret}"; };
zone "example.com" { type primary; file "example.zone"; allow-update { key update; }; };`;
  return startBind(at, zones, "example.com");
}

/** One name for each of a shop's customers, which is more than fits into one message. */
const customers = Array.from({ length: 600 }, (_, at) => `customer-${at}`);

async function addresses(port: number, name: string): Promise<string> {
  const { answers } = read(await exchange(port, ask(name, types.A)));
  return answers
    .map((each) => show(each).split(" ").at(-1))
    .sort()
    .join();
}

test("a conflicting CNAME is reported, and the addresses are written once it is removed", {
  skip: missing("named", "nsupdate"),
}, async () => {
  await using server = await bind(join(dir.path, "alias"), "www.shop CNAME other.shop\n");
  const nsupdate = (text: string) =>
    execFileSync("nsupdate", ["-y", `hmac-sha256:update:${secret}`], {
      input: `server 127.0.0.1 ${server.port}\nzone example.com\n${text}\nsend\n`,
    });
  const updates = new DynamicUpdates({
    server: { host: "127.0.0.1", port: server.port },
    zone: originOf({ domain: "example.com" }),
    key: { name: "\x06update\0", hash: "sha256", secret },
    names: serviceNamesOf(zoneConfig),
  });
  const table = tableOf(1, "central");
  const zone = compileZone({ plan: zoneConfig, records: [], table, serialOffset: 0 }, plainView);
  await assert.rejects(
    updates.sync(zone, table),
    /^Error: www\.shop\.example\.com has a CNAME .*remove the CNAME record/,
  );
  assert.equal(await addresses(server.port, "shop.example.com"), "192.0.2.2");
  nsupdate("update delete www.shop.example.com CNAME");
  await updates.sync(zone, table);
  assert.equal(await addresses(server.port, "www.shop.example.com"), "192.0.2.2");
});

for (const [name, program, start] of [
  ["Knot", "knotd", knot],
  ["BIND", "named", (at: string) => bind(at)],
] as const)
  test(`${name} accepts 600 names in several messages, and another edge finishes an interrupted update`, {
    skip: missing(program),
  }, async () => {
    await using server = await start(join(dir.path, `${program}-many`));
    const plan = {
      ...zoneConfig,
      names: Object.fromEntries(customers.map((each) => [each, zoneConfig.names.www as object])),
    } as typeof zoneConfig;
    const key = { name: "\x06update\0", hash: "sha256", secret } as const;
    const zone = originOf({ domain: "example.com" });
    const writer = () =>
      new DynamicUpdates({
        server: { host: "127.0.0.1", port: server.port },
        zone,
        key,
        names: serviceNamesOf(plan),
      });
    const wanted = (generation: number, ...regions: readonly string[]) => {
      const table = tableOf(generation, ...regions);
      return [compileZone({ plan, records: [], table, serialOffset: 0 }, plainView), table] as const;
    };
    const lead = async () => {
      const found = new Set<string>();
      for (let at = 0; at < customers.length; at += 50)
        found.add(await addresses(server.port, `${customers[at]}.shop.example.com`));
      return found;
    };
    await writer().sync(...wanted(1, "west", "central"));
    assert.deepEqual([...(await lead())], ["192.0.2.1,192.0.2.2"]);

    const [from, mark] = wanted(2, "central");
    const before = { epoch: mark.epoch, generation: 1 };
    const [first] = writeUpdates({ id: 7, zone, names: serviceNamesOf(plan), from, mark, before });
    assert.ok(first);
    const { message } = signMessage(writeUpdate(first), key, Math.floor(Date.now() / 1000), hmac);
    await queryOverTcp({ host: "127.0.0.1", port: server.port }, message, 3000);
    assert.equal((await lead()).size, 2);
    await writer().sync(...wanted(1, "west"));
    assert.equal((await lead()).size, 2);
    await writer().sync(from, mark);
    assert.deepEqual([...(await lead())], ["192.0.2.2"]);
  });

for (const [name, program, start] of [
  ["Knot", "knotd", knot],
  ["BIND", "named", (at: string) => bind(at)],
] as const)
  test(`${name} accepts each change once, and refuses a suspended writer that resumes with an old table`, {
    skip: missing(program),
  }, async () => {
    await using server = await start(join(dir.path, program));
    const updates = [{ address: { host: "127.0.0.1", port: server.port }, keyFile, zone: "example.com" }];
    const writer = (as: string) => {
      const stateDir = join(dir.path, `${program}-${as}`);
      mkdirSync(stateDir);
      return startProcess(
        edgeConfig(stateDir, { name: as, http: null, dns: { ...dnsOf({ updates }), listen: null } }),
      );
    };
    await using one = await writer("one");
    await using other = await writer("other");
    const apply = (edge: typeof one, generation: number, ...regions: readonly string[]) =>
      edge.apply(signed(tableOf(generation, ...regions)));
    const www = () => addresses(server.port, "www.shop.example.com");

    await Promise.all([apply(one, 1, "west", "central"), apply(other, 1, "west", "central")]);
    const troubleOf = async (edge: typeof one) =>
      ((await edge.state()) as { dns: { updates: { because: string }[] }[] }).dns[0]?.updates[0]?.because;
    const isWritten = async () => (await troubleOf(one)) === "" && (await troubleOf(other)) === "";
    await until(isWritten, "both have written").catch(async (error: Error) => {
      throw new Error(
        `${error.message}: ${await troubleOf(one)}; ${await troubleOf(other)}\n${server.log()}`,
      );
    });
    assert.equal(await www(), "192.0.2.1,192.0.2.2");
    let isAsking = true;
    const seen: string[] = [];
    const watching = (async () => {
      while (isAsking) seen.push(await www());
    })();
    // It is frozen while it has an old table, and resumes after a newer one exists.
    other.child.kill("SIGSTOP");
    const late = apply(other, 2, "west");
    await apply(one, 3, "central");
    await until(async () => (await www()) === "192.0.2.2", "only central is named");
    const from = seen.length;
    other.child.kill("SIGCONT");
    assert.equal((await late).kind, "applied");
    await until(async () => (await troubleOf(other)) === "", "the late writer is at peace");
    isAsking = false;
    await watching;
    assert.deepEqual([...new Set(seen.slice(from))], ["192.0.2.2"]);
    assert.ok(!seen.includes(""), "an empty response was seen");
    assert.equal(await addresses(server.port, "other.shop.example.com"), "192.0.2.99");
  });
