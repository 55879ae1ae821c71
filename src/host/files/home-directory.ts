/** The home folder of this user. */
import { homedir } from "node:os";

/** `/` for a user without a name and without HOME, as container platforms start processes; Docker sets HOME to the same. */
export function homeDirectory(): string {
  try {
    return homedir();
  } catch {
    return "/";
  }
}
