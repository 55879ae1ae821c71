/** Captures the log of an in-process edge, line by line. */
import { writeLogTo } from "../../../src/edge/telemetry/process-log.ts";
import type { Send } from "../../../src/host/telemetry/log-lines.ts";

export function hearLog(): { readonly events: string[]; readonly complaints: string[] } {
  const events: string[] = [];
  const complaints: string[] = [];
  const into =
    (lines: string[]): Send =>
    (chunk, done) => {
      lines.push(...chunk.trimEnd().split("\n"));
      done();
    };
  writeLogTo(into(events), into(complaints));
  return { events, complaints };
}
