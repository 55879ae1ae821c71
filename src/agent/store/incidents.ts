/** Changes of primary, as the control store has them. */

import type { IncidentRecord } from "../../core/review/incident.ts";
import { type StorePorts, storeTimeoutMs } from "../../runtime/writes.ts";
import { decodeRecord } from "./decode.ts";

export async function readIncidents({ clock, store }: StorePorts): Promise<readonly IncidentRecord[]> {
  const { records } = await store.list("incident/", clock.timeout(storeTimeoutMs));
  return records.flatMap(({ key, value }) => {
    const decoded = decodeRecord(key, value);
    return decoded.kind === "decoded" ? [decoded.record as unknown as IncidentRecord] : [];
  });
}
