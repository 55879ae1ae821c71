/** The DNS cache keeps resolved addresses through resolver failures. */
import assert from "node:assert/strict";
import dns, { type LookupAddress } from "node:dns";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import test from "node:test";
import { DnsCache, installDnsCache, loadDnsCache, type Resolve } from "../../src/host/network/dns-cache.ts";
import { temporaryDirectory } from "../temporary-directory.ts";

const west = [{ address: "10.1.0.7", family: 4 }];
const both = [...west, { address: "fd00::7", family: 6 }];

test("a cached name resolves immediately, and is refreshed in the background", async () => {
  const resolver = new Resolver();
  const names = new DnsCache(null, resolver.resolve);
  resolver.says = both;
  assert.deepEqual(await lookUp(names, "west.test", { all: true }), both);
  assert.deepEqual(await lookUp(names, "west.test", {}), "10.1.0.7");
  assert.deepEqual(await lookUp(names, "west.test", { family: 6 }), "fd00::7");
  resolver.says = [{ address: "10.1.0.8", family: 4 }];
  await settled();
  assert.deepEqual(
    await lookUp(names, "west.test", {}),
    "10.1.0.7",
    "it moved, and who connects now learns it",
  );
  await settled();
  assert.deepEqual(await lookUp(names, "west.test", {}), "10.1.0.8");
});

test("a command uses the local agent's cached address while DNS servers are unresponsive", async (t) => {
  const file = join(temporaryDirectory(t), "names.json");
  writeFileSync(file, JSON.stringify({ "west.test": west }));
  const own = dns.lookup;
  t.after(() => {
    dns.lookup = own;
  });
  dns.lookup = (() => undefined) as unknown as typeof dns.lookup;
  loadDnsCache(file);
  const found = await new Promise((done) => {
    dns.lookup("west.test", { all: true }, (_, addresses) => done(addresses));
  });
  assert.deepEqual(found, west);
});

test("NAMES-4: a starting process gets the new address of a host that has moved, or the stored one if DNS hangs", async (t) => {
  const file = join(temporaryDirectory(t), "names.json");
  writeFileSync(file, JSON.stringify({ "west.test": west }));
  assert.equal(await lookUp(new DnsCache(file, () => undefined), "west.test", {}), "10.1.0.7");
  const moved: Resolve = (_host, _options, respond) =>
    setTimeout(respond, 5, null, [{ address: "10.1.0.8", family: 4 }]);
  assert.equal(await lookUp(new DnsCache(file, moved), "west.test", {}), "10.1.0.8");
});

test("a failed lookup does not remove a cached address", async () => {
  const resolver = new Resolver();
  const names = new DnsCache(null, resolver.resolve);
  resolver.says = west;
  names.learn(["west.test", "10.9.9.9"]);
  await settled();
  resolver.says = "SERVFAIL";
  for (let round = 0; round < 3; round++) {
    assert.deepEqual(await lookUp(names, "west.test", {}), "10.1.0.7");
    await settled();
  }
  await assert.rejects(lookUp(names, "east.test", {}), /SERVFAIL/, "nobody ever found it");
  await assert.rejects(lookUp(names, "west.test", { family: 6 }), /no address of west\.test/);
});

test("a hung resolver delays no cached lookup, and is queried only once", async () => {
  const resolver = new Resolver();
  const names = new DnsCache(null, resolver.resolve);
  resolver.says = west;
  await lookUp(names, "west.test", {});
  await settled();
  resolver.says = "hangs";
  const asked = resolver.asked;
  for (let round = 0; round < 3; round++) assert.equal(await lookUp(names, "west.test", {}), "10.1.0.7");
  assert.equal(resolver.asked - asked, 1);
  resolver.release(both);
  assert.deepEqual(await lookUp(names, "west.test", { all: true }), both);
});

