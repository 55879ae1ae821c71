/** Ends the lease of a data store in the control store, by compare-and-swap like every change of a lease. */

import type { MemberName } from "../../core/model/id.ts";
import { type LeaseRecord, recordKeys } from "../../core/model/record.ts";
import type { DataStore } from "../../core/model/topology.ts";
import type { StoredRecord } from "../../ports/store.ts";
import { failureOf, type StorePorts, updateRecord } from "../../runtime/writes.ts";
import { recordIn } from "./decode.ts";

/** Conflicts are normal, since the holder renews several times a second. */
const triesMax = 50;
const withinMs = 4000;

/** Returns an empty text if the lease has ended, now or before, else the reason why not. */
export async function releaseLease(
  ports: StorePorts,
  { name }: DataStore,
  member: MemberName,
  by: string,
): Promise<string> {
  const release = (found: StoredRecord | null): LeaseRecord | string => {
    const record = recordIn<LeaseRecord>(found);
    if (record === null || record.phase === "released") return "";
    // FORMAT-2
    if (record.phase === "unknown")
      return `a newer version wrote the lease of ${name}: use "holdfast release" of that version`;
    if (record.holder !== member)
      return `${record.holder} is the primary of ${name}, and has the latest writes: first move the primary to the region of ${member} with "holdfast switchover ${name}"`;
    // A claim that has not produced a primary yet may still fail, and this member's data may then be set
    // aside and replaced.
    if (record.primary !== null && record.primary.member !== member)
      return `${member} is taking ${name} over from ${record.primary.member}, and is not primary yet: try again when "holdfast status" shows it as the primary`;
    const because = `its cluster was given back by ${by}`;
    return { ...record, phase: "released", renewal: record.renewal + 1, because };
  };
  const outcome = await updateRecord(
    ports,
    recordKeys.lease(name),
    release,
    ports.clock.timeout(5 * withinMs),
    triesMax,
  );
  return outcome.kind === "failed" || outcome.kind === "unknown"
    ? `the lease of ${name} keeps changing, or its store does not answer: try again`
    : failureOf(outcome);
}
