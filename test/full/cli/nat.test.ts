/** Every host is behind its own NAT gateway, and none has or reaches the address that the topology gives it. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { missingForNetworks } from "../../../src/lab/scenarios/requirements.ts";
import { Installation } from "../../cli/installation/installation.ts";
import { underWrites } from "../../cli/installation/ledger.ts";
import { privateAddress } from "../../cli/installation/machines.ts";

const skip = missingForNetworks().join("; ") || false;

test("hosts behind NAT join, fail over and rejoin after a reboot", { skip }, async (t) => {
  using site = new Installation(["west", "east", "north"]);
  const { machines } = site;
  await machines.connect(site.home);
  // East has a load balancer for incoming connections, and another address for outgoing ones.
  const egress = machines.address("east").replace(/2$/, "9");
  machines.putBehindNat("west");
  machines.putBehindNat("east", egress);
  machines.putBehindNat("north");
  const listen = (name: string, local = privateAddress) => `--listen=${machines.address(name)}=${local}`;

  await site.init(listen("west"), "--peer-networks", egress);
  await assert.rejects(site.join("west", "east"), /add --listen \S+=192\.168\.7\.2/);
  await site.join("west", "east", "east", listen("east", "0.0.0.0"));
  await site.join("west", "north", "north", listen("north"), "--peer-networks", egress);
  await site.untilHealthy("east");
  const { stdout } = await site.run("east", "status", "--json");
  assert.equal(JSON.parse(stdout).region, "east", "a command reaches the agent of its own host");

  const result = await underWrites([site.databaseUrl("east"), site.databaseUrl("west")], async () => {
    await machines.powerOff(["west"]);
    await site.until("east", "east is primary", ({ primary }) => primary?.region === "east");
    machines.heal();
    site.boot("west");
    await site.untilHealthy("west");
  });
  t.diagnostic(JSON.stringify(result));
  assert.deepEqual([result.lost, result.bySecondWriter, result.primaries], [0, 0, ["pg-west", "pg-east"]]);
  site.hasPassed = true;
});
