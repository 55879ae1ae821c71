/** Converts classes and levels between their form in the file and their form in the model. */

import type {
  DegradationAction,
  Level,
  LevelMode,
  Levels,
  TrafficClass,
} from "../model/traffic/degradation.ts";
import type { SpecOf } from "./language.ts";

type WrittenClass = SpecOf<"Service">["classes"][number];
type WrittenLevels = SpecOf<"Service">["levels"];

/** Leaves out each field that the file does not set, which keeps routing tables small. */
export function classesOf(written: readonly WrittenClass[]): { readonly classes?: readonly TrafficClass[] } {
  return written.length === 0 ? {} : { classes: written.map(classOf) };
}

function classOf(written: WrittenClass): TrafficClass {
  const { name, match, priority, longRunning, readOnly, writes, latencyTarget, divertTo } = written;
  const { methods, paths, header } = match;
  return {
    name,
    priority,
    ...(methods.length === 0 ? {} : { methods }),
    ...(paths.length === 0 ? {} : { paths }),
    ...(header === null ? {} : { header: { name: header.name.toLowerCase(), value: header.value } }),
    ...(longRunning && { isLongRunning: true }),
    ...(readOnly && { isReadOnly: true }),
    ...(writes && { isWrite: true }),
    ...(latencyTarget === null ? {} : { latencyTargetMs: latencyTarget }),
    ...(divertTo.length === 0 ? {} : { divertTo }),
  };
}

/** Writes out each level in full, so that a reader of the table does not need the levels below. */
export function levelsOf({ automatic, flags, page, steps }: WrittenLevels): { readonly levels?: Levels } {
  if (steps.length === 0) return {};
  let mode: LevelMode = "rw";
  let saves = 0;
  let features = flags;
  let classes: Readonly<Record<string, DegradationAction>> = {};
  const whole = steps.map((step): Level => {
    mode = step.mode ?? mode;
    saves = step.saves ?? saves;
    features = { ...features, ...step.flags };
    classes = { ...classes, ...step.classes };
    return { name: step.name, mode, flags: features, classes, saves };
  });
  return { levels: { automatic, flags, page, steps: whole } };
}
