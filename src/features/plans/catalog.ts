/**
 * The plans of all regions, computed from what this agent sees, and kept on the disk of its host: there they can be read while the
 * control store, the login and every other region are gone.
 */

import { urlOf } from "../../core/model/address.ts";
import {
  type PastDuration,
  type PlansView,
  type RegionAddresses,
  runbookFileName,
} from "../../core/model/plan.ts";
import { percentile } from "../../core/model/primitives/percentile.ts";
import type { Run } from "../../core/model/run.ts";
import type { StatusView } from "../../core/model/status.ts";
import type { SpanMs } from "../../core/model/time.ts";
import type { Topology } from "../../core/model/topology.ts";
import { majorityOf, votingRegions } from "../../core/model/voters.ts";
import { type IncidentRecord, incidentDurations } from "../../core/review/incident.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { type Expand, expandMaintenance, expandPlan, planNames } from "./decisions/expand.ts";
import { planMarkdown } from "./decisions/page.ts";
import type { PlanFacts } from "./decisions/region-plans.ts";
import { wasAlreadyDone } from "./decisions/run.ts";
import { durationKeyOf, viewPlan, whyStuck } from "./decisions/view.ts";

export interface PlansOptions {
  readonly topology: Topology;
  readonly region: string;
  /** Saves all plans on the disk of this host, and their pages by name. If undefined, they are not saved. */
  readonly keep: ((view: PlansView, pages: Readonly<Record<string, string>>) => Promise<void>) | undefined;
  readonly incidents: () => Promise<readonly IncidentRecord[]>;
  readonly shortageWithout: (status: StatusView) => NonNullable<PlanFacts["shortageWithout"]>;
  readonly view: () => StatusView;
  readonly whyNoDrain: (region: string) => string;
  /** Returns the earlier runs. */
  readonly runs: () => readonly Run[];
}

export interface Plans {
  view(): PlansView;
  /** Returns the current inputs for computing plans. */
  facts(): PlanFacts;
  readonly expand: Expand;
}

const pastEveryMs = 300_000;
/**
 * The record of a change of primary may still be written for this long, so the durations are reread on every
 * check meanwhile.
 */
const recordedWithinMs = 30_000;
/** The timestamp on a page shows operators that it is still being updated. */
const writtenEveryMs = 3_600_000;

export function startCatalog({ clock, every }: Runtime, options: PlansOptions): Plans {
  const { topology, region, keep, whyNoDrain } = options;
  const names = planNames(topology);
  const voters = votingRegions(topology).map(({ name }) => name);
  const places = topology.regions.map(({ name }) => placeOf(topology, name));
  let past: Readonly<Record<string, PastDuration>> = {};
  let pastReadAt = Number.NEGATIVE_INFINITY;
  let lastEpochs = { epochs: "", since: Number.NEGATIVE_INFINITY };
  let kept = { text: "", at: Number.NEGATIVE_INFINITY };

  const factsOf = (status: StatusView): PlanFacts => ({
    topology,
    view: status,
    whyNoDrain,
    shortageWithout: options.shortageWithout(status),
    // A change of primary is timed best by its own record.
    past: { ...stepTimes(options.runs()), ...past },
  });

  const view = (): PlansView => {
    const status = options.view();
    const facts = factsOf(status);
    const stuck = whyStuck(status, majorityOf(voters));
    return {
      ...(stuck !== "" && { stuck }),
      region,
      at: clock.wall(),
      topology: topology.name,
      plans: names.flatMap((name) => {
        const plan = expandPlan(facts, name);
        return plan ? [viewPlan(facts, plan)] : [];
      }),
      places,
      majority: majorityOf(voters),
    };
  };

  const readPast = async ({ dataStores }: StatusView) => {
    const epochs = dataStores.map(({ epoch }) => epoch).join();
    if (epochs !== lastEpochs.epochs) lastEpochs = { epochs, since: clock.now() };
    const isFresh = clock.now() - lastEpochs.since < recordedWithinMs;
    if (!isFresh && clock.now() - pastReadAt < pastEveryMs) return;
    past = pastDurations(await options.incidents());
    pastReadAt = clock.now();
  };

  every("saving the plans on this host's disk", 10_000, async () => {
    // An isolated agent must not overwrite the stored plan, which is needed most now.
    const status = options.view();
    if (keep === undefined || status.isStoreLost || status.storeSeenMsAgo === null) return;
    await readPast(status);
    const now = view();
    const text = JSON.stringify({ ...now, at: 0 });
    if (text === kept.text && clock.now() - kept.at < writtenEveryMs) return;
    const iso = (at: number) => `${new Date(at).toISOString().slice(0, 16).replace("T", " ")} UTC`;
    await keep(
      now,
      Object.fromEntries(now.plans.map((plan) => [runbookFileName(plan), planMarkdown(now, plan, iso)])),
    );
    kept = { text, at: clock.now() };
  });

  const facts = () => factsOf(options.view());
  const expand: Expand = (name, maintenance) =>
    maintenance ? expandMaintenance(facts(), name, maintenance) : expandPlan(facts(), name);
  return { view, facts, expand };
}

