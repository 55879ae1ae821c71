/**
 * Diagnostics for active-active replication in one region. A table that is not replicating is urgent, because
 * its regions diverge.
 */

import { stalledReplicationKey } from "../../../core/model/database/active-active.ts";
import type { MemberDiagnostic } from "../../../core/model/member-diagnostic.ts";
import type { Urgency } from "../../../core/model/notification.ts";
import { describeSpan } from "../../../core/model/primitives/describe.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import type { SharingView } from "./sharing.ts";
import type { StreamView } from "./stream.ts";

/** Longer than a restart, or the propagation of a schema change. */
const stalledMs: SpanMs = 15_000;
/** Rejected rows are retried every 10 seconds. */
const rejectedMs: SpanMs = 30_000;
const namedMax = 5;

const diagnosticIf = (
  applies: boolean,
  key: string,
  urgency: Urgency,
  text: string,
): readonly MemberDiagnostic[] => (applies ? [{ key, urgency, text }] : []);

export function sharingDiagnostics({
  tables,
  from,
  events,
  decisions,
}: SharingView): readonly MemberDiagnostic[] {
  return [
    ...diagnosticIf(
      events !== "",
      "events",
      "look",
      `change events are queued until the receiver accepts them: ${events}`,
    ),
    ...diagnosticIf(
      decisions !== "",
      "decisions",
      "look",
      `conflicting row versions are waiting for their conflict resolution function: ${decisions}`,
    ),
    ...tables.flatMap((table) =>
      diagnosticIf(
        table.because !== "",
        `shared ${table.name}`,
        stalledMs < table.stalledMs ? "page" : "look",
        `${table.name} is not replicated to other regions: ${table.because}`,
      ),
    ),
    ...from.flatMap(streamDiagnostics),
  ];
}

function streamDiagnostics({
  region,
  because,
  behindMs,
  refused,
  repairedRows,
  mismatched,
  differing,
}: StreamView): readonly MemberDiagnostic[] {
  return [
    ...mismatched.flatMap(({ name, because }) =>
      diagnosticIf(
        true,
        `apart ${region} ${name}`,
        "page",
        `no rows of ${name} are replicated from ${region}: ${because}`,
      ),
    ),
    ...differing.flatMap(({ name, differences, because }) => {
      const named = differences.slice(0, namedMax).map(({ part, found }) => `${part} is ${found}`);
      const more = differences.length > namedMax ? ` and ${differences.length - namedMax} more` : "";
      const fix =
        because === ""
          ? "repeat the intended DDL in one region, with a drop first"
          : `it cannot be added here: ${because}`;
      return diagnosticIf(
        !mismatched.some((table) => table.name === name),
        `definition ${region} ${name}`,
        because !== "" || differences.some(({ isAccess }) => isAccess) ? "page" : "look",
        `the definition of ${name} differs from that in ${region}: ${named.join(", ")}${more}; ${fix}`,
      );
    }),
    ...diagnosticIf(
      repairedRows > 0,
      `differed ${region}`,
      "note",
      `rows differed from those of ${region} unexpectedly, and were repaired (${repairedRows} since it started): "holdfast conflicts" shows them; check for writes while the triggers were off, and check the disks`,
    ),
    ...diagnosticIf(
      because !== "" && stalledMs < behindMs,
      stalledReplicationKey(region),
      "page",
      `no rows have been replicated from ${region} for ${describeSpan(behindMs)}: ${because}`,
    ),
    ...diagnosticIf(
      refused.count > 0,
      `refused ${region}`,
      rejectedMs < refused.forMs ? "page" : "look",
      `${refused.count} rows of ${region} cannot be written here: ${refused.because}`,
    ),
  ];
}
