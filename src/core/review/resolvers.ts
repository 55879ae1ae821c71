/** What the measured caching of resolvers means for readiness. */

import { type Diagnostic, diagnostic } from "../model/diagnostic.ts";
import type { ResolverMeasurement } from "../model/host-requirements.ts";
import type { RegionName } from "../model/id.ts";
import { describeSpan } from "../model/primitives/describe.ts";
import type { Assumption } from "../model/review/readiness.ts";
import type { StatusView } from "../model/status.ts";
import type { SpanMs } from "../model/time.ts";
import type { Topology } from "../model/topology.ts";

interface Facts {
  readonly topology: Topology;
  readonly view: StatusView;
}

export const minimumTtlAdvice = "lower its minimum TTL (Unbound: cache-min-ttl, BIND: min-cache-ttl)";

/** A change needs time to reach every DNS server, and a resolver counts whole seconds. */
const toleranceMs = 3000;

/** A withdrawal may come just after the resolver has fetched the record, so its whole TTL counts. */
const cachedMs = ({ ttlMs, keptMs }: ResolverMeasurement): SpanMs => Math.max(ttlMs, keptMs);
const slowestFirst = (a: ResolverMeasurement, b: ResolverMeasurement) => cachedMs(b) - cachedMs(a);

/** The worst measurement of each name at each resolver, the slowest first. */
function measurementsIn({ hostChecks = [] }: StatusView): readonly ResolverMeasurement[] {
  const all = hostChecks.flatMap(({ resolvers = [] }) => resolvers).toSorted(slowestFirst);
  return [...Map.groupBy(all, ({ name, resolver }) => `${name} ${resolver}`).values()].flatMap(
    ([worst]) => worst ?? [],
  );
}

/** How long DNS keeps sending clients to the `lost` regions, and the objectives that this misses. */
export function cachingAfterLoss(
  { topology: { dnsZones = [], services }, view }: Facts,
  lost: readonly RegionName[],
): { readonly texts: readonly string[]; readonly findings: readonly Diagnostic[] } {
  const affected = measurementsIn(view).filter(({ name }) =>
    dnsZones.some(
      ({ domain, regions }) =>
        `.${name}`.endsWith(`.${domain}`) && lost.some((region) => Object.hasOwn(regions, region)),
    ),
  );
  const findings = affected.flatMap((one) => {
    const rtoMs = services.find(({ name }) => name === one.service)?.objectives.rtoMs;
    if (rtoMs === undefined || cachedMs(one) <= rtoMs) return [];
    return diagnostic(
      "resolver-cache",
      `${one.name}/${one.resolver}`,
      "warning",
      `the resolver ${one.resolver} caches ${one.name} for ${describeSpan(cachedMs(one))}, so its clients would miss the RTO of ${describeSpan(rtoMs)}`,
      isHonoured(one) ? `lower rules.ttl of ${one.service}` : minimumTtlAdvice,
    );
  });
  const texts = affected
    .slice(0, 1)
    .map(
      (one) => `clients of the resolver ${one.resolver} sent there for up to ${describeSpan(cachedMs(one))}`,
    );
  return { texts, findings };
}

export function resolverAssumptions({ view }: Facts): readonly Assumption[] {
  return measurementsIn(view).map((one) => ({
    what: `the resolver ${one.resolver} drops a withdrawn region from ${one.name}`,
    says: `within ${describeSpan(one.publishedMs)}`,
    is: `within ${describeSpan(cachedMs(one))}`,
    holds: isHonoured(one),
    advice: minimumTtlAdvice,
  }));
}

function isHonoured(one: ResolverMeasurement): boolean {
  return cachedMs(one) <= one.publishedMs + toleranceMs;
}
