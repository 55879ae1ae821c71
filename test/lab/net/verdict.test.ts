/**
 * A scenario's verdict rejects two writers, late acknowledgements, lost writes, unclosed write gaps and
 * unexpected promotions.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { LoadHistory, RequestRecord } from "../../../src/lab/load/record.ts";
import type { SubmittedRequest } from "../../../src/lab/scenarios/operator-request.ts";
import { recoveredCommitsIn } from "../../../src/lab/scenarios/recovered-commits.ts";
import { readScenario, type Scenario } from "../../../src/lab/scenarios/scenario.ts";
import { type Evidence, judge } from "../../../src/lab/scenarios/verdict.ts";
import { describeVerdict, tableOf } from "../../../src/lab/scenarios/verdict-text.ts";

const regionOf = { "pg-west": "west", "pg-central": "central" };
const faultAt = 10_000;

interface Said {
  readonly sentAt: number;
  readonly doneAt: number;
  readonly member: keyof typeof regionOf;
  readonly epoch: number;
}

function order(number: number, output: Said, region: string = regionOf[output.member]): RequestRecord {
  const { member, epoch, sentAt, doneAt } = output;
  return {
    number,
    kind: "order",
    place: "p",
    dueAt: sentAt,
    lastTryAt: sentAt,
    doneAt,
    status: 201,
    failure: "",
    edge: "",
    region,
    tries: 1,
    heldMs: 0,
    receipt: {
      id: `id-${output.member}-${number}-${doneAt}`,
      member,
      epoch,
      byMember: member,
      byEpoch: epoch,
      replayed: false,
    },
  };
}

function history(run: string, requests: readonly RequestRecord[]): LoadHistory {
  return { schema: 1, run, startedAt: 0, stoppedAt: 27_500, endedAt: 27_500, problems: [], requests };
}

function scenarioWith(expect: string): Scenario {
  const read = readScenario(
    `name: a
about: Something happens to somebody somewhere.
faults: [{ fault: blackhole, at: primary, for: 8s }]
expect: { ${expect} }
`,
    "a",
  );
  assert.ok(read.kind === "valid", JSON.stringify(read));
  return read.scenario;
}

const required = "promotion: required, leaderChangesMax: 1, writeGapMax: 3s, oldPrimaryAcksMax: 1400ms";

/** Every 500 ms: the old primary until 1 s after the fault, the new one from 2 s after it. */
const good: readonly Said[] = [
  ...Array.from(
    { length: 22 },
    (_, i) => ({ sentAt: 490 + i * 500, doneAt: 500 + i * 500, member: "pg-west", epoch: 1 }) as const,
  ),
  ...Array.from(
    { length: 30 },
    (_, i) =>
      ({ sentAt: 12_490 + i * 500, doneAt: 12_500 + i * 500, member: "pg-central", epoch: 2 }) as const,
  ),
];

/** Every acknowledged write was stored, except those in `lost`. */
function evidence(
  outside: readonly RequestRecord[],
  inside: readonly RequestRecord[] = [],
  change: Partial<Evidence> = {},
): Evidence {
  const groups = [
    { inside: null, history: history("out", outside) },
    { inside: "west", history: history("in", inside) },
  ];
  const rows = groups.flatMap(({ history }) =>
    history.requests.flatMap(({ number, receipt }) =>
      receipt === null ? [] : [{ tag: `${history.run}-${number}`, ...receipt }],
    ),
  );
  return {
    scenario: scenarioWith(required),
    groups,
    stored: {
      orders: rows.map(({ id, tag, epoch, member }) => ({ id, key: tag, item: tag, epoch, member })),
      keys: rows.map(({ id, tag }) => ({ key: tag, orderId: id })),
    },
    recoveredCommits: [],
    cuts: [{ endsAt: 18_000, places: [["west"]] }],
    regionOf,
    faultAt,
    healedAt: 20_000,
    wholeAt: 22_000,
    epoch: { before: 1, after: 2 },
    loadAverage: 0,
    stalls: { disk: null, cpu: null },
    statusSaid: null,
    asked: [],
    history: null,
    ...change,
  };
}

const requests = good.map((output, number) => order(number, output));
const inDoubt = order(0, { sentAt: 11_300, doneAt: 12_600, member: "pg-west", epoch: 1 });
const missedIn = (verdict: ReturnType<typeof judge>) =>
  verdict.checks.filter(({ met }) => !met).map(({ id }) => id);

