/** The user and system CPU time of a process so far, in seconds, at the 10 ms resolution of proc(5). */
import { readFileSync } from "node:fs";

export function processorSeconds(pid: number): number {
  // The name before the fields may hold spaces and brackets.
  const fields = readFileSync(`/proc/${pid}/stat`, "utf8")
    .replace(/^.*\) /s, "")
    .split(" ");
  return (Number(fields[11]) + Number(fields[12])) / 100;
}
