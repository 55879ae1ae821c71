/** When an agent starts a scheduled drill. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../src/adapters/system/clock.ts";
import { createScheduledDrills } from "../../src/agent/scheduled-drills.ts";
import type { Topology } from "../../src/core/model/topology.ts";
import { emptyTimeline, type IncidentRecord } from "../../src/core/review/incident.ts";
import { storeName } from "../../src/sim/shapes.ts";
import { openSharedStore } from "../features/auth/region.ts";
import { type Seen, seen, topology } from "../features/plans/decisions/seen.ts";
import { temporaryDirectory } from "../temporary-directory.ts";

const day = 86_400_000;
const start = Date.parse("2026-12-23T03:05:00Z");

test("a scheduled drill starts after a healthy minute, and only in the hour that the topology configures", async (context) => {
  const root = temporaryDirectory();
  const store = await openSharedStore(root);
  context.after(() => store.close());
  const first: IncidentRecord = {
    schema: 1,
    id: `${storeName}-1`,
    kind: "bootstrap",
    dataStore: storeName,
    epochBefore: 0,
    epoch: 1,
    from: null,
    to: "pg-west",
    writtenBy: "west",
    impactAt: start - 40 * day,
    chronicle: emptyTimeline,
    because: "",
    steps: [],
    status: "declared",
    redundancy: 1,
  };
  await store.compareAndSwap(`incident/${first.id}`, 0, JSON.stringify(first), AbortSignal.timeout(5000));

  /** The seconds until the drill begins, or null if it does not within five minutes. */
  const beginsAfter = async (wanted: Topology, observationAt: (seconds: number) => Seen) => {
    let seconds = 0;
    let begun: number | null = null;
    const look = createScheduledDrills({
      topology: wanted,
      parts: {
        clock: { ...systemClock, now: () => seconds * 1000, wall: () => start + seconds * 1000 },
        store,
        log: (level, text) => assert.equal(level, "info", text),
      },
      view: () => seen(observationAt(seconds)),
      runs: {
        all: () => [],
        async start() {
          begun ??= seconds;
          return { kind: "taken", view: {} as never };
        },
      },
      guard: { actionsOf: () => [], checkGuardrails: () => null },
    });
    for (; seconds <= 300; seconds += 15) await look();
    return begun;
  };
  const wanted = { ...topology, rehearse: { hour: 3, everyMs: 30 * day } };
  assert.equal(await beginsAfter(wanted, () => ({})), 60);
  // An agent that has just started does not know yet that east is silent.
  const lost = (seconds: number) => (seconds === 0 || 120 < seconds ? {} : { dead: ["east"] });
  assert.equal(await beginsAfter(wanted, lost), 195);
  assert.equal(await beginsAfter({ ...wanted, rehearse: { hour: 4, everyMs: 30 * day } }, () => ({})), null);
  assert.equal(await beginsAfter(topology, () => ({})), null);
});
