/** The fencer's log on stderr, and a copy for its agent while that exports logs (LOGS-1). */
import { appendFile, constants } from "node:fs";
import type { Epoch } from "../core/model/id.ts";
import { version } from "../core/model/version.ts";
import { failoverFields } from "../host/telemetry/failover-trace.ts";
import { fencerLogFile } from "../host/telemetry/fencer-log-file.ts";
import { type Lines, linesTo, toStderr } from "../host/telemetry/log-lines.ts";
import { logResource } from "../host/telemetry/log-resource.ts";
import type { FencerConfig } from "./config.ts";

export type LogSubject = Pick<FencerConfig, "member" | "region" | "topology" | "dataStore" | "socket">;

export type FencerLog = (text: string, traceEpoch?: Epoch, level?: "info" | "error") => void;

const outputs: Lines[] = [];
/** One write at a time for all members, so that a hung disk occupies only one of Node's threads. */
let lastAppend = Promise.resolve();

/** Creates the log of one member. Lines may be dropped, because the fencer must keep working if a frozen agent stops reading them. */
export function createLog(subject: LogSubject): FencerLog {
  const { member, region, topology, dataStore, socket } = subject;
  const resource = logResource("fencer", version, region);
  const own = [
    linesTo(toStderr),
    linesTo((chunk, done) => appendIfExists(fencerLogFile(socket), chunk, done)),
  ];
  outputs.push(...own);
  return (text, traceEpoch, level = "error") => {
    for (const lines of own)
      lines.writeLine((dropped) =>
        JSON.stringify({
          at: new Date().toISOString(),
          level,
          who: "fencer",
          member,
          text,
          ...resource,
          ...(traceEpoch !== undefined &&
            dataStore !== "" &&
            failoverFields(topology, dataStore, traceEpoch, region)),
          ...(dropped > 0 && { dropped }),
        }),
      );
  };
}

/** Waits until the logs of all members are written, for `timeoutMs` at most. */
export async function flushLogs(timeoutMs: number): Promise<void> {
  await Promise.all(outputs.map((lines) => lines.flush(timeoutMs)));
}

function appendIfExists(path: string, chunk: string, done: () => void): void {
  const flag = (constants.O_WRONLY | constants.O_APPEND) as unknown as string;
  const previous = lastAppend;
  lastAppend = (async () => {
    await previous;
    await new Promise((resolve) => appendFile(path, chunk, { flag }, resolve));
    done();
  })();
}
