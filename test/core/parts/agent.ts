/** A single agent for tests, in the plain shape by default, that receives events ten milliseconds apart. */

import type { Command } from "../../../src/core/machine/command.ts";
import type { AgentEventBody } from "../../../src/core/machine/event.ts";
import { transition } from "../../../src/core/machine/machine.ts";
import { type AgentState, initialState } from "../../../src/core/machine/state.ts";
import type { HostName, MemberName } from "../../../src/core/model/id.ts";
import type { MemberInspection } from "../../../src/core/model/inspection.ts";
import type { InstantMs, SpanMs } from "../../../src/core/model/time.ts";
import type { VersionInfo } from "../../../src/core/model/version.ts";
import { plainShape, type Shape, storeName, topologyOf } from "../../../src/sim/shapes.ts";

export interface ToldAgent {
  /** The time of its last event. */
  readonly at: InstantMs;
  readonly state: AgentState;
  /** What it waits for, as its status reports it, or empty. */
  readonly holding: string;
  /** The commands that it returned. */
  dispatch(body: AgentEventBody): readonly Command[];
  /** Advances the clock. */
  wait(spanMs: SpanMs): void;
  /** Delivers an inspection of `member` that began five milliseconds earlier. */
  inspect(member: MemberName, seen: MemberInspection): readonly Command[];
}

export function startAgent(
  self: HostName,
  shape: Shape = plainShape,
  topology = topologyOf(shape),
  speaks?: VersionInfo,
): ToldAgent {
  let state = initialState({ self, boot: `${self}-2`, topology, at: 1000, ...(speaks && { speaks }) });
  let at = 1000;
  const dispatch = (body: AgentEventBody) => {
    at += 10;
    const step = transition(state, { ...body, at, wall: at }, { digest: () => "" });
    state = step.state;
    return step.commands;
  };
  return {
    get at() {
      return at;
    },
    get state() {
      return state;
    },
    get holding() {
      return state.dataStores[storeName]?.waitReason ?? "";
    },
    dispatch,
    wait(spanMs) {
      at += spanMs;
    },
    inspect: (member, seen) => dispatch({ kind: "member-inspected", member, startedAt: at + 5, seen }),
  };
}
