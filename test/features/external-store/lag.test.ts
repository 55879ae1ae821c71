/** The lag that a host measures, and the successor that follows from it. `test/integration/sim/external-store.test.ts` has whole agents. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { ExternalStore } from "../../../src/core/model/database/external.ts";
import { afterPhase } from "../../../src/features/external-store/decisions/change.ts";
import { initialRecord } from "../../../src/features/external-store/decisions/record.ts";
import { automaticFailover } from "../../../src/features/external-store/decisions/requests.ts";
import { failoverOf } from "../../../src/features/external-store/decisions/verdict.ts";
import { afterCheck, type Watch } from "../../../src/features/external-store/decisions/watch.ts";
import { viewExternalStore } from "../../../src/features/external-store/view.ts";
import { parseStatus } from "../../../src/runtime/status-output.ts";

const regions = ["west", "central", "north"];
const store: ExternalStore = {
  name: "crm",
  rpoMs: 5000,
  members: regions.map((region) => ({ name: region, region, address: { host: region, port: 3306 } })),
  commands: { status: "crm", fence: "crm", promote: "crm" },
  listen: {},
  checkEveryMs: 2000,
  downAfterMs: 10_000,
  commandTimeoutMs: 6000,
  rejoinTimeoutMs: 6000,
};
const record = { ...initialRecord, epoch: 1, writer: "west" };
const down = { role: "down", lagMs: null, hasPosition: false, problem: "no connection" } as const;
const primary = (more: object) => parseStatus(JSON.stringify({ role: "primary", ...more }));
const replica = (more: object) => parseStatus(JSON.stringify({ role: "replica", lagSeconds: 0, ...more }));
type Round = readonly ReturnType<typeof parseStatus>[];

/** Three hosts see the same rounds, 2 s apart. */
function after(rounds: readonly Round[], given = store) {
  let watch = null as Watch | null;
  for (const [index, round] of rounds.entries())
    for (const [n, status] of round.entries()) {
      const [region, startedAt] = [regions[n] ?? "", index * 2000];
      const check = { region, status, startedAt, endedAt: startedAt + 50, wall: startedAt, refusal: "" };
      watch = afterCheck(watch, { store: given, record }, check);
    }
  assert.ok(watch);
  const { report } = watch;
  return {
    store: given,
    record,
    mode: "auto",
    reports: regions.map((host) => ({ ...report, host, region: host })),
    voters: regions.map((host) => [host]),
    able: regions,
    drained: [],
    self: "north",
    wall: 0,
  } as const;
}
const times = (count: number, round: (index: number) => Round) =>
  Array.from({ length: count }, (_, i) => round(i));
const thenDies = (rounds: readonly Round[]) => [
  ...rounds,
  ...times(7, () => [down, ...(rounds.at(-1) ?? []).slice(1)]),
];
const decided = (rounds: readonly Round[], given = store) => {
  const failover = failoverOf(after(rounds, given));
  return `${failover.needs} ${"to" in failover ? failover.to : ""}`;
};
/** The primary writes once per round, and both replicas are `behind` by that many rounds. */
const busy = (count: number, behind: number) =>
  times(count, (i) => {
    const status = replica({ received: Math.max(0, i - behind) });
    return [primary({ received: i }), status, status];
  });

test("a lag beyond the RPO needs an operator, although the engine reports none", () => {
  assert.deepEqual(
    [0, 2, 3, 15].map((behind) => decided(thenDies(busy(20, behind)))),
    ["nothing central", "nothing central", "loss central", "loss central"],
  );
  const { takeover, members } = viewExternalStore(after(busy(20, 15)));
  assert.deepEqual([takeover?.needs, members[1]?.replayLagMs], ["repair", 28_000]);
});

test("an RPO of an hour is proven with thinned samples", () => {
  const hour = { ...store, rpoMs: 3_600_000 };
  assert.deepEqual(
    [1600, 1801].map((behind) => decided(thenDies(busy(4000, behind)), hour)),
    ["nothing central", "loss central"],
  );
});

test("a host that has lost sight of the primary proves no lag", () => {
  const both = (received: number) => [replica({ received }), replica({ received })];
  const refusing = times(6, () => [parseStatus("Too many connections"), ...both(4)]);
  assert.equal(decided(thenDies([...busy(5, 0), ...refusing])), "loss central");
  assert.equal(decided([...busy(5, 0), ...times(7, (i) => [down, ...both(5 + i)])]), "loss central");
  assert.equal(decided([...thenDies(busy(5, 0)), [down, ...both(5)]]), "nothing central");
});

