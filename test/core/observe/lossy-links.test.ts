/** Which packet loss counts against a host. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { noLoss, observeLoss } from "../../../src/core/observe/lossy-links.ts";
import { topology } from "../traffic/tables.ts";

const hosts = ["west", "central", "east"];

/** The second of the first verdict against west; null: none within five minutes. */
function verdictAt(lossOf: (link: string, second: number) => number): number | null {
  let evidence = noLoss;
  for (let second = 1; second <= 300; second++) {
    const links = hosts.flatMap((from) =>
      hosts.map((to) => ({
        from,
        to,
        lostPercent: lossOf(`${from} ${to}`, second),
        roundTripMs: 70,
        isBad: false,
      })),
    );
    evidence = observeLoss(evidence, topology, "west", links);
    if (evidence.verdict) return second;
  }
  return null;
}

test("only lasting loss on all of its links, and on no others, counts against a host", () => {
  assert.equal(
    verdictAt((link) => (/west/.test(link) ? 15 : 0)),
    16,
  );
  assert.equal(
    verdictAt((link) => (link.startsWith("west") ? 15 : 0)),
    40,
  );
  const harmless: Record<string, Parameters<typeof verdictAt>[0]> = {
    "light loss": (link) => (/west/.test(link) ? 5 : 0),
    "loss everywhere": () => 15,
    "one bad link": (link) => (/central/.test(link) ? 0 : 50),
    "one interruption": (link, second) => (/west/.test(link) && second <= 15 ? 50 : 0),
    "a firewall": (link) => (link.startsWith("west") ? 100 : 0),
  };
  for (const [name, lossOf] of Object.entries(harmless)) assert.equal(verdictAt(lossOf), null, name);
});
