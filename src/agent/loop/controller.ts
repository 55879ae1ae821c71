/**
 * The event loop of an agent: passes each event to the machine, and its commands to the performer, in order.
 *
 * LOOP-1. The loop handles one event at a time. Events that arrive meanwhile wait in order.
 * LOOP-2. After an agent was stopped, the machine first learns the time, and only then the waiting events: its guards may have to act first.
 * LOOP-3. A failed assertion in the machine is a bug. The agent ends, its lease expires, and another member takes over.
 */

import type { Command } from "../../core/machine/command.ts";
import type { Hasher } from "../../core/machine/context.ts";
import type { AgentEvent, AgentEventBody } from "../../core/machine/event.ts";
import { transition } from "../../core/machine/machine.ts";
import type { AgentState } from "../../core/machine/state.ts";
import { invariant } from "../../core/model/primitives/invariant.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { Clock } from "../../ports/clock.ts";

export interface ControllerOptions {
  readonly clock: Clock;
  readonly hasher: Hasher;
  readonly initial: AgentState;
  readonly perform: (command: Command) => void;
  /** Called after every event with its result, before the commands run. */
  readonly record: (event: AgentEvent, commands: readonly Command[], state: AgentState) => void;
  /** The time since its previous call in which this process ran or waited for a CPU. */
  readonly cpuDemand?: (() => SpanMs) | undefined;
  /** LOOP-3. */
  readonly onBug: (error: unknown, event: AgentEvent) => void;
}

export interface Controller {
  state(): AgentState;
  /** Adds an event with the current instant. */
  dispatch(body: AgentEventBody): void;
  close(): void;
}

/** After a longer pause the loop was stopped, or had no CPU time: LOOP-2. */
const pausedMs = 100;
/** An agent needs a few milliseconds of CPU time between two timers. */
const starvedMinMs = 50;

export function createController(options: ControllerOptions): Controller {
  const { clock, hasher, perform, record } = options;
  let state = options.initial;
  let closed = false;
  let running = false;
  let lastAt: InstantMs = clock.now();
  let disarm = () => {};
  const waiting: AgentEventBody[] = [];

  const step = (body: AgentEventBody) => {
    const at = clock.now();
    const starvedMs = body.kind === "woken" ? Math.round(options.cpuDemand?.() ?? 0) : 0;
    const event: AgentEvent = {
      ...body,
      ...(starvedMinMs <= starvedMs && { starvedMs }),
      at,
      wall: clock.wall(),
    };
    lastAt = event.at;
    try {
      const result = transition(state, event, hasher);
      invariant(
        !Number.isNaN(result.state.wakeAt),
        `the state machine requested an invalid wake-up time after ${event.kind}`,
      );
      state = result.state;
      record(event, result.commands, state);
      for (const command of result.commands) perform(command);
    } catch (error) {
      closed = true;
      options.onBug(error, event);
    }
  };

  const arm = () => {
    disarm();
    if (closed || state.wakeAt === Number.POSITIVE_INFINITY) return;
    disarm = clock.after(Math.min(state.wakeAt - clock.now(), 60_000), () => dispatch({ kind: "woken" }));
  };

  const dispatch = (body: AgentEventBody) => {
    if (closed) return;
    waiting.push(body);
    if (running) return;
    running = true;
    try {
      if (body.kind !== "woken" && clock.now() - lastAt > pausedMs) waiting.unshift({ kind: "woken" });
      for (let next = waiting.shift(); next && !closed; next = waiting.shift()) step(next);
    } finally {
      running = false;
      arm();
    }
  };

  return {
    state: () => state,
    dispatch,
    close() {
      closed = true;
      waiting.length = 0;
      disarm();
    },
  };
}
