/**
 * Finds every process that a user's command has started, by a variable that all of them inherit.
 *
 * `npm start` starts a shell, which starts Node, which may start others: in new sessions, and with parents
 * that have died.
 */

import { readdirSync } from "node:fs";
import { textIn } from "../host/files/best-effort.ts";

/** Adds the marker variable to an environment. */
export function markedEnvironment(env: NodeJS.ProcessEnv, mark: string): NodeJS.ProcessEnv {
  return { ...env, HOLDFAST_DEV: mark };
}

/** Returns the PIDs of live processes with this marker. Those of other users are not visible. */
export function markedWith(mark: string): readonly number[] {
  const wanted = `HOLDFAST_DEV=${mark}\0`;
  return readdirSync("/proc")
    .map(Number)
    .filter((pid) => Number.isInteger(pid) && pid !== process.pid && hasVariable(pid, wanted));
}

function hasVariable(pid: number, wanted: string): boolean {
  // A zombie has no environment any more.
  return `\0${textIn(`/proc/${pid}/environ`)}`.includes(`\0${wanted}`);
}
