/** The CPU time and memory that processes use, from proc(5). Unlike elapsed time, CPU time depends little on the machine's other work. */
import { readFileSync } from "node:fs";

/** User and system time, at a resolution of 10 ms. */
export const processorSeconds = (pid: number) => secondsIn(pid, 11);

/** The same for the children that have exited, and that the process has waited for. */
export const childrenSeconds = (pid: number) => secondsIn(pid, 13);

/** The time of the thread that runs the event loop, at a resolution of a scheduler tick or better. */
export function eventLoopMs(pid: number): number {
  return Number.parseInt(readFileSync(`/proc/${pid}/task/${pid}/schedstat`, "utf8"), 10) / 1e6;
}

/** The proportional set size, which divides shared pages among their processes. */
export function memoryMb(pid: number): number {
  return Number(/^Pss:\s+(\d+) kB/m.exec(readFileSync(`/proc/${pid}/smaps_rollup`, "utf8"))?.[1]) / 1024;
}

function secondsIn(pid: number, userField: number): number {
  // The name before the fields may hold spaces and brackets.
  const fields = readFileSync(`/proc/${pid}/stat`, "utf8")
    .replace(/^.*\) /s, "")
    .split(" ");
  return (Number(fields[userField]) + Number(fields[userField + 1])) / 100;
}
