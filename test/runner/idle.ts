/** The share of CPU time that was idle. */
import { cpus } from "node:os";

/** Returns a function that gives the machine's idle share since this call, from 0 to 1. */
export function watchIdle(): () => number {
  const from = read();
  return () => {
    const to = read();
    return to.all <= from.all ? 0 : (to.idle - from.idle) / (to.all - from.all);
  };
}

function read(): { readonly idle: number; readonly all: number } {
  const times = cpus().map((each) => each.times);
  const sum = (values: readonly number[]) => values.reduce((before, value) => before + value, 0);
  return {
    idle: sum(times.map(({ idle }) => idle)),
    all: sum(times.flatMap((each) => Object.values(each))),
  };
}
