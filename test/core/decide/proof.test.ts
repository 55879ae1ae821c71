/** Which members are proven to have every acknowledged write. */
import assert from "node:assert/strict";
import { test } from "node:test";
import * as fc from "fast-check";
import { prove, trustedMembers, withFetchedWal } from "../../../src/core/decide/proof.ts";
import type { LeaseRecord, MemberReport } from "../../../src/core/model/record.ts";

const names = ["a", "b", "c", "d", "e"];

function lease(more: Partial<LeaseRecord["durable"]>, primary = "p"): LeaseRecord {
  return {
    schema: 1,
    epoch: 3,
    phase: "committed",
    holder: primary,
    renewal: 7,
    stamp: "p-1/1",
    basis: 0,
    primary: { member: primary, incarnation: `${primary}#1`, epoch: 3 },
    durable: { acknowledgements: 1, standbys: [], position: 0, final: false, ...more },
    handover: null,
    because: "test",
  };
}

function report(position: number, more: Partial<MemberReport> = {}): MemberReport {
  return {
    state: "standby",
    incarnation: null,
    timeline: 1,
    position,
    epoch: 0,
    floor: 0,
    seal: { basis: 40, position },
    streaming: false,
    ...more,
  };
}

const copy = (member: string, life = 1) => ({ member, incarnation: `${member}#${life}` });

test("PROOF-1 to PROOF-3: in random histories, every proven standby has every acknowledged write", async () => {
  // Writes are acknowledged one after the other, each on enough of the standbys; each standby holds a prefix of the WAL.
  const world = fc
    .record({
      count: fc.integer({ min: 1, max: 5 }),
      acknowledgements: fc.integer({ min: 1, max: 5 }),
      flushed: fc.array(fc.integer({ min: 0, max: 30 }), { minLength: 5, maxLength: 5 }),
      sealed: fc.array(fc.boolean(), { minLength: 5, maxLength: 5 }),
      rebuilt: fc.array(fc.integer({ min: 0, max: 5 }), { minLength: 5, maxLength: 5 }),
      lag: fc.integer({ min: 0, max: 10 }),
    })
    .filter(({ count, acknowledgements }) => acknowledgements <= count);
  let proofs = 0;
  await fc.assert(
    fc.property(world, ({ count, acknowledgements, flushed, sealed, rebuilt, lag }) => {
      const members = names.slice(0, count);
      const positions = members.map((_, index) => flushed[index] as number);
      // A write is acknowledged once enough standbys have it.
      const acknowledged = [...positions].sort((x, y) => y - x)[acknowledgements - 1] as number;
      const record = lease({
        acknowledgements,
        standbys: members.map((member) => copy(member)),
        position: Math.max(0, acknowledged - lag),
      });
      const reports = new Map(
        members.map((member, index) => {
          // One in six was wiped and rebuilt from old data, so it has the same name and another incarnation.
          const wiped = rebuilt[index] === 0;
          const position = wiped ? 0 : (positions[index] as number);
          return [
            member,
            report(position, {
              incarnation: wiped ? `${member}#2` : `${member}#1`,
              seal: sealed[index] ? { basis: 40, position } : null,
            }),
          ];
        }),
      );
      const copies = trustedMembers(record, 40, reports);
      members.forEach((member) => {
        if (prove(record, copies, member).kind !== "proven") return;
        proofs++;
        const held = reports.get(member)?.position ?? 0;
        assert.ok(held >= acknowledged, `${member} at ${held} misses ${acknowledged}`);
      });
    }),
    { numRuns: 20_000 },
  );
  assert.ok(proofs > 500, `only ${proofs} proofs: the property proved little`);
});

test("PROOF-2: the last primary is proven if it has the same incarnation and the published position", () => {
  const record = lease({ standbys: [copy("a")], position: 100 });
  const at = (position: number, incarnation = "p#1") =>
    prove(record, trustedMembers(record, 40, new Map([["p", report(position, { incarnation })]])), "p").kind;
  assert.equal(at(100), "proven");
  assert.equal(at(5000), "proven");
  assert.equal(at(99), "unproven");
  assert.equal(at(5000, "p#2"), "unproven");
});

test("PROOF-3: a seal counts only against the revision that it was made for", () => {
  const record = lease({ standbys: [copy("a")], position: 10 });
  const sealedAgainst = (basis: number) =>
    trustedMembers(
      record,
      40,
      new Map([["a", report(20, { incarnation: "a#1", seal: { basis, position: 20 } })]]),
    ).length;
  assert.equal(sealedAgainst(40), 1);
  assert.equal(sealedAgainst(39), 0);
  assert.equal(sealedAgainst(41), 0);
});

test("PROOF-4: after a clean shutdown a standby at the final position is proven, and one byte less is not", () => {
  const record = lease({
    acknowledgements: 2,
    standbys: [copy("a"), copy("b"), copy("c")],
    position: 100,
    final: true,
  });
  const at = (position: number) =>
    prove(record, trustedMembers(record, 40, new Map([["a", report(position, { incarnation: "a#1" })]])), "a")
      .kind;
  assert.equal(at(100), "proven");
  assert.equal(at(99), "unproven");
});