test("the replica that has most is promoted, and positions that cannot be compared need an operator", () => {
  for (const [written, central, north, expected] of [
    [{ received: 1 }, { received: 2 }, { received: 3 }, "nothing north"],
    [{ received: { 0: 1 } }, { received: { 0: 2 } }, { received: { 0: 2, 1: 1 } }, "nothing north"],
    [{ received: { 0: 1 } }, { received: { 0: 3 } }, { received: { 0: 2, 1: 1 } }, "loss central"],
    [{ received: 1 }, { received: 2 }, { received: 3, lagSeconds: null }, "loss north"],
    [{}, { position: 2 }, { position: 3 }, "nothing north"],
    [{}, { position: "0-1-2" }, { position: "0-1-2" }, "nothing central"],
    [{}, { position: "0-1-2" }, { position: "0-1-3" }, "loss central"],
    [{}, { position: "" }, { position: 3 }, "loss central"],
    [{}, { lagSeconds: 2 }, { lagSeconds: 1 }, "nothing north"],
  ] as const) {
    const rounds = thenDies(times(3, () => [primary(written), replica(central), replica(north)]));
    assert.equal(decided(rounds), expected, JSON.stringify([central, north]));
  }
  const texts = thenDies(
    times(3, () => [primary({}), replica({ position: "a" }), replica({ position: "b" })]),
  );
  assert.match(viewExternalStore(after(texts)).holding ?? "", /central "a", north "b"/);
});

test("after the fence, a failover follows the replica that has most, and waits if its target has lost writes", () => {
  const evidence = after(thenDies(busy(5, 0)));
  const begun = automaticFailover(evidence)?.change;
  assert.ok(begun);
  const next = (central: number, north: number) => {
    const survivors = { central: replica({ received: central }), north: replica({ received: north }) };
    const { change } = afterPhase(
      evidence,
      { ...begun, phase: "catch-up" },
      { kind: "unproven", because: "", survivors },
    );
    return `${change?.phase} ${change?.to}`;
  };
  assert.deepEqual(
    [next(4, 4), next(4, 5), next(1, 4), next(1, 1)],
    ["promote central", "promote north", "promote north", "catch-up central"],
  );
});

test("a script without `received` still fails over, and the status calls its lag unverified", () => {
  const takeoverWith = (more: object) =>
    viewExternalStore(after(times(3, () => [primary(more), replica(more), replica(more)]))).takeover;
  for (const [more, isUnverified] of [
    [{}, true],
    [{ received: "yes" }, true],
    [{ received: 1 }, false],
  ] as const)
    assert.deepEqual(
      [takeoverWith(more)?.needs, takeoverWith(more)?.text.includes("unverified")],
      ["nothing", isUnverified],
    );
});

test("a third member that is down or does not replicate raises an alert with the engine's error", () => {
  const alertsWith = (west: Round[number], north: Round[number]) =>
    viewExternalStore(after(times(3, () => [west, replica({}), north])))
      .external?.problems.filter(({ code }) => code === "external-member")
      .map(({ subject, text }) => `${subject} ${text.split(": ").at(-1)}`);
  const stopped = replica({ lagSeconds: null, problem: "error 1062" });
  assert.deepEqual(alertsWith(primary({}), replica({ problem: null })), []);
  assert.deepEqual(alertsWith(primary({}), stopped), ["crm/north error 1062"]);
  assert.deepEqual(alertsWith(primary({}), down), ["crm/north no connection"]);
  assert.equal(alertsWith(primary({}), replica({ lagSeconds: null }))?.length, 1);
  assert.equal(alertsWith(primary({}), replica({ role: "fenced" }))?.length, 1);
  assert.deepEqual(alertsWith(primary({ problem: "events" }), replica({})), ["crm/west events"]);
  // Every replica loses its connection with the primary.
  assert.deepEqual(alertsWith(down, stopped), []);
});

test("a long error keeps its beginning and its end", () => {
  const { problem } = parseStatus(
    `ERROR 2002 ${"before the TLS handshake ".repeat(400)} Too many connections`,
  );
  assert.match(problem, /ERROR 2002.*Too many connections/);
  assert.ok(problem.length < 700);
});
