/** An agent inspects a member often while its state changes, and less often while it is stable. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../src/adapters/system/clock.ts";
import { createChangeFilter, inspectRound, neighboursRound } from "../../src/agent/checks/rounds.ts";
import type { AgentParts, MemberParts } from "../../src/agent/parts.ts";
import type { AgentEventBody } from "../../src/core/machine/event.ts";
import type { LeaseRecord } from "../../src/core/model/record.ts";
import { eventually } from "../eventually.ts";
import { timedRuntime } from "../runtime/runtimes.ts";

test("an unchanged member is inspected less often, and frequently again after a wake-up finds it changed", async () => {
  let now = 0;
  let looks = 0;
  let state = "primary";
  const inspect = async () => {
    looks++;
    return { state, position: looks, inserted: looks, replicas: [] };
  };
  const parts = { clock: { ...systemClock, now: () => now } } as unknown as AgentParts;
  const unit = {
    database: { inspect },
    fencer: { state: async () => null },
  } as unknown as MemberParts;
  const stopping = new AbortController();
  const pace = { everyMs: 1, idleEveryMs: 60_000 };
  const runtime = timedRuntime({}, stopping.signal);
  const round = inspectRound(parts, "pg-west", unit, pace, () => undefined, runtime);
  const until = async (is: () => boolean) => {
    await eventually(String(is), 10_000, is, 1);
  };
  await until(() => looks > 5);
  now = 6000;
  await new Promise((wake) => setTimeout(wake, 20));
  const calm = looks;
  await new Promise((wake) => setTimeout(wake, 50));
  assert.equal(looks, calm, "it waits for a minute");
  state = "standby";
  round.wake();
  await until(() => looks > calm + 5);
  stopping.abort();
  await runtime.ended;
});

test("a request or a change of phase, epoch or handover triggers an inspection, and a renewal does not", () => {
  const stirs = createChangeFilter();
  const lease = (more: Partial<LeaseRecord>) =>
    ({
      kind: "record-changed",
      key: "lease/orders-db",
      revision: 1,
      record: { epoch: 1, phase: "committed", handover: null, ...more } as LeaseRecord,
    }) as const;
  assert.equal(stirs(lease({})), true, "its first report");
  assert.equal(stirs(lease({ renewal: 2 })), false);
  assert.equal(stirs(lease({ handover: { to: "pg-north", request: "r" } })), true);
  assert.equal(stirs(lease({ phase: "vacant" })), true);
  assert.equal(stirs(lease({ epoch: 2 })), true);
  assert.equal(stirs({ kind: "record-changed", key: "request/1", revision: 2, record: null }), true);
  assert.equal(stirs({ kind: "store-heard" }), false);
});

test("an edge's changed fields are reported, and a damaged or hung disk does not block the other checks", async () => {
  const outcomes = [
    async () => ({ a: ["http"] }),
    async () => Promise.reject(new Error("damaged")),
    () => new Promise<never>(() => undefined),
  ];
  for (const [index, awaiting] of outcomes.entries()) {
    const stopping = new AbortController();
    const reported: AgentEventBody[] = [];
    let checks = 0;
    const planes = {
      async check() {
        if (++checks === 5) stopping.abort();
      },
      ahead: () => 0,
      silent: () => [],
      reportedVersions: () => ({ "edge a": { version: "1", reads: [] } }),
    };
    const parts = { planes, members: new Map(), awaiting } as unknown as AgentParts;
    const runtime = timedRuntime({}, stopping.signal);
    neighboursRound(parts, 1, (event) => reported.push(event), runtime);
    await runtime.ended;
    const output = JSON.stringify(reported.at(-1));
    assert.equal(checks, 5);
    assert.equal(output.includes('"awaits":["http"]'), index === 0, output);
  }
});
