/** Region selection by client network, and the scope of EDNS Client Subnet responses. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { types, u16 } from "../../../src/core/dns/record.ts";
import { serialFor } from "../../../src/core/dns/service-zone.ts";
import { ask, read, show } from "./parts/ask.ts";
import { allWell, serve } from "./parts/served.ts";

const near = [
  { network: "10.1.0.0/16", regions: ["central", "west"] },
  { network: "10.0.0.0/8", regions: ["west"] },
];

const subnet = (bits: number, ...bytes: readonly number[]) => {
  const value = `\0\x01${String.fromCharCode(bits)}\0${String.fromCharCode(...bytes)}`;
  return { edns: { options: u16(8) + u16(value.length) + value } };
};

function addressesFor(served: ReturnType<typeof serve>, from: string, asked = {}) {
  const { answers, opt } = read(served.ask(ask("www.shop.example.com", types.A, asked), from) ?? "");
  return { addresses: answers.map((each) => show(each).split(" ").at(-1)), scope: opt?.data.charCodeAt(7) };
}

test("a resolver is sent to the region that is nearest to it, while that one serves", () => {
  const served = serve(allWell, { near });
  assert.deepEqual(addressesFor(served, "10.1.2.3").addresses, ["192.0.2.2"]);
  assert.deepEqual(addressesFor(served, "10.2.2.3").addresses, ["192.0.2.1"]);
  assert.equal(addressesFor(served, "192.0.2.200").addresses.length, 2);
  const failing = serve({ targets: { west: 1, east: 1 } }, { near });
  assert.deepEqual(addressesFor(failing, "10.1.2.3").addresses, ["192.0.2.1"]);
});

test("the client subnet takes precedence over the resolver's address, and the scope is as wide as possible", () => {
  const served = serve(allWell, { near });
  assert.deepEqual(addressesFor(served, "192.0.2.200", subnet(24, 10, 1, 2)), {
    addresses: ["192.0.2.2"],
    scope: 16,
  });
  // 10.2.0.0 differs from 10.1.0.0 in the 15th bit.
  assert.deepEqual(addressesFor(served, "192.0.2.200", subnet(24, 10, 2, 2)), {
    addresses: ["192.0.2.1"],
    scope: 15,
  });
  // A resolver that hides its clients' subnet is located by its own address, with a global scope.
  assert.deepEqual(addressesFor(served, "10.1.2.3", subnet(0)), { addresses: ["192.0.2.2"], scope: 0 });
});

test("a response that does not depend on the client has scope 0", () => {
  assert.equal(addressesFor(serve(), "192.0.2.200", subnet(24, 10, 1, 2)).scope, 0);
});

test("an invalid client subnet gets FORMERR", () => {
  for (const broken of [subnet(24, 10, 1), subnet(33, 10, 1, 2, 3, 4), subnet(20, 10, 1, 255)])
    assert.equal(read(serve().ask(ask("www.shop.example.com", types.A, broken)) ?? "").code, 1);
});

test("sovereignty limits apply to DNS responses", () => {
  const sovereignty = {
    limits: [{ when: { kind: "network" as const, cidr: "10.0.0.0/8" }, regions: ["east"] }],
    others: "allow" as const,
  };
  const served = serve({ ...allWell, route: { traffic: { sovereignty } } }, { near });
  assert.deepEqual(addressesFor(served, "10.1.2.3").addresses, ["192.0.2.3"]);
  assert.equal(addressesFor(served, "192.0.2.200").addresses.length, 2);
});

test("weights distribute responses to a precision of 1 in 64", () => {
  const served = serve({ targets: { west: 3, central: 1 } });
  const found = Array.from({ length: 64 }, () => addressesFor(served, "192.0.2.200").addresses);
  assert.ok(found.every(({ length }) => length === 1));
  assert.equal(found.filter(([address]) => address === "192.0.2.1").length, 48);
});

test("a partly drained region appears in proportion to its remaining weight", () => {
  const target = (region: string) => ({ region, url: `http://${region}`, healthPath: "/", weight: 1 });
  const targets = [{ ...target("west"), keeps: 1 / 3 }, target("central")];
  const served = serve({ ...allWell, route: { targets } });
  const found = Array.from({ length: 64 }, () => addressesFor(served, "192.0.2.200").addresses);
  assert.equal(found.filter(([address]) => address === "192.0.2.1").length, 16);
});

test("serial numbers increase with epoch and generation, and wrap after 4096 failovers", () => {
  const rises = (a: number, b: number) => (b - a + 2 ** 32) % 2 ** 32 < 2 ** 31 && a !== b;
  const tables = [
    [1, 1],
    [1, 2],
    [2, 1],
    [2, 900_000],
    [2000, 900_001],
    [4000, 900_002],
    [4096, 900_003],
    [4097, 1],
  ] as const;
  const serials = tables.map(([epoch, generation]) => serialFor({ epoch, generation }, 2_026_010_101));
  for (const [at, serial] of serials.slice(1).entries())
    assert.ok(rises(serials[at] as number, serial), `${tables[at]} -> ${tables[at + 1]}`);
});
