/** The result of an operator's order, in the words that both the CLI and the console show. */
import { describeNames, describeSpan } from "../model/primitives/describe.ts";
import type { RequestRecord } from "../model/record.ts";
import type { StatusView } from "../model/status.ts";
import { isTargetOf } from "../model/survival.ts";
import type { LevelRecord } from "../model/traffic/degradation.ts";
import {
  type DrainOrder,
  type DrainRecord,
  describeHolds,
  drainName,
  holdsOf,
} from "../model/traffic/drain.ts";

export interface OrderResult {
  /** The name of the CLI's exit code. */
  readonly kind: "ok" | "failed" | "refused" | "unknown" | "objectivesNotMet";
  readonly text: string;
}

export function describeRequest({ kind, dataStore, id }: RequestRecord): string {
  return `${kind}${dataStore ? ` of ${dataStore}` : ""} (request ${id})`;
}

/** Returns null while the request is pending or running. */
export function requestResult(record: RequestRecord): OrderResult | null {
  const { status, detail, interrupted } = record;
  const what = describeRequest(record);
  switch (status) {
    case "succeeded": {
      const sessions = interrupted
        ? `\nThese SQL sessions could not move, and may have got an error:\n  ${interrupted.replaceAll("; ", "\n  ")}`
        : "";
      return { kind: "ok", text: `${what} is done: ${detail}${sessions}` };
    }
    case "pending":
    case "running":
      return null;
    case "refused":
      return { kind: "refused", text: `${what} was refused, and nothing was changed: ${detail}` };
    case "failed":
      return { kind: "failed", text: `${what} failed: ${detail}` };
    case "unknown":
      return {
        kind: "unknown",
        text: `the outcome of ${what} is unknown: ${detail}; check "holdfast status" before you repeat it`,
      };
    default:
      return status satisfies never;
  }
}

/** The status of an external data store follows its next check. */
export const shownWithinMs = 5000;

/**
 * A planned change has succeeded only if there is still a primary, in the place that it asked for. Returns null if so, and for
 * other requests. `view` is null if no agent responds.
 */
export function contradictionOf(record: RequestRecord, view: StatusView | null): OrderResult | null {
  const { kind, dataStore, toRegion, detail } = record;
  if (!isCompletedChange(record)) return null;
  const store = view?.dataStores.find(({ name }) => name === dataStore);
  const primary = store?.primary;
  if (primary && (toRegion === null || isTargetOf(record, { ...primary, name: primary.member }))) return null;
  const other = primary
    ? `${primary.member} is primary now, in epoch ${store.epoch}`
    : `${dataStore} has no primary now`;
  const now = store ? other : "no agent confirms that now";
  return {
    kind: "unknown",
    text: `the ${kind} of ${dataStore} was done (${detail}), but ${now}: see "holdfast status"`,
  };
}

export function isCompletedChange({ kind, status }: RequestRecord): boolean {
  return status === "succeeded" && ["switchover", "failback", "restart", "restore"].includes(kind);
}

export interface Routed {
  /** Null if no agent has a routing table that includes the order. */
  readonly view: StatusView | null;
  /** Regions whose agents report that their edges or routers have not applied it yet. */
  readonly late: readonly string[];
}

export const notRouted: Routed = { view: null, late: [] };

export type OrderedDrain = Pick<DrainRecord, "region" | "service"> & {
  readonly order: Pick<DrainOrder, "number" | "percent">;
};

/** Returns null unless the status has a routing table that includes the order. */
export function routedIn(view: StatusView | null, record: OrderedDrain): Routed | null {
  const { number, percent } = record.order;
  const followed = view?.routing?.drains?.[drainName(record)];
  // A later order of another holder includes this one's hold.
  if (!view?.routing || (percent === 0 ? followed !== undefined : (followed ?? 0) < number)) return null;
  return { view, late: view.routing.waitsFor ?? [] };
}

/** Returns "" if all data planes have applied the order. */
export function describeLagging({ view, late }: Routed): string {
  if (view === null) return 'no routing table includes the change yet: see "holdfast status"';
  if (late.length === 0) return "";
  return `edges or routers in ${late.join(" and ")} have not applied the change yet: see "holdfast traffic routers"`;
}

