/** When a connection through a third region's edge is closed. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Paths } from "../../src/edge/links/paths.ts";
import { RelayClient } from "../../src/host/instances/relay-client.ts";
import { LiveTrust } from "../../src/host/trust/live-trust.ts";
import { table } from "./parts/tables.ts";

const relayIn = (region: string) => ({ region, admin: { host: region, port: 1 } });

test("a relayed connection stays open while its relay is briefly unresponsive, although another relay is available", () => {
  const paths = new Paths(new RelayClient(new LiveTrust(null)));
  const writer = { member: "pg", region: "west", gate: { host: "west", port: 2 } };
  const sites = ["east", "north"].map((region) => ({ region, agents: [], edges: [], stores: ["db"] }));
  paths.applyTable(table(1, { services: {}, stores: { db: { epoch: 1, changing: false, writer } }, sites }));
  const statusOf = (silent: string[], cut: string[]) => {
    paths.update({ silent, cut, detours: { west: [relayIn("north")] } }, "");
    return paths.statusOf(relayIn("east"), "west:2", "west");
  };
  assert.equal(statusOf(["west", "east"], ["west"]), "current");
  assert.equal(statusOf(["west", "east"], ["west", "east"]), "broken");
  assert.equal(statusOf(["west"], ["west"]), "broken", "the relay responds, but has lost the destination");
  assert.equal(statusOf([], []), "outdated");
});
