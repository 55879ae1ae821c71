/** Changes of primary, as the control store has them. */

import type { IncidentRecord } from "../../core/review/incident.ts";
import { type StorePorts, storeTimeoutMs } from "../../runtime/writes.ts";
import { recordIn } from "./decode.ts";

export async function readIncidents({ clock, store }: StorePorts): Promise<readonly IncidentRecord[]> {
  const { records } = await store.list("incident/", clock.timeout(storeTimeoutMs));
  return records.flatMap((stored) => recordIn<IncidentRecord>(stored) ?? []);
}
