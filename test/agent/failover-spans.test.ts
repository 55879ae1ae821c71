/**
 * A change of primary forms one trace: each agent adds its spans and derives the trace ID without
 * coordination.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import { createFailoverSpans } from "../../src/agent/telemetry/failover-spans.ts";
import { type AgentState, type DataStoreState, initialState } from "../../src/core/machine/state.ts";
import { emptyTimeline, type IncidentRecord } from "../../src/core/review/incident.ts";
import type { Span } from "../../src/host/telemetry/span-exporter.ts";
import { plainShape, storeName, topologyOf } from "../../src/sim/shapes.ts";
import { committedLease } from "../core/parts/lease.ts";

const topology = topologyOf(plainShape);
const next = { ...committedLease, epoch: committedLease.epoch + 1, holder: "pg-central" };
const incident: IncidentRecord = {
  schema: 1,
  id: `${storeName}-${next.epoch}`,
  kind: "failover",
  dataStore: storeName,
  epochBefore: committedLease.epoch,
  epoch: next.epoch,
  from: "pg-west",
  to: "pg-central",
  writtenBy: "central",
  impactAt: 5000,
  chronicle: { ...emptyTimeline, t8Mitigated: 1900 },
  because: "2 of 3 regions saw the lease expire",
  steps: [
    { at: 1500, name: "claim", outcome: "succeeded", because: "" },
    { at: 1600, name: "writable", outcome: "succeeded", because: "" },
  ],
  status: "declared",
  redundancy: 1,
};

type Line = Readonly<Record<string, unknown>>;

/** What the agent of `self` sends and logs while the primary moves from west to central. */
function toldBy(self: string): { readonly spans: readonly Span[]; readonly lines: readonly Line[] } {
  const spans: Span[] = [];
  const lines: Line[] = [];
  let now = 1000;
  const see = createFailoverSpans(
    { now: () => now, wall: () => now + 4000 },
    (span) => spans.push(span),
    (_level, text, fields) => lines.push({ text, ...fields }),
  );
  const state = initialState({ self, boot: `${self}-1`, topology, at: 1000 });
  const before = state.dataStores[storeName] as DataStoreState;
  const show = (change: Partial<DataStoreState>): AgentState => ({
    ...state,
    dataStores: { [storeName]: { ...before, ...change } },
  });
  see(show({ lease: { record: committedLease, revision: 1, seenAt: now } }));
  now = 2700;
  const lease = { record: next, revision: 2, seenAt: now };
  see(show({ lease }));
  const open = { ...({} as NonNullable<DataStoreState["incident"]>), record: incident };
  if (self === "central") see(show({ lease, incident: open }));
  see(show({ lease, ...(self === "central" && { incident: open }) }));
  return { spans, lines };
}

test("the agents of three regions export one failover trace without duplicate spans", () => {
  const reported = ["west", "central", "east"].map(toldBy);
  const spans = reported.flatMap((each) => each.spans);
  assert.equal(new Set(spans.map(({ traceId }) => traceId)).size, 1);
  assert.equal(new Set(spans.map(({ spanId }) => spanId)).size, spans.length);
  const [root] = spans.filter(({ parentId }) => parentId === "");
  assert.match(root?.name ?? "", /^failover of .* from pg-west to pg-central$/);
  assert.deepEqual(
    spans.filter((span) => span !== root).map(({ parentId }) => parentId),
    Array(4).fill(root?.spanId),
  );
  assert.deepEqual([...new Set(spans.map(({ attributes }) => attributes["holdfast.region"]))].sort(), [
    "central",
    "east",
    "west",
  ]);
  const [received] = spans.filter(({ name }) => name === "east hears of pg-central");
  assert.deepEqual([received?.beganAt, received?.endedAt], [5000, 6700]);
});

test("the logs of all three regions carry the IDs of the failover trace", () => {
  const reported = ["west", "central", "east"].map(toldBy);
  const spans = new Set(
    reported.flatMap((each) => each.spans.map(({ traceId, spanId }) => `${traceId} ${spanId}`)),
  );
  for (const { lines } of reported) {
    assert.equal(lines[0]?.text, `pg-central is the primary of ${storeName}`);
    for (const line of lines) {
      assert.ok(spans.has(`${line.trace_id} ${line.span_id}`), JSON.stringify(line));
      assert.equal(line["holdfast.epoch"], next.epoch);
    }
  }
});
