/**
 * Raises the priority of processes that must respond, or kill a member, within milliseconds, even on a busy
 * machine.
 */
import { writeFileSync } from "node:fs";
import { getPriority, setPriority } from "node:os";
import { textIn } from "./files/best-effort.ts";

/** The priority before `raiseOwnPriority`, for the programs that this process starts. */
const initialPriority = getPriority();

/**
 * Raises the priority of this process, if it is permitted (root, or systemd's `LimitNICE=`). In the second after a failover,
 * all clients open new sessions, and a standby that follows late delays every commit. `priority`: as for `nice`, where lower
 * values come first.
 */
export function raiseOwnPriority(priority = -10): void {
  try {
    if (priority < getPriority()) setPriority(priority);
    if (leadsSession()) writeFileSync("/proc/self/autogroup", String(priority));
  } catch {
    // It is not permitted, or this is not Linux.
  }
}

/**
 * Under systemd, PostgreSQL's backends share the agent's cgroup, where only `nice` counts. Beside 300 busy processes on one core, a
 * program that needs 8 % of it got a quarter of that at -10, and three quarters at -20.
 */
export function outrankBackends(): void {
  try {
    if (leadsSession()) setPriority(-20);
  } catch {
    // It is not permitted, or this is not Linux.
  }
}

/** Gives a program that this process has started the priority from before it was raised. */
export function resetPriority({ pid }: { readonly pid?: number | undefined }): void {
  try {
    if (pid !== undefined) setPriority(pid, initialPriority);
  } catch {
    // The process has already exited.
  }
}

/**
 * Whether the process leads its session. Linux divides CPU time among sessions first, and `nice` counts only within each
 * (sched(7), "The autogroup feature"). Every PostgreSQL process has its own session. When thirty of them end, an agent whose
 * session has no higher priority would wait for all of them. A process that a service manager starts leads its session; one
 * from a shell would raise other processes too.
 */
export function leadsSession(pid = process.pid): boolean {
  const stat = textIn(`/proc/${pid}/stat`);
  // proc(5): after the name in parentheses come state, ppid, pgrp, session.
  const [, , , session] = stat.slice(stat.lastIndexOf(")") + 2).split(" ");
  return Number(session) === pid;
}
