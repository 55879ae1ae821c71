/** The fencer's log on stderr. */
import type { Epoch } from "../core/model/id.ts";
import { version } from "../core/model/version.ts";
import { failoverFields } from "../host/telemetry/failover-trace.ts";
import { linesTo, toStderr } from "../host/telemetry/log-lines.ts";
import { logResource } from "../host/telemetry/log-resource.ts";
import type { FencerConfig } from "./config.ts";

export type LogSubject = Pick<FencerConfig, "member" | "region" | "topology" | "dataStore">;

/** Creates the log of one member. Lines may be dropped, because the fencer must keep working if a frozen agent stops reading them. */
export function createLog(subject: LogSubject): (text: string, traceEpoch?: Epoch) => void {
  const { member, region, topology, dataStore } = subject;
  const resource = logResource("fencer", version, region);
  const lines = linesTo(toStderr);
  return (text, traceEpoch) =>
    lines.writeLine((dropped) =>
      JSON.stringify({
        at: new Date().toISOString(),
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
}
