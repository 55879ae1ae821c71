/** Records which of the declared states and transitions of the machine a set of runs has reached. */

import type { Command } from "../core/machine/command.ts";
import type { AgentEvent } from "../core/machine/event.ts";
import type { AgentState, DataStoreState } from "../core/machine/state.ts";
import { declared } from "./declared.ts";

export class Coverage {
  readonly reached = new Map<string, number>();

  take(before: AgentState, event: AgentEvent, after: AgentState, commands: readonly Command[]): void {
    this.#count(eventName(event));
    for (const command of commands) this.#count(commandName(command));
    for (const name in after.dataStores) {
      const current = after.dataStores[name] as DataStoreState;
      const previous = before.dataStores[name];
      if (current === previous) continue;
      const mode = modeOf(current);
      const previousMode = previous ? modeOf(previous) : mode;
      if (mode !== previousMode) this.#count(`${previousMode} -> ${mode}`);
      else this.#count(mode);
    }
  }

  /** Counts the declared items that were reached, and lists those that were missed or are not declared. */
  summary(): {
    readonly reached: number;
    readonly declared: number;
    readonly missing: readonly string[];
    readonly undeclared: readonly string[];
  } {
    const missing = declared.filter((name) => !this.reached.has(name));
    const undeclared = [...this.reached.keys()].filter((name) => !declared.includes(name)).sort();
    return { reached: declared.length - missing.length, declared: declared.length, missing, undeclared };
  }

  #count(name: string): void {
    this.reached.set(name, (this.reached.get(name) ?? 0) + 1);
  }
}

function eventName(event: AgentEvent): string {
  switch (event.kind) {
    case "write-replied":
      return `event write-replied ${event.outcome.kind}`;
    case "member-replied":
      return `event ${event.outcome.op} ${event.outcome.kind}`;
    case "peer-answered":
      return `event peer-answered ${event.promised ? "promised" : "refused"}`;
    case "validated":
      return `event validated ${event.ok ? "well" : "badly"}`;
    default:
      return `event ${event.kind}`;
  }
}

function commandName(command: Command): string {
  switch (command.kind) {
    case "member":
      return `command ${command.op.kind}`;
    case "gate":
      return `command gate ${command.mode}`;
    case "answer-peer":
      return `command answer-peer ${command.promised ? "promise" : "refusal"}`;
    default:
      return `command ${command.kind}`;
  }
}

/** The state of a data store, as the agent knows it, in a few words. */
export function modeOf(state: DataStoreState): string {
  const { lease, holderState, local } = state;
  if (!lease) return state.write ? "bootstrapping" : "no lease";
  const { record } = lease;
  const isHolder = state.member !== null && record.holder === state.member && record.phase !== "vacant";
  if (isHolder && holderState) {
    if (holderState.giveUpReason) return holderState.isMemberStopped ? "vacating" : "giving up";
    if (record.phase === "claimed") return holderState.promoted ? "committing" : "promoting";
    if (holderState.frozen) return `frozen (${holderState.frozen})`;
    if (holderState.change) return "changing";
    return holderState.extendedAt > holderState.renewedAt ? "extended" : "leading";
  }
  if (state.leaseEndedAt !== null) {
    if (state.write?.purpose === "claim") return "claiming";
    if (state.member === null) return "voting";
    return local.inspection?.sealedBasis ? "sealed" : "sealing";
  }
  if (record.phase === "claimed") return "awaiting";
  if (local.op?.op.kind === "rejoin") return "rejoining";
  return "following";
}
