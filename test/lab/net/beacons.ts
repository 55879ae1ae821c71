/**
 * Runs in a network namespace in place of its agent: sends and receives beacons, and prints the bad links
 * whenever they change.
 */
import { systemClock } from "../../../src/adapters/adapters.ts";
import { Beacons } from "../../../src/agent/checks/beacons.ts";
import type { Address } from "../../../src/core/model/topology.ts";
import { linkName } from "../../../src/core/observe/links.ts";

const [region = "", list = "{}"] = process.argv.slice(2);
const agents = JSON.parse(list) as Record<string, Address>;
const beacons = new Beacons({
  region,
  boot: `${process.pid}`,
  agents,
  tokens: () => ["a token that all have"],
  clock: systemClock,
});
beacons.start(agents[region] as Address, (because) => {
  throw new Error(because);
});

let before = "";
setInterval(() => {
  const links = beacons.view();
  const bad = links.filter(({ isBad }) => isBad).map(linkName);
  const now = `${links.length} ${bad.sort().join(", ")}`.trim();
  if (now !== before) console.log(now);
  before = now;
}, 100);
