/**
 * Gives the hosts' processes the CPU priority that their units request. A user namespace cannot raise priorities, so on a busy
 * machine its agents would lose their leases. Runs outside the namespace, and changes only descendants of `root`.
 */
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";

const priorities = [
  [/holdfast\.mjs (agent|fencer) |fencer\/main\.js|bin\/etcd /, -10],
  [/edge\/main\.js/, -5],
] as const;

export function applyPriorities(root: number): void {
  const lines = execFileSync("ps", ["-eww", "-o", "pid=,ppid=,sid=,args="], { encoding: "utf8" }).split("\n");
  const processes = lines.map((line) => {
    const [pid = 0, parent = 0, session] = line.trim().split(/\s+/, 3).map(Number);
    return { pid, parent, session, line };
  });
  const parents = new Map(processes.map(({ pid, parent }) => [pid, parent]));
  const isOurs = (pid = 0): boolean => pid === root || (pid > 1 && isOurs(parents.get(pid)));
  for (const { pid, session, line } of processes) {
    const priority = priorities.find(([pattern]) => pattern.test(line))?.[1];
    if (priority === undefined || pid !== session || !isOurs(pid)) continue;
    try {
      writeFileSync(`/proc/${pid}/autogroup`, String(priority));
    } catch {
      // The process has exited, or the kernel does not schedule by session.
    }
  }
}