/** Measures the time until clients were served again, not until the last step. */
export function pastDurations(incidents: readonly IncidentRecord[]): Readonly<Record<string, PastDuration>> {
  const spans: Record<string, SpanMs[]> = {};
  for (const { kind, dataStore, chronicle } of incidents) {
    const { recoveryMs } = chronicle ? incidentDurations(chronicle) : { recoveryMs: null };
    if (recoveryMs === null) continue;
    spans[`${kind}/${dataStore}`] ??= [];
    spans[`${kind}/${dataStore}`]?.push(recoveryMs);
  }
  return Object.fromEntries(Object.entries(spans).map(([name, all]) => [name, pastTimeOf(all)]));
}

/** Returns the durations of completed steps, regardless of who performed them. */
export function stepTimes(runs: readonly Run[]): Readonly<Record<string, PastDuration>> {
  const spans: Record<string, SpanMs[]> = {};
  for (const { steps, progress } of runs)
    for (const { id, act } of steps) {
      const step = progress[id];
      if (step?.state !== "done" || step.endedAt === undefined) continue;
      // The duration of a step that had nothing to do would give a misleading estimate.
      if (wasAlreadyDone(step) || (act.kind === "wait" && act.for.kind !== "served")) continue;
      const key = durationKeyOf(act);
      spans[key] = [...(spans[key] ?? []), Math.max(0, step.endedAt - step.at)];
    }
  return Object.fromEntries(Object.entries(spans).map(([name, all]) => [name, pastTimeOf(all)]));
}

function pastTimeOf(spans: readonly SpanMs[]): PastDuration {
  const sorted = spans.toSorted((a, b) => a - b);
  return { medianMs: percentile(sorted, 0.5) ?? 0, of: sorted.length };
}

function placeOf({ regions, dataStores, edges }: Topology, region: string): RegionAddresses {
  const agent = regions.find(({ name }) => name === region)?.agent;
  const at = ({ host, port }: { readonly host: string; readonly port: number }) =>
    urlOf({ host, port }).replace("http://", "");
  return {
    region,
    hasVote: votingRegions({ regions }).some(({ name }) => name === region),
    parts: [
      ...(agent ? [`agent ${at(agent)}`] : []),
      ...dataStores.flatMap(({ name: store, members }) =>
        members
          .filter((member) => member.region === region)
          .map(({ name, address, dataDir }) => `${name} of ${store} at ${at(address)}, data in ${dataDir}`),
      ),
      ...edges
        .filter((edge) => edge.region === region)
        .map(({ name, http, admin }) => `${name} at ${at(http ?? admin)}`),
    ],
  };
}
