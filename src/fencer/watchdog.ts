/** The host's watchdog device, which restarts the host if the fencer dies or cannot kill a member. */
import { type FileHandle, open } from "node:fs/promises";
import type { SpanMs } from "../core/model/time.ts";
import type { MemberFencer } from "./member-fencer.ts";

/**
 * Linux, Documentation/watchdog/watchdog-api.rst: every write keeps the host up for the driver's timeout; a "V" before closing switches
 * it off, closing without it (the fencer was killed) does not. Node has no ioctl: the timeout is set where the driver is loaded
 * (`softdog soft_margin=2`), and must be shorter than `leaseMs - stopMs` of the lease profile.
 */
export function startWatchdog(
  device: string,
  everyMs: SpanMs,
  fencer: Pick<MemberFencer, "isArmed" | "isHealthy">,
  log: (text: string) => void,
) {
  let file: FileHandle | null = null;
  let problem = "";
  let busy = false;
  const feed = async () => {
    if (busy) return;
    busy = true;
    try {
      if (fencer.isArmed() && file === null) file = await open(device, "w");
      if (file === null) return;
      if (!fencer.isHealthy()) return; // Without a write the device reboots the host, which stops the member.
      if (fencer.isArmed()) await file.write(".");
      else await disable();
      problem = "";
    } catch (error) {
      if (problem !== (error as Error).message) {
        problem = (error as Error).message;
        log(`watchdog ${device}: ${problem}`);
      }
    } finally {
      busy = false;
    }
  };
  const disable = async () => {
    const closing = file;
    file = null;
    await closing?.write("V");
    await closing?.close();
  };
  const timer = setInterval(() => void feed(), everyMs);
  return {
    async close() {
      clearInterval(timer);
      if (fencer.isHealthy()) await disable();
    },
  };
}