function failback(
  ends: "succeeded" | "refused",
  answer: SubmittedRequest["answer"],
): Pick<Evidence, "asked"> {
  const wish = {
    fault: "request",
    kind: "failback",
    to: null,
    because: "behind",
    after: 0,
    for: 5000,
  } as const;
  return { asked: [{ wish: { ...wish, ends }, answer }] };
}

function backup(answer: SubmittedRequest["answer"]): Pick<Evidence, "asked"> {
  const wish = {
    damage: "byte-flipped",
    ends: "failed",
    because: "readiness problem",
    after: 0,
    for: 5000,
  } as const;
  return { asked: [{ wish: { fault: "backup", ...wish }, answer }] };
}

test("a correct run is accepted, and its figures are measured", () => {
  const verdict = judge(evidence(requests));
  assert.deepEqual(missedIn(verdict), []);
  assert.equal(verdict.figures.writeGapMs, 1500);
  assert.equal(verdict.figures.oldPrimaryAcksMs, 990);
  assert.equal(verdict.figures.newPrimaryAcksMs, 2500);
});

test("a late acknowledgement is excused and counted if its region's edge logged a recovered commit", () => {
  const event = JSON.stringify({ event: "commit-recovered", client: "a", monotonicMs: 12_590.5, at: "" });
  const recoveredCommits = recoveredCommitsIn(`started\n${event}\n${event.slice(0, -12)}`, "west");
  assert.deepEqual(recoveredCommits, [{ region: "west", at: 12_590.5 }]);
  const verdict = judge(evidence(requests, [inDoubt], { recoveredCommits }));
  assert.deepEqual(missedIn(verdict), []);
  assert.deepEqual([verdict.figures.oldPrimaryAcksMs, verdict.figures.recoveredAcks], [990, 1]);
  const lost = judge(evidence(requests, [inDoubt], { recoveredCommits, stored: evidence(requests).stored }));
  assert.deepEqual(missedIn(lost), ["lost", "overlap"]);
});

for (const [when, afterMs, recoveredCommits] of [
  ["without a recovery", 1500, []],
  ["without a recovery", 2600, []],
  ["without a recovery", 15_000, []],
  ["long after a recovery", 15_000, [{ region: "west", at: 12_590 }]],
  ["before a recovery", 2600, [{ region: "west", at: 12_700 }]],
  ["with a recovery in another region", 2600, [{ region: "central", at: 12_590 }]],
] as const)
  test(`the old primary's acknowledgement after ${afterMs} ms fails the run ${when}`, () => {
    const verdict = judge(
      evidence(requests, [{ ...inDoubt, doneAt: faultAt + afterMs }], { recoveredCommits }),
    );
    assert.deepEqual(missedIn(verdict), ["old-primary"]);
    assert.deepEqual([verdict.figures.oldPrimaryAcksMs, verdict.figures.recoveredAcks], [afterMs, 0]);
  });

