/**
 * On-call scenarios: compares each agent's summary of the situation with the writes that clients complete.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { withAccount } from "../../../src/agent/status/outlook.ts";
import { viewStatus } from "../../../src/agent/status/view.ts";
import { recordKeys } from "../../../src/core/model/record.ts";
import type { SituationView } from "../../../src/core/model/situation.ts";
import type { IncidentRecord } from "../../../src/core/review/incident.ts";
import { nothingAblated } from "../../../src/sim/ablation.ts";
import { type Fault, type FaultKind, fault, forever } from "../../../src/sim/fault.ts";
import { FaultInjector } from "../../../src/sim/fault-injector.ts";
import { seconds } from "../../../src/sim/kernel.ts";
import { plainShape, type Shape, storeName } from "../../../src/sim/shapes.ts";
import { World } from "../../../src/sim/world.ts";

const begins = 20;
/** By then, an operator who was told to check again in a minute has done so. */
const ends = begins + 75;

const inRegion = (kind: FaultKind, a: number, lasts = forever): Fault =>
  fault(kind, seconds(begins), { a, lasts });

interface Night {
  readonly shape?: Partial<Shape>;
  readonly faults: readonly Fault[];
  /** The default is a file on one machine, which an isolated region could still read. */
  readonly store?: "etcd";
  /** The longest write gap during which an agent may still report that users are served. */
  readonly unseenS: number;
  readonly ends: SituationView["you"];
}

const two = { members: 2, witnesses: 1 };
const nights: Readonly<Record<string, Night>> = {
  "the primary's region is lost": { faults: [inRegion("kill-region", 0)], unseenS: 1, ends: "rest" },
  "the primary's region is lost in mode approve": {
    shape: { mode: "approve" },
    faults: [inRegion("kill-region", 0)],
    unseenS: 1,
    ends: "act",
  },
  "the primary's region is down for 45 s": {
    faults: [inRegion("kill-region", 0, seconds(45))],
    unseenS: 1,
    ends: "rest",
  },
  // Two of its heartbeats must be missing.
  "the primary's region is cut off for 45 s": {
    store: "etcd",
    faults: [inRegion("isolate", 0, seconds(45))],
    unseenS: 2.5,
    ends: "rest",
  },
  "one link of three is cut": {
    faults: [fault("cut", seconds(begins), { a: 0, b: 1, lasts: forever })],
    store: "etcd",
    unseenS: 1,
    ends: "rest",
  },
  "a standby falls silent": { faults: [inRegion("kill-region", 1)], unseenS: 1, ends: "rest" },
  "two regions are gone, and the agent of the third starts again": {
    faults: [
      ...[inRegion("kill-region", 0), inRegion("kill-region", 1)],
      fault("crash-agent", seconds(begins + 15), { a: 2, lasts: seconds(1) }),
    ],
    unseenS: 2.5,
    ends: "act",
  },
  "a strict pair loses its standby": {
    shape: { ...two, strict: true },
    faults: [inRegion("kill-region", 1)],
    unseenS: 2.5,
    ends: "act",
  },
  "the disk of a standby is full": { faults: [inRegion("disk-full", 1)], unseenS: 1, ends: "rest" },
  // It hands over, and continues as a standby, whose repair is not urgent.
  "the disk of the primary is full": { faults: [inRegion("disk-full", 0)], unseenS: 1, ends: "rest" },
};

/** A new primary is known everywhere by then. */
const knownS = 3;

for (const [name, { shape, faults, store = "embedded", unseenS, ends: end }] of Object.entries(nights))
  test(`${name}: no agent defers action until morning while writes wait, and the final advice is ${end}`, () => {
    const world = new World({
      seed: 7,
      store,
      clients: 6,
      thinkMs: 50,
      tellStory: false,
      drift: 0,
      shape: { ...plainShape, ...shape },
      ablation: nothingAblated,
    });
    new FaultInjector(world).plan(faults);
    const output = new Map<string, SituationView["you"]>();
    let unservedAt = 0;
    for (let at = begins; at <= ends; at += 0.5) {
      world.kernel.run(seconds(at));
      const unservedS = (world.kernel.now - world.oracle.lastAckAt) / seconds(1);
      if (0.5 < unservedS) unservedAt = at;
      output.clear();
      for (const { agent, host } of world.siteList) {
        if (agent.state === null) continue;
        const { account, servedBy } = withAccount(
          world.topology,
          viewStatus(agent.state, host.monotonicMs()),
        );
        assert.ok(account);
        const { you, customers } = account;
        output.set(agent.region, you);
        if (unservedAt + knownS < at) assert.doesNotMatch(servedBy, /NOT served/, agent.region);
        if (unseenS < unservedS)
          assert.ok(
            you !== "rest" && customers.served !== "yes",
            `${agent.region}, ${unservedS} s after the last write: ${customers.text}; ${you}`,
          );
      }
    }
    assert.deepEqual([...new Set(output.values())], [end]);
  });

test("the incident counts the time in which a primary kept its lease with a full disk", () => {
  const world = new World({
    seed: 7,
    store: "embedded",
    clients: 6,
    thinkMs: 50,
    tellStory: false,
    drift: 0,
    shape: plainShape,
    ablation: nothingAblated,
  });
  new FaultInjector(world).plan([inRegion("disk-full", 0)]);
  let longestS = 0;
  for (let at = begins; at <= ends; at += 0.1) {
    world.kernel.run(seconds(at));
    longestS = Math.max(longestS, (world.kernel.now - world.oracle.lastAckAt) / seconds(1));
  }
  const incident = world.store.records.get(recordKeys.incident(`${storeName}-2`))?.record as IncidentRecord;
  const toldS = (incident.chronicle.t5Writable ?? 0) / 1000;
  assert.ok(1 < longestS && Math.abs(toldS - longestS) < 1, `${toldS} s were told, of ${longestS} s`);
});

test("the cause of a failover starts with what happened to the primary", () => {
  const causeOf = (kind: FaultKind) => {
    const world = new World({
      seed: 7,
      store: "embedded",
      clients: 1,
      thinkMs: 500,
      tellStory: false,
      drift: 0,
      shape: plainShape,
      ablation: nothingAblated,
    });
    new FaultInjector(world).plan([inRegion(kind, 0)]);
    world.kernel.run(seconds(ends));
    const { record } = world.store.records.get(recordKeys.incident(`${storeName}-2`)) ?? {};
    return (record as IncidentRecord).because;
  };
  assert.match(causeOf("kill-region"), /^\S*west did not renew its lease, .*fencer.* of pg-west .*; \S/);
  assert.match(causeOf("disk-full"), /^[^;]*has been full for/);
});
