/** The headline's account of lost regions and moved primaries, and the limit on colons. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { joinClauses, withoutColonChain } from "../../../src/core/model/primitives/colons.ts";
import type { DataStoreView, PrimaryMove } from "../../../src/core/model/status.ts";
import { whatHappened } from "../../../src/core/review/happened.ts";
import { seen } from "../../features/plans/decisions/seen.ts";

const hourMs = 3_600_000;

function after(
  ageMs: number,
  move: Partial<PrimaryMove> = {},
  more: Partial<DataStoreView> = {},
  dead: string[] = [],
) {
  const view = seen({ leader: "central", dead });
  const lastMove = {
    kind: "failover",
    from: "west",
    to: "central",
    at: 0,
    mayHaveLostWrites: false,
    ...move,
  } as const;
  const dataStores = view.dataStores.map((store) => ({ ...store, name: "db", lastMove, ...more }));
  const down = dead.map((region) => ({ region, seenBy: [] }));
  const services = view.services.map((service) => ({ ...service, down }));
  return whatHappened({ ...view, region: "central", dataStores, services, saidAt: ageMs });
}

test("the headline names the lost region, the time of the failover, and its cost", () => {
  assert.deepEqual(after(185_000, {}, {}, ["west"]), [
    "Region west is lost",
    "The primary of db failed over from west to central 3 min ago, and no synchronous database write was lost",
  ]);
  assert.match(after(0, { mayHaveLostWrites: true }).join(), /writes may have been lost$/);
  const loss = { id: "1", epoch: 2, member: "pg-west", region: "west", text: "", transactions: 3 };
  assert.match(after(0, {}, { losses: [loss] }).join(), /writes were lost$/);
  assert.match(after(0, {}, { losses: [{ ...loss, epoch: 1 }] }).join(), /earlier loss/);
});

test("a failover stays in the headline overnight, and a switchover for an hour", () => {
  assert.deepEqual(
    [after(11 * hourMs), after(13 * hourMs), after(2 * hourMs, { kind: "switchover" })].map(
      ({ length }) => length,
    ),
    [1, 0, 0],
  );
});

test("an agent without a majority does not call the other regions lost", () => {
  assert.match(after(13 * hourMs, {}, {}, ["west", "east"]).join(), /cannot reach west and east$/);
});

test("a clause with three or more colons is rewritten, and colons in quoted or bracketed text do not count", () => {
  assert.equal(withoutColonChain("a: b: c: d: e; f: g"), "a: b: c (d (e)); f: g");
  for (const line of ["a: b: c. d: e", 'a: b: write "role: witness"', "a: b: c (d: e) at 10:00:00"])
    assert.equal(withoutColonChain(line), line);
  assert.equal(joinClauses("a: b", "check it"), "a: b: check it");
  assert.equal(joinClauses("a: b", "check it: c"), "a: b. Check it: c");
  assert.equal(joinClauses("a: b: c", "holdfast approve db"), "a: b: c. Run: holdfast approve db");
});

test("the headline gives the bound of following state that a failover may have lost", () => {
  assert.match(
    after(0, { stateLoss: { uploads: 10_000, repositories: 10_000, valkey: null } }).join(),
    /database write was lost; up to the last 10 s of uploads and repositories and an unknown amount of valkey may have been lost$/,
  );
});