/** Returns "" if all services have left the region. */
export function describeRemaining(staying: readonly string[]): string {
  if (staying.length === 0) return "";
  const [verb, them] = staying.length === 1 ? ["stays", "it"] : ["stay", "them"];
  return `; ${describeNames(staying)} ${verb} in the drained region whenever no other region can or may serve ${them}`;
}

const subjectOf = ({ region, service }: DrainRecord) =>
  service === null ? region : `${service} in ${region}`;

const drainsIn = (routed: Routed | null, region: string) =>
  routed?.view?.regions.find(({ name }) => name === region)?.drains ?? [];

/** `asked` is this operator's own hold. `routed` is null if the client has not waited. */
export function drainResult(
  record: DrainRecord,
  asked: Pick<DrainOrder, "percent" | "version" | "forMs">,
  routed: Routed | null,
): OrderResult {
  const { region, service } = record;
  const { percent, version, forMs } = asked;
  const what = subjectOf(record);
  const late = routed === null ? "" : describeLagging(routed);
  if (late !== "") return { kind: "unknown", text: `the drain of ${what} was requested, but ${late}` };
  const undo = `holdfast traffic undrain ${region}${service === null ? "" : ` --service ${service}`}`;
  const state = routed === null ? "is to be drained" : "is drained";
  const share = percent === 100 ? "" : ` by ${percent} %`;
  const done =
    version === undefined ? `${what} ${state}${share}` : `${percent} % of ${what} goes to version ${version}`;
  const end = forMs === 0 ? `until you run "${undo}"` : `for ${describeSpan(forMs)}`;
  const staying = drainsIn(routed, region).find((drain) => drain.service === service)?.staying ?? [];
  return { kind: "ok", text: `${done}, ${end}${describeRemaining(staying)}` };
}

/** The newest hold is that of this order. Returns "" if there is no other. */
export function describeOtherHolds(order: Pick<DrainOrder, "holds" | "percent">): string {
  const others = order.holds?.slice(0, -1) ?? [];
  if (others.length === 0) return "";
  return `it is drained by ${order.percent} % until the last hold ends, and ${describeHolds(others)}`;
}

/** `routed` is null if the client has not waited, as it need not while other holds remain. */
export function undrainResult(record: DrainRecord, routed: Routed | null): OrderResult {
  const what = subjectOf(record);
  const holds = holdsOf(record.order);
  if (holds.length > 0)
    return {
      kind: "objectivesNotMet",
      text: `your drain has ended, but ${what} stays drained: ${describeHolds(holds)}`,
    };
  const late = routed === null ? "" : describeLagging(routed);
  if (late !== "") return { kind: "unknown", text: `the drain of ${what} has ended, but ${late}` };
  const still = drainsIn(routed, record.region)
    .map((drain) => drain.service ?? "the whole region")
    .join(", ");
  return {
    kind: "ok",
    text: `${what} gets requests again${still && `; still drained in that region: ${still}`}`,
  };
}

/** A table is published and applied in milliseconds. A leader election in the control store takes a second or two. */
export const levelRoutedWithinMs = 10_000;

export function isLevelRouted(view: StatusView | null, { service, order }: LevelRecord): boolean {
  const isInTable = view?.services.find(({ name }) => name === service)?.level === order.level;
  return isInTable && (view?.routing?.waitsFor ?? []).length === 0;
}

/** `isRouted` is null if the client has not waited. */
export function levelResult({ service, order }: LevelRecord, isRouted: boolean | null): OrderResult {
  if (isRouted === false)
    return {
      kind: "unknown",
      text: `level ${order.level} of ${service} was requested, but not every edge and router has applied it after ${levelRoutedWithinMs / 1000} s; see the routing table and the agents in "holdfast status"`,
    };
  const state = isRouted ? "is at" : "is being set to";
  if (order.level === 0)
    return {
      kind: "ok",
      text: `${service} ${state} level 0: everything is on, unless an edge degrades on its own`,
    };
  const end = order.forMs === 0 ? "until you end it with --off" : `for ${describeSpan(order.forMs)}`;
  return { kind: "ok", text: `${service} ${state} level ${order.level}, ${end}` };
}
