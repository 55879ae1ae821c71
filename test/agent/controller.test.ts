/** The agent's event loop: event order, process pauses, and assertion failures in the machine. */

import assert from "node:assert/strict";
import { test } from "node:test";
import { systemClock } from "../../src/adapters/system/clock.ts";
import { createController } from "../../src/agent/loop/controller.ts";
import { createRecorder } from "../../src/agent/loop/journal.ts";
import type { Command } from "../../src/core/machine/command.ts";
import type { AgentEvent, AgentEventBody } from "../../src/core/machine/event.ts";
import {
  decodeEntry,
  emptyReplay,
  type Replay,
  replayEntry,
} from "../../src/core/machine/observers/recording.ts";
import { initialState } from "../../src/core/machine/state.ts";
import { sha256, threeRegions } from "./three-regions.ts";

const start = { self: "west", boot: "boot-1", topology: threeRegions(), at: 1000 };
const looked: AgentEventBody = {
  kind: "member-inspected",
  member: "pg-west",
  startedAt: 1000,
  seen: {
    state: "absent",
    incarnation: null,
    timeline: 0,
    position: 0,
    inserted: 0,
    epoch: 0,
    floor: 0,
    streaming: false,
    frozen: false,
    sealedBasis: 0,
    sealedPosition: 0,
    replicas: [],
    waitsFor: null,
    problem: "",
  },
};

function place(perform: (command: Command) => void = () => undefined) {
  let now = 1000;
  const events: AgentEvent[] = [];
  const commands: Command[] = [];
  const lines: string[] = [];
  const bugs: AgentEvent[] = [];
  const journal = { append: async (line: string) => void lines.push(line), close: async () => undefined };
  const recorder = createRecorder(journal, sha256);
  recorder.start(start);
  const controller = createController({
    clock: { ...systemClock, now: () => now, wall: () => 1_700_000_000_000 + now },
    hasher: { digest: sha256 },
    initial: initialState(start),
    perform: (command) => {
      commands.push(command);
      perform(command);
    },
    record: (event, its, state) => {
      events.push(event);
      recorder.step(event, its, state);
    },
    onBug: (_error, event) => bugs.push(event),
  });
  return {
    controller,
    events,
    commands,
    lines,
    bugs,
    pass: (ms: number) => {
      now += ms;
    },
    kinds: () => events.map(({ kind }) => kind),
  };
}

test("LOOP-1: an event dispatched by a command is queued until the current event is handled", () => {
  const seenInside: number[] = [];
  const at = place(() => {
    // A port that responds synchronously, in the middle of a step.
    if (seenInside.length > 0) return;
    seenInside.push(at.events.length);
    at.controller.dispatch({ kind: "store-heard" });
    seenInside.push(at.events.length);
  });
  at.controller.dispatch({ kind: "store-loaded" });
  at.controller.dispatch(looked);
  at.controller.close();
  assert.equal(seenInside.length, 2, "some command was performed");
  assert.equal(seenInside[0], seenInside[1]);
  assert.ok(at.kinds().includes("store-heard"));
});

test("LOOP-2: a woken event is inserted before the next event only if the process was paused for over 100 ms", () => {
  const at = place();
  at.controller.dispatch({ kind: "store-heard" });
  at.pass(100);
  at.controller.dispatch({ kind: "store-heard" });
  assert.deepEqual(at.kinds(), ["store-heard", "store-heard"]);
  at.pass(101);
  at.controller.dispatch({ kind: "store-heard" });
  at.controller.close();
  assert.deepEqual(at.kinds().slice(2), ["woken", "store-heard"]);
});

test("LOOP-3: a failed step is reported once, and the loop accepts no more events", () => {
  const at = place(() => {
    throw new Error("a state that cannot be");
  });
  try {
    at.controller.dispatch({ kind: "store-loaded" });
    at.pass(60);
    at.controller.dispatch(looked);
    at.pass(2000);
    at.controller.dispatch({ kind: "woken" });
    const reported = at.kinds().length;
    at.controller.dispatch({ kind: "store-heard" });
    assert.equal(at.bugs.length, 1);
    assert.equal(at.kinds().length, reported);
  } finally {
    at.controller.close();
  }
});

test("a closed controller ignores events", () => {
  const at = place();
  at.controller.close();
  at.controller.dispatch({ kind: "store-heard" });
  assert.deepEqual(at.kinds(), []);
});

test("replaying a recording gives identical results, and detects a modified line", () => {
  const at = place();
  const story: readonly AgentEventBody[] = [
    { kind: "store-loaded" },
    looked,
    { kind: "sighted", sees: { "orders/central": "up" } },
    { kind: "store-heard" },
  ];
  for (const body of story) {
    at.pass(60);
    at.controller.dispatch(body);
  }
  at.pass(2000);
  at.controller.dispatch({ kind: "woken" });
  at.controller.close();
  assert.ok(at.commands.length > 0, "the machine did something");
  assert.equal(replayAll(at.lines), "same: 5 steps");
  const withCommands = at.lines.findIndex((line) => /"commands":[1-9]/.test(line));
  const other = at.lines.with(
    withCommands,
    (at.lines[withCommands] as string).replace(/"digest":"./, '"digest":"x'),
  );
  assert.equal(replayAll(other), "differs");
});

function replayAll(lines: readonly string[]): string {
  let replay: Replay = emptyReplay;
  for (const line of lines) {
    const decoded = decodeEntry(line);
    assert.ok(decoded.kind === "entry", JSON.stringify(decoded));
    const next = replayEntry(replay, decoded.entry, { digest: sha256 });
    if (next.kind !== "same") return next.kind;
    replay = next.replay;
  }
  return `same: ${replay.steps} steps`;
}
