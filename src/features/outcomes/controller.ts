/** Measures what users get in every region. The status, alerts, the error budget and incident reviews all read it here. */
import { regionOfHost } from "../../core/model/hosts.ts";
import type { EdgeName, HostName } from "../../core/model/id.ts";
import {
  type CheckOutcome,
  type Impact,
  type OutcomeHistory,
  type OutcomeReport,
  type OutcomesView,
  subjectId,
} from "../../core/model/review/outcomes.ts";
import type { StatusView, SyntheticCheckView } from "../../core/model/status.ts";
import type { SpanMs, WallMs } from "../../core/model/time.ts";
import type { Topology } from "../../core/model/topology.ts";
import { budgetUsedOn, impactOf } from "../../core/review/outcomes/impact.ts";
import { emptyLedger, type Ledger, type Period, regionBucketMs } from "../../core/review/outcomes/ledger.ts";
import { OutcomeTracker, subjectsOf } from "../../core/review/outcomes/tracker.ts";
import type { OutcomeSources } from "../../ports/outcomes.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { readEveryMs, startCollector } from "./collector.ts";

export interface Outcomes {
  /** By subject ID. */
  readonly trackers: ReadonlyMap<string, OutcomeTracker>;
  readonly status: () => { readonly outcomes?: OutcomesView };
  readonly report: (edges: readonly EdgeName[]) => OutcomeReport;
  readonly history: (id: string) => OutcomeHistory | null;
  readonly impact: (period: Period) => Impact | null;
  readonly budgetUsed: (isSelected: (day: WallMs) => boolean) => number | null;
}

export interface OutcomeParts {
  /** Outcomes are not measured if this is absent. */
  readonly outcomes?: {
    readonly sources: OutcomeSources;
    /** The trackers of this process under the previous topology. */
    readonly previous?: Outcomes["trackers"] | undefined;
    readonly savedLedger: (id: string) => Ledger | null;
  };
}

interface Options {
  readonly topology: Topology;
  readonly region: HostName;
  readonly parts: OutcomeParts;
  readonly dataStores: () => StatusView["dataStores"];
  readonly checks: () => readonly SyntheticCheckView[];
}

const budgetEveryMs: SpanMs = 10_000;

export function startOutcomes(runtime: Runtime, options: Options): Outcomes {
  const { clock } = runtime;
  const { topology, region: host } = options;
  const parts = options.parts.outcomes;
  const now = () => ({ at: clock.now(), wall: clock.wall() });
  const trackers = new Map<string, OutcomeTracker>();
  for (const subject of subjectsOf(topology)) {
    const id = subjectId(subject);
    const tracker =
      parts?.previous?.get(id) ?? new OutcomeTracker(subject, parts?.savedLedger(id) ?? emptyLedger());
    tracker.subject = subject;
    trackers.set(id, tracker);
  }
  const all = [...trackers.values()];

  const collector =
    parts &&
    startCollector(runtime, {
      topology,
      host,
      sources: parts.sources,
      onReading({ region }, reading) {
        const counters = new Map(reading.counters.map((one) => [subjectId(one), one]));
        for (const [id, tracker] of trackers) tracker.add(reading, region, counters.get(id), now());
      },
    });
  if (collector) {
    runtime.every("noting changes of primary", readEveryMs, () => {
      const stores = options.dataStores();
      for (const tracker of all) tracker.followPrimaries(stores, now());
    });
    runtime.every("evaluating error budgets", budgetEveryMs, () => {
      for (const tracker of all) tracker.evaluateBudget(clock.wall());
    });
  }

  const region = regionOfHost(topology, host);
  const intervals = new Map(
    topology.services.flatMap(({ name, journeys }) =>
      journeys.map((one) => [`${name}/${one.name}`, one.everyMs]),
    ),
  );
  const ownChecks = (): readonly CheckOutcome[] =>
    options.checks().map(({ service, name, failed, tookMs, problem }) => {
      const failingMs = Math.max(0, failed - 1) * ((intervals.get(`${service}/${name}`) ?? 0) + tookMs);
      return { service, name, region, failingMs, problem };
    });

  return {
    trackers,
    status() {
      if (!collector) return {};
      const subjects = all.map((tracker) => tracker.view(now()));
      const checks = [...ownChecks(), ...collector.remoteChecks()];
      return { outcomes: { subjects, checks, unmeasured: collector.unmeasured() } };
    },
    report: (edges) => ({
      readings: [],
      unsupported: edges,
      ...collector?.report(edges),
      checks: ownChecks(),
    }),
    history(id) {
      const tracker = trackers.get(id);
      return tracker ? { bucketMs: regionBucketMs, regions: tracker.ledger.regions } : null;
    },
    impact: (period) => impactOf(all, period, clock.wall()),
    budgetUsed: (isSelected) => budgetUsedOn(all, isSelected, clock.wall()),
  };
}
