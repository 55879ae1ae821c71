/** Which packet loss counts against a host. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { seededRandom } from "../../../src/core/model/primitives/random.ts";
import {
  beaconPauseMs,
  hasScatteredLoss,
  measureLink,
  recordBeacon,
} from "../../../src/core/observe/links.ts";
import { noLoss, observeLoss } from "../../../src/core/observe/lossy-links.ts";
import { topology } from "../traffic/tables.ts";

const hosts = ["west", "central", "east"];

/** The second of the first verdict against west; null: none within five minutes. */
function verdictAt(
  lossOf: (link: string, second: number) => number,
  isScattered = () => false,
): number | null {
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
    evidence = observeLoss(evidence, topology, "west", links, isScattered());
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

/** The verdict if each link of west loses `share` of its beacons at random, for `forMs`. */
function verdictOnRandomLoss(seed: number, share: number, forMs = Number.POSITIVE_INFINITY) {
  const chance = seededRandom(seed, "loss");
  const beacon = { boot: "", number: 0, at: 0, roundTripMs: null };
  const names = ["west central", "west east", "central west", "east west"];
  const traces = new Map(names.map((name) => [name, recordBeacon(null, beacon)]));
  const lossOf = (link: string, second: number) => {
    while (beacon.at < second * 1000) {
      beacon.at += beaconPauseMs([...traces.values()].map((trace) => measureLink(trace, beacon.at)));
      beacon.number++;
      for (const [name, trace] of traces)
        if (forMs < beacon.at || share <= chance()) traces.set(name, recordBeacon(trace, beacon));
    }
    const trace = traces.get(link);
    return trace ? measureLink(trace, beacon.at).lostPercent : 0;
  };
  return verdictAt(lossOf, () => [...traces.values()].slice(2).some(hasScatteredLoss));
}

const verdicts = (length: number, share: number, forMs?: number) =>
  Array.from({ length }, (_, seed) => verdictOnRandomLoss(seed, share, forMs) ?? []).flat();

test("random loss of 30 % is usually found within 7 s, and a short burst is tolerated", () => {
  assert.ok(90 <= verdicts(100, 0.3).filter((second) => second <= 7).length);
  assert.deepEqual(verdicts(1, 1, 4000), []);
  assert.deepEqual(verdicts(5, 0.5, 2500), []);
});

test("random loss of 15 % is usually found within 25 s, and 5 % is tolerated", () => {
  assert.ok(90 <= verdicts(100, 0.15).filter((second) => second <= 25).length);
  assert.deepEqual(verdicts(5, 0.05), []);
});
