/** Looks at what services need of others: whether its name is known, its certificate is valid, and it answers. */

import type { CheckView, DependencyView } from "../../core/model/review/checks.ts";
import type { Topology } from "../../core/model/topology.ts";
import { withRun } from "../../core/review/check-history.ts";
import type { Prober } from "../../ports/prober.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { onSchedule } from "./schedule.ts";

export interface Dependencies {
  /** The last look at each. */
  view(): readonly DependencyView[];
  history(): readonly CheckView[];
}

export function startDependencies(runtime: Runtime, topology: Topology, prober: Prober): Dependencies {
  const known = new Map<string, { readonly last: DependencyView; readonly check: CheckView }>();
  const planned = topology.services.flatMap(({ name: service, dependencies = [] }) =>
    dependencies.map((dependency) => ({ service, ...dependency })),
  );
  const look = async ({ service, name, url, timeoutMs }: (typeof planned)[number]) => {
    const { ok, tookMs, problem, certificateEndsAt } = await prober.dependency(url, timeoutMs);
    if (runtime.signal.aborted) return;
    const key = `${service}/${name}`;
    const before = known.get(key);
    const at = runtime.clock.wall();
    known.set(key, {
      last: {
        service,
        name,
        url,
        at,
        tookMs: Math.round(tookMs),
        failed: ok ? 0 : (before?.last.failed ?? 0) + 1,
        problem,
        // One that does not answer has its certificate still.
        certificateEndsAt: certificateEndsAt ?? before?.last.certificateEndsAt ?? null,
      },
      check: {
        kind: "dependency",
        service,
        name,
        slots: withRun(before?.check.slots ?? [], at, ok, tookMs),
      },
    });
  };
  onSchedule(runtime, planned, look);
  return {
    view: () => [...known.values()].map(({ last }) => last),
    history: () => [...known.values()].map(({ check }) => check),
  };
}
