/** Which packet loss counts against a host. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { seededRandom } from "../../../src/core/model/primitives/random.ts";
import {
  beaconPauseMs,
  hasScatteredLoss,
  measureLink,
  recentDrops,
  recordBeacon,
} from "../../../src/core/observe/links.ts";
import { type LossSigns, noLoss, observeLoss } from "../../../src/core/observe/lossy-links.ts";
import { topology } from "../traffic/tables.ts";

const hosts = ["west", "central", "east"];

/** The second of the first verdict against west; null: none within five minutes. */
function verdictAt(
  lossOf: (link: string, second: number) => number,
  signs = (): LossSigns => ({ isScattered: false, recentDropsFrom: () => [], commitWaitMs: 0 }),
): number | null {
  let evidence: typeof noLoss = {
    ...noLoss,
    losslessSeconds: { "central -> east": 60, "east -> central": 60 },
  };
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
    evidence = observeLoss(evidence, topology, "west", links, signs());
    if (evidence.verdict) return second;
  }
  return null;
}

test("a host is blamed for packet loss only if the loss lasts, affects all of its links, and affects no other links", () => {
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

/** The verdict if each link that matches `on` loses `share` of its beacons at random, for `forMs`. */
function verdictOnRandomLoss(
  seed: number,
  share: number,
  { forMs = Number.POSITIVE_INFINITY, on = /west/, commitWaitMs = 0 },
) {
  const chance = seededRandom(seed, "loss");
  const beacon = { boot: "", number: 0, at: 0, roundTripMs: null };
  const names = ["west central", "west east", "central west", "east west", "central east", "east central"];
  const traces = new Map(names.map((name) => [name, recordBeacon(null, beacon)]));
  const lossOf = (link: string, second: number) => {
    while (beacon.at < second * 1000) {
      beacon.at += beaconPauseMs([...traces.values()].map((trace) => measureLink(trace, beacon.at)));
      beacon.number++;
      for (const [name, trace] of traces)
        if (!on.test(name) || forMs < beacon.at || share <= chance())
          traces.set(name, recordBeacon(trace, beacon));
    }
    const trace = traces.get(link);
    return trace ? measureLink(trace, beacon.at).lostPercent : 0;
  };
  return verdictAt(lossOf, () => ({
    isScattered: [...traces.values()].slice(2, 4).some(hasScatteredLoss),
    recentDropsFrom: (host) => recentDrops(traces.get(`${host} west`)!, beacon.at),
    commitWaitMs,
  }));
}

const verdicts = (length: number, share: number, options = {}) =>
  Array.from({ length }, (_, seed) => verdictOnRandomLoss(seed, share, options) ?? []).flat();

test("random loss of 30 % is usually found within 7 s, and a short burst is tolerated", () => {
  assert.ok(90 <= verdicts(100, 0.3).filter((second) => second <= 7).length);
  assert.deepEqual(verdicts(1, 1, { forMs: 4000 }), []);
  assert.deepEqual(verdicts(5, 0.5, { forMs: 2500 }), []);
});

test("random loss of 15 % is usually found within 25 s, and 5 % is tolerated", () => {
  assert.ok(90 <= verdicts(100, 0.15).filter((second) => second <= 25).length);
  assert.deepEqual(verdicts(5, 0.05), []);
});

test("light packet loss is blamed on a host while commits stall, unless the stall is short, the loss is brief, or other links have it too", () => {
  const stalled = { commitWaitMs: 3000 };
  assert.ok(90 <= verdicts(100, 0.05, stalled).filter((second) => second <= 20).length);
  assert.deepEqual(verdicts(5, 0.05, { commitWaitMs: 2000 }), []);
  assert.deepEqual(verdicts(5, 0.002, stalled), []);
  for (const forMs of [500, 4000]) assert.deepEqual(verdicts(1, 1, { ...stalled, forMs }), []);
  assert.deepEqual(verdicts(5, 0.25, { ...stalled, forMs: 2500 }), []);
  assert.ok(verdicts(20, 0.02, { ...stalled, on: /./ }).length <= 1, "by chance, when the loss begins");
  for (const on of [/^west/, /west east|east west/, /./])
    assert.deepEqual(verdicts(5, 0.05, { ...stalled, on }), [], String(on));
});