test("PROOF-4: after a clean shutdown a running standby needs no seal, only the final position and its published incarnation", () => {
  const orderly = lease({ standbys: [copy("a")], position: 100, final: true });
  const unsealed = (more: Partial<MemberReport>, position = 100) =>
    trustedMembers(
      orderly,
      40,
      new Map([["a", report(position, { incarnation: "a#1", seal: null, ...more })]]),
    );
  assert.deepEqual(unsealed({}), [{ member: "a", position: 100 }]);
  assert.deepEqual(unsealed({}, 99), []);
  assert.deepEqual(unsealed({ state: "stopped" }), []);
  assert.deepEqual(unsealed({ incarnation: "a#2" }), []);
  const running = { ...orderly, durable: { ...orderly.durable, final: false } };
  assert.deepEqual(
    trustedMembers(running, 40, new Map([["a", report(100, { incarnation: "a#1", seal: null })]])),
    [],
  );
});

test("PROOF-5: an asynchronous standby is proven only if it is published and has the published position", () => {
  const record = lease({ acknowledgements: 0, standbys: [copy("a")], position: 100 });
  const at = (member: string, position: number) =>
    prove(
      record,
      trustedMembers(record, 40, new Map([[member, report(position, { incarnation: `${member}#1` })]])),
      member,
      true,
    ).kind;
  assert.equal(at("a", 100), "proven");
  assert.equal(at("a", 99), "unproven");
  assert.equal(at("b", 500), "unproven");
});

test("a more advanced standby that cannot take over does not block a proof that does not need it", () => {
  const standbys = [copy("a"), copy("b"), copy("c")];
  const record = lease({ acknowledgements: 2, standbys, position: 0 });
  const reports = new Map([
    ["a", report(10, { incarnation: "a#1" })],
    ["b", report(20, { incarnation: "b#1" })],
    ["c", report(90, { incarnation: "c#1" })],
  ]);
  const copies = trustedMembers(record, 40, reports);
  assert.deepEqual(
    ["a", "b", "c"].map((member) => prove(record, copies, member).kind),
    ["unproven", "proven", "proven"],
  );
});

test("PROOF-7: a standby that was rolled back below its flush position is no evidence", () => {
  // The last write, at 100, was only on `a`. Then the primary was lost, and `a` was restored from a snapshot of its host.
  const standbys = [
    { ...copy("a"), flushed: 95 },
    { ...copy("b"), flushed: 90 },
  ];
  const record = lease({ standbys, position: 95 });
  const provenWith = (position: number) => {
    const reports = new Map([
      ["a", report(position, { incarnation: "a#1" })],
      ["b", report(97, { incarnation: "b#1" })],
    ]);
    return prove(record, trustedMembers(record, 40, reports), "b").kind;
  };
  assert.equal(provenWith(50), "unproven");
  assert.equal(provenWith(95), "proven");
});

test("PROOF-8: fetching from the WAL copy proves a member, unless a missing standby may have more", () => {
  const record = lease({ standbys: [copy("wal")], position: 100 });
  const reports = new Map([
    ["wal", report(900, { incarnation: "wal#1" })],
    ["back", report(400, { incarnation: "back#1" })],
  ]);
  const alone = trustedMembers(record, 40, reports);
  assert.equal(prove(record, alone, "back").kind, "unproven");
  const taken = (position: number) => withFetchedWal(alone, "back", { from: "wal", position });
  assert.equal(prove(record, taken(900), "back").kind, "proven");
  assert.equal(prove(record, taken(899), "back").kind, "unproven");
  const both = { ...record, durable: { ...record.durable, standbys: [copy("wal"), copy("lost")] } };
  assert.equal(prove(both, taken(900), "back").kind, "unproven");
});

test("PROOF-8: a rolled-back standby is no evidence, however much WAL it has fetched", () => {
  const flushed = { ...copy("back"), flushed: 850 };
  const record = lease({ standbys: [copy("wal"), flushed], position: 300 }, "back");
  const reports = new Map([
    ["wal", report(900, { incarnation: "wal#1" })],
    ["back", report(400, { incarnation: "back#1" })],
  ]);
  const copies = withFetchedWal(trustedMembers(record, 40, reports), "back", { from: "wal", position: 900 });
  // A write at 950 may have been on it alone.
  assert.equal(prove(record, copies, "back").kind, "unproven");
});

test("PROOF-9: a standby is still proven if it lacks only the WAL that the primary's promotion wrote", () => {
  const first = { standbys: [copy("a"), copy("b")], position: 120, promotion: { from: 100, to: 120 } };
  for (const [more, positions, kind] of [
    [{}, [100, 100], "proven"],
    [{}, [99, 99], "unproven"],
    [{}, [100], "unproven"],
    [{}, [100, 130], "unproven"],
    [{ position: 121 }, [100, 100], "unproven"],
    [{ publication: 1 }, [100, 100], "unproven"],
    [{ acknowledgements: 0 }, [100, 100], "unproven"],
    [{ final: true }, [100, 100], "unproven"],
  ] as const) {
    const copies = positions.map((position, index) => ({ member: names[index] ?? "", position }));
    assert.equal(
      prove(lease({ ...first, ...more }), copies, "a").kind,
      kind,
      JSON.stringify([more, positions]),
    );
  }
});
