/** Secondaries receive NOTIFY from the address that they know as their primary. */
import assert from "node:assert/strict";
import { createSocket } from "node:dgram";
import { once } from "node:events";
import type { AddressInfo } from "node:net";
import { test } from "node:test";
import { compileZone, plainView } from "../../../src/core/dns/service-zone.ts";
import { Notifier } from "../../../src/edge/dns/notifier.ts";
import { tableOf, zoneConfig } from "./parts/zone.ts";

const key = { name: "\x01k\0", hash: "sha256", secret: "c2VjcmV0" };
const zone = compileZone(
  { plan: zoneConfig, records: [], table: tableOf(1, "west"), serialOffset: 0 },
  plainView,
);

for (const [from, expected] of [
  ["127.0.0.2", "127.0.0.2"],
  ["0.0.0.0", "127.0.0.1"],
  // An address that this host does not have, as behind a port redirect.
  ["192.0.2.1", "127.0.0.1"],
  ["::1", "127.0.0.1"],
] as const)
  test(`an edge that listens on ${from} notifies from ${expected}`, async (t) => {
    const secondary = createSocket("udp4").bind(0, "127.0.0.1");
    t.after(() => secondary.close());
    await once(secondary, "listening");
    const { port } = secondary.address() as AddressInfo;
    new Notifier(from).notify(zone, { host: "127.0.0.1", port }, key);
    const [message, sender] = (await once(secondary, "message")) as [Buffer, AddressInfo];
    assert.equal(sender.address, expected);
    // Confirmed: it is not sent again.
    await new Promise((resolve) => secondary.send(message, sender.port, sender.address, resolve));
  });