test("stalls of the test machine are reported with the figures, and a long one with its time", () => {
  const stalls = { disk: { at: faultAt + 10_300, ms: 1692 }, cpu: { at: faultAt + 40, ms: 12 } };
  const verdict = judge(evidence(requests, [], { stalls }));
  assert.deepEqual(verdict.figures.stalls.disk, { at: 10_300, ms: 1692 });
  const text = describeVerdict(verdict, (_, plain) => plain);
  assert.match(text, /1692 ms \(10\.3 s after the fault\) for a disk flush, 12 ms for an idle thread/);
  const early = { ...stalls, disk: { at: faultAt - 1400, ms: 1340 } };
  assert.match(
    describeVerdict(judge(evidence(requests, [], { stalls: early })), (_, plain) => plain),
    /1340 ms \(1\.4 s before the fault\)/,
  );
  const table = tableOf([{ name: "one", verdict, because: null }]);
  assert.match(table, /disk's longest ms\n.* 1692\n/);
});

test("asynchronous loss is judged by its age, measured from the old primary's last acknowledgement", () => {
  // It responded to external clients until 1 s after the fault, and within its region for 300 ms longer.
  const inside = [order(900, { sentAt: 11_290, doneAt: 11_300, member: "pg-west", epoch: 1 })];
  const all = evidence(requests, inside);
  const missedWithout = (lost: (doneAt: number) => boolean) => {
    const gone = new Set(
      requests
        .filter(({ receipt, doneAt }) => receipt?.epoch === 1 && lost(doneAt))
        .map(({ receipt }) => receipt?.id),
    );
    assert.ok(gone.size > 0);
    const stored = {
      orders: all.stored.orders.filter(({ id }) => !gone.has(id)),
      keys: all.stored.keys.filter(({ orderId }) => !gone.has(orderId)),
    };
    const { scenario } = all;
    const topology = { ...scenario.topology, replication: "asynchronous", rpo: 1000 } as const;
    const expect = { ...scenario.expect, lostMax: 5 };
    return missedIn(judge({ ...all, stored, scenario: { ...scenario, topology, expect } }));
  };
  assert.deepEqual(
    missedWithout((doneAt) => doneAt >= 10_500),
    [],
  );
  assert.deepEqual(
    missedWithout((doneAt) => doneAt >= 10_000),
    ["lost-age"],
    "1.3 s",
  );
});

test("a response that the network delayed until after the failover does not increase the measured age of lost orders", () => {
  const late = (sentAt: number) => order(99, { sentAt, doneAt: 20_000, member: "pg-west", epoch: 1 });
  const age = ({ stored, scenario, ...all }: Evidence) => {
    const lostId = requests.find(({ doneAt }) => doneAt === 10_500)?.receipt?.id;
    const { checks } = judge({
      ...all,
      stored: { ...stored, orders: stored.orders.filter(({ id }) => id !== lostId) },
      scenario: { ...scenario, topology: { ...scenario.topology, replication: "asynchronous" } },
    });
    return checks.find(({ id }) => id === "lost-age")?.measured;
  };
  assert.equal(age(evidence([...requests, late(10_000)])), 500);
  assert.equal(age(evidence([...requests, late(12_000)])), 1500, "its request was sent that late");
  assert.equal(age(evidence(requests, [late(10_000)])), 9500, "no link lies before a client inside");
  // The cut ends at 18 s, and the next primary acknowledges nothing.
  const before = requests.filter(({ receipt }) => receipt?.byEpoch === 1);
  assert.equal(age(evidence([...before, late(10_000)])), 500);
  assert.equal(age(evidence([...before, late(19_000)])), 9500, "no cut delayed this response");
  for (const places of [[["north"]], [["west"], ["north"]]]) {
    const cuts = [{ endsAt: 18_000, places }];
    assert.equal(age(evidence([...before, late(10_000)], [], { cuts })), 9500, "the cut was on another path");
  }
});

for (const [what, changed, missed] of [
  [
    "an acknowledged order that is gone",
    () => {
      const all = evidence(requests);
      return { ...all, stored: { orders: all.stored.orders.slice(1), keys: all.stored.keys.slice(1) } };
    },
    "lost",
  ],
  [
    "an order that is there twice",
    () => {
      const all = evidence(requests);
      const [first] = all.stored.orders;
      assert.ok(first);
      return {
        ...all,
        stored: { ...all.stored, orders: [...all.stored.orders, { ...first, id: "another" }] },
      };
    },
    "doubled",
  ],
  [
    "a gap that is too long",
    () => evidence(requests.filter(({ doneAt }) => doneAt < 11_100 || 15_000 < doneAt)),
    "write-gap",
  ],
  ["writes that never resume", () => evidence(requests.filter(({ doneAt }) => doneAt < 11_100)), "write-gap"],
  [
    "an acknowledgement of the old primary to its own region, after its stop deadline",
    () => evidence(requests, [order(0, { sentAt: 11_300, doneAt: 11_500, member: "pg-west", epoch: 1 })]),
    "old-primary",
  ],
  [
    "an acknowledgement by the old primary after the new one's first, of an order that the new one lacks",
    () => evidence(requests, [inDoubt], { stored: evidence(requests).stored }),
    "overlap",
  ],
  [
    "an acknowledgement by the old primary of a request sent after the new one's first acknowledgement",
    () =>
      evidence([...requests, order(900, { sentAt: 12_700, doneAt: 12_800, member: "pg-west", epoch: 1 })]),
    "overlap",
  ],
  [
    "an epoch with two members",
    () => evidence([...requests, order(900, { sentAt: 5000, doneAt: 5001, member: "pg-central", epoch: 1 })]),
    "epoch-shared",
  ],
  [
    "a promotion that did not come",
    () => evidence(requests, [], { epoch: { before: 1, after: 1 } }),
    "no-promotion",
  ],
  [
    "two changes of primary where one was allowed",
    () => evidence(requests, [], { epoch: { before: 1, after: 3 } }),
    "leader-changes",
  ],
  ["standbys that never stream again", () => evidence(requests, [], { wholeAt: null }), "whole"],
  [
    "a failed idempotent request of an external client",
    () =>
      evidence([
        ...requests,
        {
          ...order(900, { sentAt: 11_000, doneAt: 12_000, member: "pg-west", epoch: 1 }),
          receipt: null,
          failure: "timeout",
          status: 0,
        },
      ]),
    "safe-failed",
  ],
  [
    "a status that lacks the text of statusSays",
    () =>
      evidence(requests, [], {
        scenario: scenarioWith(`${required}, statusSays: blind`),
        statusSaid: "all is well",
      }),
    "status",
  ],
  [
    "a failback that was to be refused, and was done",
    () => evidence(requests, [], failback("refused", { status: "succeeded", detail: "not behind" })),
    "requests",
  ],
  [
    "a failback that was refused for another reason",
    () => evidence(requests, [], failback("refused", { status: "refused", detail: "not promotable" })),
    "requests",
  ],
  [
    "a damaged backup that passed its test",
    () => evidence(requests, [], backup({ status: "passed", detail: "readiness problem" })),
    "requests",
  ],
  [
    "a damaged backup whose test named another file",
    () => evidence(requests, [], backup({ status: "failed without naming it", detail: "readiness problem" })),
    "requests",
  ],
  [
    "a damaged backup after which readiness was green",
    () => evidence(requests, [], backup({ status: "failed", detail: "readiness ok" })),
    "requests",
  ],
  [
    "a failback without a response",
    () => evidence(requests, [], failback("succeeded", { status: "unanswered", detail: "behind" })),
    "requests",
  ],
] as const)
  test(`a run fails on ${what}`, () => {
    assert.ok(missedIn(judge(changed())).includes(missed), missedIn(judge(changed())).join());
  });

test("a failback with the expected outcome is accepted and reported", () => {
  const verdict = judge(
    evidence(requests, [], failback("refused", { status: "refused", detail: "pg-west is 20 MB Behind" })),
  );
  assert.deepEqual(missedIn(verdict), []);
  assert.deepEqual(verdict.figures.requested, ["failback refused: pg-west is 20 MB Behind"]);
});

test("a detected backup damage is accepted, and reported by its kind", () => {
  const verdict = judge(evidence(requests, [], backup({ status: "failed", detail: "readiness problem: x" })));
  assert.deepEqual(missedIn(verdict), []);
  assert.deepEqual(verdict.figures.requested, ["backup (byte-flipped) failed: readiness problem: x"]);
});

test("a response that the network delayed does not count as a second writer", () => {
  // Sent before the cut and acknowledged in time, but an external client got the response only after the network had healed.
  const late = order(900, { sentAt: 9990, doneAt: 20_100, member: "pg-west", epoch: 1 });
  const verdict = judge(
    evidence([...requests, late], [], {
      scenario: scenarioWith(required),
    }),
  );
  assert.deepEqual(missedIn(verdict), []);
});

test("a scenario that could not run takes one table row, however long its log is", () => {
  const because = `etcd eu-central did not become ready within 180 s; the end of its log:\n${"x".repeat(3000)}`;
  const [head, row, ...more] = tableOf([{ name: "round-102", verdict: null, because }])
    .trimEnd()
    .split("\n");
  assert.match(head ?? "", /^scenario /);
  assert.match(row ?? "", /^round-102 +not played +etcd eu-central did not become ready within 180 s/);
  assert.ok((row ?? "").length < 200);
  assert.deepEqual(more, []);
});

test("a skipped scenario is distinguished from one that could not run", () => {
  const because = "only root may mount disks that can break";
  const [, row = ""] = tableOf([{ name: "disk-full", verdict: null, because, isLeftOut: true }]).split("\n");
  assert.match(row, /^disk-full +left out +only root/);
});
