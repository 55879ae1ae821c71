/** When the status counts an agent as seen while it pauses its heartbeats. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { withBeacons } from "../../src/agent/status/beacons-view.ts";
import { startAgent } from "../core/parts/agent.ts";
import { agentRecord } from "../core/parts/member.ts";

const cases = [
  ["at its last beacon", { pauseMs: 2000, now: 6900, silenceMs: 1600 }, 5300],
  ["until the end of its pause, if it cannot write", { pauseMs: 2000, now: 9000, silenceMs: 100 }, 7000],
  [
    "throughout its pause, if a firewall drops its beacons",
    { pauseMs: 2000, now: 6900, silenceMs: null },
    6900,
  ],
  [
    "at its last heartbeat, if it announced no pause",
    { pauseMs: undefined, now: 6900, silenceMs: 100 },
    5000,
  ],
] as const;

for (const [title, { pauseMs, now, silenceMs }, seenAt] of cases)
  test(`IDLE-1: an agent counts as seen ${title}`, () => {
    const east = { record: agentRecord("east", { pauseMs }), revision: 9, seenAt: 5000, aliveSince: 0 };
    const state = { ...startAgent("west").state, agents: { east } };
    assert.equal(withBeacons(state, now, () => silenceMs).agents.east?.seenAt, seenAt);
  });
