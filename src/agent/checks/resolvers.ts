/**
 * Asks the resolvers that a service lists for its DNS name, and compares each response with the routing table.
 * A resolver that returns no address fails like any dependency. What it caches goes into the host's check, because
 * the agent that sends alerts may be unable to reach it.
 */

import { formatAddress } from "../../core/config/decoding/units.ts";
import { nameOfService, publishedTtlMs, validAddresses, withoutDns64 } from "../../core/dns/published.ts";
import { type CacheWatch, observeCache, startCacheWatch } from "../../core/dns/resolver-cache.ts";
import type { HostCheck, HostProblem, ResolverMeasurement } from "../../core/model/host-requirements.ts";
import { regionOfHost } from "../../core/model/hosts.ts";
import type { HostName } from "../../core/model/id.ts";
import { describeNames, describeSpan } from "../../core/model/primitives/describe.ts";
import type { RoutingTable } from "../../core/model/routing.ts";
import type { Topology } from "../../core/model/topology.ts";
import { isSameIp } from "../../core/model/traffic/network.ts";
import { minimumTtlAdvice } from "../../core/review/resolvers.ts";
import type { ResolveName } from "../../ports/resolver.ts";
import type { Runtime } from "../../runtime/runtime.ts";
import { onSchedule } from "./schedule.ts";

interface Options {
  readonly topology: Topology;
  readonly host: HostName;
  readonly resolveName: ResolveName | undefined;
  readonly table: () => RoutingTable | undefined;
  /** This host's measurements in the control store, which outlast a restart. */
  readonly stored: () => readonly ResolverMeasurement[];
  /** Called when a problem begins or ends. */
  readonly onChange: () => void;
}

type Check = ReturnType<typeof checksOf>[number];

export function startResolverChecks(runtime: Runtime, options: Options) {
  const { topology, host, resolveName, table, stored, onChange } = options;
  const { clock } = runtime;
  const checks = checksOf(topology, host);
  const watches = new Map<Check, CacheWatch>();
  const storedOf = ({ dnsName, resolver }: Check) =>
    stored().find((one) => one.name === dnsName && one.resolver === resolver);
  const isKnown = (check: Check) => watches.has(check) || storedOf(check) !== undefined;
  /** A resolver that knows only the service's other zones is not faulty: this one may be private. */
  const isHidden = (check: Check) =>
    !isKnown(check) &&
    checks.some((one) => one.service === check.service && one.resolver === check.resolver && isKnown(one));

  const run = async (check: Check, resolve: ResolveName) => {
    const startedAt = clock.now();
    const response = await resolve(check.address, check.dnsName);
    const [at, current, before] = [clock.now(), table(), watches.get(check)];
    if (response.kind === "addresses" && current) {
      const valid = validAddresses(check.zone, check.definition, current);
      const watch = before ?? startCacheWatch(at, storedOf(check));
      const seen = { ...response, at, addresses: withoutDns64(check.zone, response.addresses) };
      watches.set(check, observeCache(watch, { valid, ttlMs: check.publishedMs }, seen));
    } else if (before) watches.set(check, { ...before, overdue: [] });
    if (String(before?.overdue ?? []) !== String(watches.get(check)?.overdue ?? [])) onChange();
    const isFailed = response.kind === "failed" && !isHidden(check);
    return {
      ok: !isFailed,
      tookMs: at - startedAt,
      problem: isFailed ? response.because : "",
      details: { url: `dns://${check.resolver}/${check.dnsName}`, certificateEndsAt: null },
    };
  };

  const measurementOf = (check: Check): readonly ResolverMeasurement[] => {
    const { service, dnsName: name, resolver, publishedMs } = check;
    const found = watches.get(check) ?? storedOf(check);
    if (!found) return [];
    return [{ service, name, resolver, publishedMs, ttlMs: found.ttlMs, keptMs: Math.round(found.keptMs) }];
  };

  return {
    ...(resolveName
      ? onSchedule(runtime, "dependency", checks, (check) => run(check, resolveName))
      : { view: () => [], history: () => [] }),
    findings: (): Pick<HostCheck, "problems" | "resolvers"> => ({
      problems: [...watches].flatMap(([check, { overdue }]) => problemsOf(check, overdue)),
      ...(checks.length > 0 && { resolvers: checks.flatMap(measurementOf) }),
    }),
  };
}

function checksOf(topology: Topology, host: HostName) {
  const own = regionOfHost(topology, host);
  return topology.services.flatMap((definition) =>
    (definition.resolvers ?? [])
      .filter(({ region = own }) => region === own)
      .flatMap(({ address, everyMs }) =>
        (topology.dnsZones ?? []).flatMap((zone) => {
          const [dnsName, resolver] = [nameOfService(zone, definition.name), formatAddress(address)];
          if (dnsName === null) return [];
          const name = `${dnsName} at ${resolver}`;
          const publishedMs = publishedTtlMs(zone, definition);
          return [
            {
              service: definition.name,
              name,
              everyMs,
              definition,
              zone,
              dnsName,
              address,
              resolver,
              publishedMs,
            },
          ];
        }),
      ),
  );
}

/** The text has no measured time, so that the record is not rewritten while the problem lasts. */
function problemsOf(check: Check, overdue: readonly string[]): readonly HostProblem[] {
  if (overdue.length === 0) return [];
  const { service, zone, dnsName, resolver, publishedMs } = check;
  const describe = (address: string) => {
    const owner = Object.entries(zone.regions).find(([, all]) => all.some((one) => isSameIp(one, address)));
    return owner ? `the withdrawn region ${owner[0]}` : `the unknown address ${address}`;
  };
  const targets = describeNames([...new Set(overdue.map(describe))].sort());
  return [
    {
      code: "resolver-stale",
      subject: `${service}/${dnsName}/${resolver}`,
      severity: "warning",
      text: `the resolver ${resolver} still points ${dnsName} to ${targets}, although the TTL of ${describeSpan(publishedMs)} has passed`,
      advice: `flush the name there ("unbound-control flush ${dnsName}", "rndc flushname ${dnsName}"), and ${minimumTtlAdvice}`,
    },
  ];
}
