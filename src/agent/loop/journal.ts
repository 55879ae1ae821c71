/** Records the events of an agent on its disk, so that an incident can be replayed like a seed of the simulator (`holdfast replay`). */
import type { Command } from "../../core/machine/command.ts";
import type { AgentEvent } from "../../core/machine/event.ts";
import {
  encodeEntry,
  type StartOptions,
  startEntry,
  stateEntry,
  stepEntry,
} from "../../core/machine/observers/recording.ts";
import type { AgentState } from "../../core/machine/state.ts";
import type { Journal } from "../../ports/journal.ts";

/** After at most this many steps a new state is written: about two minutes with `fast`. */
const stateEverySteps = 5000;
/** Or after this many characters. With thousands of services a file of 16 MiB has fewer steps, and each file must be replayable alone. */
const stateEveryLength = 10 * 2 ** 20;

export interface Recorder {
  start(options: StartOptions): void;
  step(event: AgentEvent, commands: readonly Command[], state: AgentState): void;
}

export function createRecorder(journal: Journal, digest: (text: string) => string): Recorder {
  let steps = 0;
  let length = 0;
  const keep = (line: string) => void journal.append(line);
  return {
    start: (options) => keep(encodeEntry(startEntry(options))),
    step(event, commands, state) {
      const line = encodeEntry(stepEntry(event, commands, { digest }));
      keep(line);
      steps++;
      length += line.length;
      if (steps < stateEverySteps && length < stateEveryLength) return;
      keep(encodeEntry(stateEntry(state)));
      steps = 0;
      length = 0;
    },
  };
}
