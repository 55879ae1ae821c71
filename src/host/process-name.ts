/** Names this process for `ps`, `top` and the kernel's log. */
import { writeFileSync } from "node:fs";

/** Linux keeps 15 characters of a name, so a role has at most six. */
type Role = "agent" | "edge" | "worker" | "fencer" | "server" | "backup";

/** Unlike `process.title`, this keeps the command line, by which operators and other versions find the process. */
export function setProcessName(role: Role): void {
  try {
    writeFileSync("/proc/self/comm", `holdfast-${role}`);
  } catch {
    // The system is not Linux.
  }
}
