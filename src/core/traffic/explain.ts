/** Describes the difference between two routing tables in one sentence. */
import type { RoutingTable, ServiceRoute } from "../model/routing.ts";
import { isSameJson } from "./canonical.ts";

export type TableContent = Pick<
  RoutingTable,
  "regions" | "stores" | "services" | "drains" | "sites" | "internalNetworks"
>;

/**
 * The maximum number of service changes to list. The loss of a region may change thousands, and each edge
 * stores the text.
 */
const servicesNamedMax = 10;

export function explainChange(before: TableContent | null, after: TableContent): string {
  if (!before) return "first table";
  const changes = [
    ...explainDrains(before, after),
    ...explainStores(before, after),
    ...explainRegions(before, after),
    ...explainServices(before, after),
  ];
  return changes.length === 0 ? "the topology changed, but the routes did not" : changes.join("; ");
}

function explainDrains(
  { drains: before = {} }: TableContent,
  { drains: after = {}, services }: TableContent,
): string[] {
  const isCanary = (name: string) => {
    const [region, service = ""] = name.split("/");
    return services[service]?.targets.some(
      (target) => target.region === region && target.version !== undefined,
    );
  };
  const ended = Object.keys(before).filter((name) => after[name] === undefined);
  const started = Object.keys(after).filter((name) => after[name] !== before[name]);
  return [
    ...ended.map((name) => `the drain of ${name} has ended`),
    ...started.map((name) =>
      isCanary(name) ? `requests of ${name} go to another version` : `${name} is drained`,
    ),
  ];
}

function explainStores(before: TableContent, after: TableContent): string[] {
  return Object.entries(after.stores).flatMap(([name, store]) => {
    const old = before.stores[name];
    if (old && isSameJson(old, store)) return [];
    const from = old?.writer?.member ?? "none";
    const to = store.writer?.member ?? "none";
    if (from !== to) return [`writer of ${name}: ${from} -> ${to} in epoch ${store.epoch}`];
    if (old?.changing !== store.changing)
      return [`writer of ${name} ${store.changing ? "is being changed" : "stays"}`];
    if (old.stateHold !== store.stateHold)
      return [`the clients of the state of ${name} ${store.stateHold ? "are held" : "are released"}`];
    if (old.stalled !== store.stalled)
      return [`commits of ${name} ${store.stalled ? "wait for a standby" : "have resumed"}`];
    return [`${name} is in epoch ${store.epoch}`];
  });
}

function explainRegions(before: TableContent, after: TableContent): string[] {
  return Object.entries(after.regions)
    .filter(([name, state]) => before.regions[name] !== state)
    .map(([name, state]) => `region ${name}: ${before.regions[name] ?? "new"} -> ${state}`);
}

function explainServices(before: TableContent, after: TableContent): string[] {
  const removed = Object.keys(before.services).filter((name) => !after.services[name]);
  const changed = Object.entries(after.services).flatMap(([name, service]) => {
    const old = before.services[name];
    if (!old) return [`service ${name} is new`];
    if (isSameJson(old, service)) return [];
    if ((old.level ?? 0) !== (service.level ?? 0))
      return [`service ${name}: level ${old.level ?? 0} -> ${service.level ?? 0}, ${service.mode}`];
    if (old.mode !== service.mode) return [`service ${name}: ${old.mode} -> ${service.mode}`];
    if (regionListOf(old) !== regionListOf(service))
      return [
        `service ${name} is served from ${regionListOf(service) || "nowhere"} instead of ${regionListOf(old)}`,
      ];
    if (
      !isSameJson(old.prefer?.regions, service.prefer?.regions) ||
      old.prefer?.writesOnly !== service.prefer?.writesOnly
    )
      return [`service ${name} prefers ${service.prefer?.regions.join(", ") ?? "the region of each edge"}`];
    const keeps = describeDrainsAndCanaries(service);
    if (keeps !== describeDrainsAndCanaries(old))
      return [`service ${name}: ${keeps || "each region keeps all its requests, and runs no canary"}`];
    return [`rules of service ${name}`];
  });
  const all = [...removed.map((name) => `service ${name} is gone`), ...changed];
  const omittedCount = all.length - servicesNamedMax;
  return omittedCount <= 0
    ? all
    : [...all.slice(0, servicesNamedMax), `${omittedCount} more services changed`];
}

function describeDrainsAndCanaries({ targets }: ServiceRoute): string {
  return targets
    .flatMap(({ region, keeps, version, isTrial }) => [
      ...(keeps === undefined ? [] : [`${region} keeps ${Math.round(keeps * 100)} % of its requests`]),
      ...(isTrial ? [`${region} tries version ${version}`] : []),
    ])
    .join(", ");
}

function regionListOf(service: ServiceRoute): string {
  return [...new Set(service.targets.map((target) => target.region))].join(", ");
}
