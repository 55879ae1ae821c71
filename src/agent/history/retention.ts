/** Moves old incidents, evidence, reviews and requests from the control store to the audit log. */
import { z } from "zod";
import type { AgentState } from "../../core/machine/state.ts";
import type { ReviewRecord } from "../../core/model/review/review.ts";
import type { IncidentRecord } from "../../core/review/incident.ts";
import { expiredKeys } from "../../core/review/retention.ts";
import { readAs } from "../../host/files/read-as.ts";
import type { KeptRecords } from "../../ports/audit.ts";
import type { StoredRecord } from "../../ports/store.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { writeUntilKnown } from "../../runtime/writes.ts";
import { recordIn } from "../store/decode.ts";
import { reviewRecord } from "./reviews.ts";

const everyMs = 300_000;
/** A backlog, as after an upgrade, leaves in batches that fit into the audit log's queue. */
const backlogEveryMs = 30_000;
const batchMax = 200;
/** Enough for the records of many years from another region. */
const listTimeoutMs = 60_000;

const requestRecord = z.object({ schema: z.literal(1), at: z.number(), status: z.string() });

/** Every agent does this. They need no coordination, because the audit log takes each record once (TRAIL-2). */
export function startRetention(runtime: Runtime, state: () => AgentState, kept: KeptRecords): void {
  let pauseMs = everyMs;
  const round = async () => {
    pauseMs = everyMs;
    const expired = await findExpired(runtime, state());
    if (batchMax < expired.length) pauseMs = backlogEveryMs;
    for (const record of expired.slice(0, batchMax)) {
      // PAST-2. A record that is copied now is deleted in the next round.
      if (runtime.signal.aborted || !(await kept.keep(record))) continue;
      const { kind } = await writeUntilKnown(runtime, record.key, record.revision, null);
      if (kind === "unknown") return;
    }
  };
  runtime.every("removing old records from the control store", () => pauseMs, round, everyMs);
}

/** A record that this version cannot read never expires. */
async function findExpired(
  { store, clock, signal }: Runtime,
  { topology, dataStores }: AgentState,
): Promise<readonly StoredRecord[]> {
  const stored = new Map<string, StoredRecord>();
  const list = async <R>(prefix: string, decode: (stored: StoredRecord) => R | null) => {
    const { records } = await store.list(prefix, clock.timeout(listTimeoutMs, signal));
    return records.flatMap((one) => {
      stored.set(one.key, one);
      const record = decode(one);
      return record === null ? [] : [{ key: one.key, record }];
    });
  };
  const keys = expiredKeys({
    topology,
    incidents: await list("incident/", recordIn<IncidentRecord>),
    evidence: (await list("evidence/", ({ value }) => value)).map(({ key }) => key),
    reviews: await list("review/", ({ value }) => readAs<ReviewRecord>(reviewRecord, value)),
    requests: await list("request/", ({ value }) =>
      readAs<z.infer<typeof requestRecord>>(requestRecord, value),
    ),
    leaseRequests: Object.values(dataStores).flatMap(({ lease }) =>
      [lease?.record.restored, lease?.record.handover].flatMap((one) => one?.request ?? []),
    ),
    now: clock.wall(),
  });
  return keys.flatMap((key) => stored.get(key) ?? []);
}
