/** Groups conditions by cause. The effects of a lost region, for example, are listed under that region. */
import { type Diagnostic, diagnostic } from "../model/diagnostic.ts";
import type { RegionName } from "../model/id.ts";
import type { RecentView } from "../model/review/recent.ts";
import type { SpanMs } from "../model/time.ts";

/** Its code is `region-hurt` if only its effects show that something is wrong with a region. */
export interface Cause extends Diagnostic {
  /** The conditions that result from this one. */
  readonly effects: readonly Diagnostic[];
}

/** One service that is down in a region may be its own fault. */
const sharedMin = 2;

/** In the order of `conditions`, so that the most urgent stay first. */
export function causesOf(conditions: readonly Diagnostic[]): readonly Cause[] {
  const keys = new Set(conditions.map(({ key }) => key));
  const restated = conditions.filter(({ params }) => keys.has(params.causeKey ?? ""));
  return groupedByRegion(conditions.filter((one) => !restated.includes(one))).map((cause) => ({
    ...cause,
    effects: [...cause.effects, ...restated.filter(({ params }) => params.causeKey === cause.key)],
  }));
}

function groupedByRegion(conditions: readonly Diagnostic[]): readonly Cause[] {
  const effectsIn = (region: RegionName) => conditions.filter(({ params }) => params.region === region);
  return conditions.flatMap((one): Cause | readonly Cause[] => {
    const { region } = one.params;
    if (one.code === "region-silent") {
      const effects = effectsIn(one.subject);
      const isLost = effects.some(({ code }) => code === "service-down");
      return { ...one, effects, text: isLost ? `${one.subject} is lost: its agent is silent` : one.text };
    }
    if (conditions.some(({ code, subject }) => code === "region-silent" && subject === region)) return [];
    const effects = region === undefined ? [] : effectsIn(region);
    if (region === undefined || effects.length < sharedMin) return { ...one, effects: [] };
    const shared = `${effects.length} problems in ${region}, although its agent is alive`;
    return one === effects[0] ? { ...diagnostic("region-hurt", region, one.severity, shared), effects } : [];
  });
}

type Change = Pick<RecentView["changes"][number], "at" | "kind" | "key" | "text">;

/** The clocks and observations of regions differ by up to this time. */
const togetherMs: SpanMs = 10_000;

/** Services that went down in a region together, or came back, are one change. `changes`: the oldest first, as the result is. */
export function groupChanges<T extends Change>(changes: readonly T[]): readonly T[] {
  const groups: T[][] = [];
  for (const change of changes) {
    const group = groups.findLast(
      ([first]) => first !== undefined && placeOf(first) !== null && placeOf(first) === placeOf(change),
    );
    const last = group?.at(-1);
    if (group && last && change.at - last.at < togetherMs) group.push(change);
    else groups.push([change]);
  }
  return groups.map((group) => {
    const first = group[0] as T;
    const [, service, region] = first.key.split("/");
    // A flapping service counts once.
    const services = new Set(group.map(({ key }) => key)).size;
    return services === 1
      ? first
      : { ...first, text: `${services} services are down in ${region}, such as ${service}` };
  });
}

/** Returns the key by which changes are merged, or null if this one is never merged. */
function placeOf({ key, kind }: Change): string | null {
  const [prefix, , region] = key.split("/");
  return prefix === "service-down" && region !== undefined ? `${kind} ${region}` : null;
}
