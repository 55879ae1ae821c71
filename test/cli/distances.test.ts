/** Ranking regions by their round trip from this host. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { nearRule, sortDistances } from "../../src/cli/distances.ts";

test("regions are sorted nearest first, and the generated rule omits an unresponsive one", () => {
  const distances = sortDistances([
    { region: "west", roundTripMs: 30 },
    { region: "north", roundTripMs: null },
    { region: "east", roundTripMs: 4.5 },
  ]);
  assert.deepEqual(
    distances.map(({ region }) => region),
    ["east", "west", "north"],
  );
  assert.equal(
    nearRule("2001:db8::/32", distances),
    'near:\n  - { network: "2001:db8::/32", regions: [east, west] }',
  );
});
