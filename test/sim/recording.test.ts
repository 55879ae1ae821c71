/** An agent's recording from a simulated world replays with identical results. */
import assert from "node:assert/strict";
import { test } from "node:test";
import type { AgentEvent } from "../../src/core/machine/event.ts";
import { transition } from "../../src/core/machine/machine.ts";
import {
  decodeEntry,
  emptyReplay,
  encodeEntry,
  type Replay,
  replayEntry,
  startEntry,
  stateEntry,
  stepEntry,
} from "../../src/core/machine/observers/recording.ts";
import { initialState } from "../../src/core/machine/state.ts";
import { version } from "../../src/core/model/version.ts";
import { FaultInjector } from "../../src/sim/fault-injector.ts";
import { seconds } from "../../src/sim/kernel.ts";
import { planFor } from "../../src/sim/swarm.ts";
import { textDigest, World } from "../../src/sim/world.ts";

const hasher = { digest: textDigest };

/** The journal of the first region's agent in a simulated incident. */
function recordingOf(seed: number, rotateEvery: number): string[] {
  const plan = planFor(seed);
  const world = new World(plan.world);
  new FaultInjector(world).plan(plan.faults);
  const lines: string[] = [];
  let startedAt = Number.NaN;
  let since = 0;
  const { onTransition } = world;
  world.onTransition = (agent, before, event, after, commands) => {
    if (agent.region === "west") {
      const { self, boot, versionInfo, topology, stampsUptime = false } = before;
      if (before.startedAt !== startedAt) {
        startedAt = before.startedAt;
        lines.push(
          encodeEntry(
            startEntry({
              self,
              boot,
              ...(versionInfo && { speaks: versionInfo }),
              topology,
              at: startedAt,
              stampsUptime,
            }),
          ),
        );
      } else if (since >= rotateEvery) {
        lines.push(encodeEntry(stateEntry(before)));
        since = 0;
      }
      since++;
      lines.push(encodeEntry(stepEntry(event, commands, hasher)));
    }
    onTransition.call(world, agent, before, event, after, commands);
  };
  world.run(seconds(25));
  return lines;
}

function replayAll(lines: readonly string[]): { readonly steps: number; readonly because: string } {
  let replay: Replay = emptyReplay;
  for (const line of lines) {
    const decoded = decodeEntry(line);
    assert.equal(decoded.kind, "entry");
    if (decoded.kind !== "entry") break;
    const result = replayEntry(replay, decoded.entry, hasher);
    if (result.kind !== "same") return { steps: replay.steps, because: result.because };
    replay = result.replay;
  }
  return { steps: replay.steps, because: "" };
}

test("recordings of incidents replay exactly", () => {
  for (const seed of [3, 4, 8, 15]) {
    const lines = recordingOf(seed, Number.POSITIVE_INFINITY);
    const { steps, because } = replayAll(lines);
    assert.equal(because, "", `seed ${seed}`);
    assert.ok(steps > 300, `seed ${seed} has ${steps} steps`);
  }
});

test("a recording that starts with a state in the middle of a run also replays exactly", () => {
  const lines = recordingOf(4, 100);
  const states = lines.filter((line) => line.startsWith('{"kind":"state"')).length;
  assert.ok(states >= 2, `${states} states`);
  assert.equal(replayAll(lines).because, "");
  const from = lines.findIndex((line) => line.startsWith('{"kind":"state"'));
  const tail = replayAll(lines.slice(from));
  assert.equal(tail.because, "");
  assert.ok(tail.steps > 100);
});

test("a modified recording does not replay identically", () => {
  const lines = recordingOf(4, Number.POSITIVE_INFINITY);
  const index = lines.findIndex((line) => line.includes('"write-replied"') && line.includes('"succeeded"'));
  const other = lines.map((line, at) => (at === index ? line.replace('"succeeded"', '"conflict"') : line));
  assert.notEqual(replayAll(other).because, "");
});

test("a step without a start entry, and a truncated line, are rejected", () => {
  const event: AgentEvent = { kind: "woken", at: 5, wall: 6 };
  const entry = stepEntry(event, [], hasher);
  assert.equal(replayEntry(emptyReplay, entry, hasher).kind, "malformed");
  assert.equal(decodeEntry('{"kind":"step","ev').kind, "malformed");
  assert.equal(decodeEntry('{"kind":"sleep"}').kind, "malformed");
  assert.equal(decodeEntry("null").kind, "malformed");
});

test("a state round-trips through its line, including values that JSON lacks, such as Infinity", () => {
  const { topology } = new World(planFor(1).world);
  const state = initialState({ self: "west", boot: "west-1", topology, at: 10 });
  const { state: next } = transition(state, { kind: "woken", at: 11, wall: 12 }, hasher);
  const decoded = decodeEntry(encodeEntry(stateEntry(next)));
  assert.deepEqual(decoded, { kind: "entry", entry: { kind: "state", schema: 1, version, state: next } });
});