test("at most two lookups run at a time, and a third waits unless it is cached", async () => {
  const resolver = new Resolver();
  const names = new DnsCache(null, resolver.resolve);
  resolver.says = west;
  await lookUp(names, "known.test", {});
  await settled();
  resolver.says = "hangs";
  const asked = resolver.asked;
  const waiting = ["a.test", "b.test", "c.test"].map((name) => lookUp(names, name, {}));
  assert.equal(await lookUp(names, "known.test", {}), "10.1.0.7");
  assert.equal(resolver.asked - asked, 2);
  resolver.says = west;
  resolver.release(west);
  assert.deepEqual(await Promise.all(waiting), ["10.1.0.7", "10.1.0.7", "10.1.0.7"]);
});

test("an address needs no resolver", async () => {
  const resolver = new Resolver();
  const names = new DnsCache(null, resolver.resolve);
  assert.equal(await lookUp(names, "10.9.9.9", {}), "10.9.9.9");
  assert.deepEqual(await lookUp(names, "::1", { all: true }), [{ address: "::1", family: 6 }]);
  assert.equal(resolver.asked, 0);
});

test("the cache persists for processes that start during a DNS outage, and a corrupt file is ignored", async (t) => {
  const file = join(temporaryDirectory(t), "names.json");
  const resolver = new Resolver();
  resolver.says = both;
  await lookUp(new DnsCache(file, resolver.resolve), "west.test", {});
  resolver.says = "SERVFAIL";
  assert.equal(await lookUp(new DnsCache(file, resolver.resolve), "west.test", {}), "10.1.0.7");
  const whole = readFileSync(file, "utf8");
  for (const torn of [
    whole.slice(0, -9),
    '{"west.test": [{"address": "x", "family": 4}]}',
    "\0\0\0\0",
    "null",
  ]) {
    writeFileSync(file, torn);
    await assert.rejects(lookUp(new DnsCache(file, resolver.resolve), "west.test", {}), /SERVFAIL/, torn);
  }
});

test("reordered addresses do not rewrite the cache file", async (t) => {
  const file = join(temporaryDirectory(t), "names.json");
  const resolver = new Resolver();
  const names = new DnsCache(file, resolver.resolve);
  resolver.says = both;
  await lookUp(names, "west.test", {});
  const before = readFileSync(file, "utf8");
  resolver.says = both.toReversed();
  await lookUp(names, "west.test", {});
  await settled();
  assert.equal(await lookUp(names, "west.test", {}), "fd00::7");
  assert.equal(readFileSync(file, "utf8"), before);
});

test("every connection in the process uses the installed cache", async (t) => {
  const own = dns.lookup;
  t.after(() => {
    dns.lookup = own;
  });
  const server = createServer((socket) => socket.end("here"));
  t.after(() => server.close());
  server.listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address() as { port: number };
  const file = join(temporaryDirectory(t), "names.json");
  writeFileSync(file, JSON.stringify({ "west.invalid": [{ address: "127.0.0.1", family: 4 }] }));
  installDnsCache(file, ["west.invalid"]);
  const socket = connect(port, "west.invalid");
  const [received] = await once(socket, "data");
  assert.equal(String(received), "here");
});

/** Responds immediately, or when the test releases it. */
class Resolver {
  says: readonly LookupAddress[] | "SERVFAIL" | "hangs" = "SERVFAIL";
  asked = 0;
  #held: ((addresses: readonly LookupAddress[]) => void)[] = [];

  readonly resolve: Resolve = (_host, _options, answer) => {
    this.asked++;
    const { says } = this;
    if (says === "hangs") this.#held.push((addresses) => answer(null, addresses));
    else if (says === "SERVFAIL") setImmediate(answer, new Error("SERVFAIL"), []);
    else setImmediate(answer, null, says);
  };

  release(addresses: readonly LookupAddress[]): void {
    for (const one of this.#held.splice(0)) one(addresses);
  }
}

function lookUp(names: DnsCache, host: string, options: object): Promise<unknown> {
  return new Promise((resolve, reject) =>
    names.lookup(host, options, (error, found) => (error ? reject(error) : resolve(found))),
  );
}

/** Waits until all lookups that followed a response have completed. */
async function settled(): Promise<void> {
  for (let turn = 0; turn < 3; turn++) await new Promise(setImmediate);
}
