/** Runs an outage for an operator who does not know its cause, and times their response. */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { describeSpan } from "../../core/model/primitives/describe.ts";
import type { SpanMs } from "../../core/model/time.ts";
import type { Demo } from "../demo.ts";
import { clientLocationsOf } from "../drill.ts";
import { type Load, startLoad } from "../load/load.ts";
import type { Objective } from "../report/report.ts";
import type { PracticeDns } from "./dns-server.ts";
import { contacts, type Outage } from "./outages.ts";

/** An operator's action, or its result. */
export interface PracticeEvent {
  readonly at: number;
  readonly text: string;
}

export interface PracticeResult {
  readonly beganAt: number;
  /** Null if the operator gave up. */
  readonly servedAfterMs: SpanMs | null;
  /** The time until the operator's first action, or null if there was none. */
  readonly decidedAfterMs: SpanMs | null;
  readonly events: readonly PracticeEvent[];
}

export interface PracticeOptions {
  readonly demo: Demo;
  readonly names: PracticeDns;
  readonly outage: Outage;
  readonly reportProgress: (text: string) => void;
  /** Calls back with an index into `callable`. */
  readonly onCall: (call: (party: number) => void) => void;
  /** Lists the operator's requests since the given time, from any interface. */
  readonly orders: (since: number) => Promise<readonly PracticeEvent[]>;
  readonly signal: AbortSignal;
}

/** The duration of normal traffic before the fault. */
const baselineMs = 8000;
/** How long orders must fail to confirm the outage, or succeed to confirm the recovery. */
const confirmMs = 4000;

export async function practise(options: PracticeOptions): Promise<PracticeResult> {
  const { demo, names, outage, reportProgress, signal } = options;
  const { world, topology, observer } = demo;
  let loadRuns = 0;
  const startCustomers = (): Load =>
    startLoad({
      run: `practice-${++loadRuns}`,
      places: clientLocationsOf(world),
      ordersPerSecond: 10,
      readsPerSecond: 20,
      recordFile: join(world.layout.root, `practice-${loadRuns}.json`),
    });
  let customers = startCustomers();
  const events: PracticeEvent[] = [];
  try {
    await sleep(baselineMs, undefined, { signal });
    const [store] = topology.dataStores;
    const holder = observer.seen.leases.get(store?.name ?? "")?.holder;
    const regions = (store?.members ?? [])
      .toSorted((a, b) => Number(b.name === holder) - Number(a.name === holder))
      .map(({ region }) => region);
    const beganAt = Date.now();
    const fixes = await outage.begin({
      world,
      names,
      regions,
      signal,
      renewCustomers: async () => {
        await customers[Symbol.asyncDispose]();
        customers = startCustomers();
      },
    });
    options.onCall((party) => {
      events.push({ at: Date.now(), text: `you called ${contacts[party]}` });
      reportProgress(`${contacts[party]}: "${outage.says[party]}"`);
      void fixes[party]?.().catch((error: Error) => reportProgress(error.message));
    });
    await untilOrders(customers, false, signal);
    reportProgress(outage.symptoms);
    const isServed = await untilOrders(customers, true, signal).then(
      () => true,
      () => false,
    );
    const endedAt = Date.now();
    const all = [...events, ...(await options.orders(beganAt))].toSorted((a, b) => a.at - b.at);
    return {
      beganAt,
      servedAfterMs: isServed ? endedAt - confirmMs - beganAt : null,
      decidedAfterMs: all[0] ? all[0].at - beganAt : null,
      events: all,
    };
  } finally {
    await customers[Symbol.asyncDispose]();
  }
}

/** Resolves when orders have been acknowledged, or none, all through `confirmMs`. */
async function untilOrders(load: Load, areWanted: boolean, signal: AbortSignal): Promise<void> {
  const everyMs = 1000;
  const count = () => load.latest()?.totals.acknowledged ?? 0;
  for (let [last, sinceMs] = [count(), 0]; sinceMs < confirmMs; last = count()) {
    await sleep(everyMs, undefined, { signal });
    sinceMs = last < count() === areWanted ? sinceMs + everyMs : 0;
  }
}

/** The review, for a terminal. */
export function practiceReview(
  outage: Outage,
  { beganAt, servedAfterMs, decidedAfterMs, events }: PracticeResult,
): string {
  const after = (at: number) => `+${describeSpan(Math.round((at - beganAt) / 1000) * 1000)}`;
  const span = (ms: SpanMs | null) => (ms === null ? "never" : describeSpan(Math.round(ms / 1000) * 1000));
  return [
    "",
    `Customers could order again after: ${span(servedAfterMs)}`,
    `You first acted after:             ${span(decidedAfterMs)}`,
    ...events.map(({ at, text }) => `  ${after(at).padStart(8)}  ${text}`),
    "",
    `Root cause:  ${outage.cause}`,
    `Next time:   ${outage.lesson}`,
    "",
  ].join("\n");
}

const servedWithinMs: SpanMs = 15 * 60_000;

/** Builds the report that `holdfast drill record` accepts. */
export function practiceReport(
  outage: Outage,
  { beganAt, servedAfterMs }: PracticeResult,
  by: string,
): object {
  const met = servedAfterMs !== null && servedAfterMs <= servedWithinMs;
  const check: Objective = {
    id: "served",
    label: "Until customers could order again",
    unit: "ms",
    required: true,
    atMost: servedWithinMs,
    measured: servedAfterMs,
    met,
  };
  const figures = { writeGapMs: servedAfterMs ?? 0 };
  const verdict = { met, checks: [check], figures, problems: [] };
  const about = `practised by ${by}: ${outage.cause}`;
  return { schema: 1, played: [{ name: outage.scenario, at: beganAt, about, verdict }] };
}
