/** Detects commits of other processes at once, so that watches need not poll the file. */
import { type FSWatcher, watch } from "node:fs";
import { setSignalled, type WakeSignal, wakeThread } from "./protocol.ts";

/**
 * Wakes the database thread at each commit. SQLite writes the file itself last, under a lock that the thread
 * then waits for, and inotify reports that within 1 ms. Its directory would also report each of the many writes
 * to the journal before. Polling takes 5 ms, and keeps an idle agent awake; the thread polls if this returns
 * null or fails later. It follows the file, not its path.
 */
export function wakeOnCommits(path: string, wakeSignal: WakeSignal): FSWatcher | null {
  if (process.platform !== "linux") return null;
  try {
    const watcher = watch(path, () => wakeThread(wakeSignal));
    watcher.on("error", () => {
      setSignalled(wakeSignal, false);
      watcher.close();
    });
    setSignalled(wakeSignal, true);
    return watcher;
  } catch {
    // The file is gone, or the limit of watches is reached (fs.inotify.max_user_watches).
    setSignalled(wakeSignal, false);
    return null;
  }
}
