/**
 * Compares successive statuses, and returns the events of "the last hour": conditions that began or were resolved, and new
 * primaries.
 *
 * A condition is reported only once it has lasted, because every change of primary passes through brief ones.
 */
import { compareSeverity, type Diagnostic } from "../model/diagnostic.ts";
import { alertJson } from "../model/diagnostic-json.ts";
import type { Urgency } from "../model/notification.ts";
import { memberAndWalCopyViews, type StatusView } from "../model/status.ts";
import type { SpanMs, WallMs } from "../model/time.ts";
import { isCovered } from "./conditions/services.ts";
import { conditionsOf } from "./conditions.ts";

export interface Change {
  readonly at: WallMs;
  /** `began` and `ended` refer to a condition. `happened` is an event without a duration. */
  readonly kind: "began" | "ended" | "happened";
  /** CONDITION-1, or `primary/orders`, `region-state/eu-west`. */
  readonly key: string;
  readonly urgency: Urgency;
  readonly text: string;
}

/** The active conditions by key. `since` is when each reached its current severity. */
export interface Watched {
  readonly view: StatusView;
  readonly activeConditions: ReadonlyMap<
    string,
    { readonly condition: Diagnostic; readonly since: WallMs; readonly isTold: boolean }
  >;
  /** Reported conditions that cannot be measured now, because there is no primary or no control store. */
  readonly open?: readonly Diagnostic[];
  /** The last known primaries by key, so that one that was briefly unknown is not reported as new. */
  readonly led: ReadonlyMap<string, string>;
}

const reportAfterMs: SpanMs = 3000;
/**
 * A returning region's agent is seen about 5 s before its services pass health checks, which resembles a
 * broken link.
 */
const linkReportAfterMs: SpanMs = 15_000;

export function watch(
  before: Watched | null,
  view: StatusView,
  at: WallMs,
): { readonly next: Watched; readonly changes: readonly Change[] } {
  const active = new Map<string, { condition: Diagnostic; since: WallMs; isTold: boolean }>();
  const currentPrimaries = leaders(view, at);
  const primaries = new Map([
    ...(before?.led ?? []),
    ...currentPrimaries.map(({ key, text }) => [key, text] as const),
  ]);
  const changes: Change[] =
    before === null
      ? []
      : [
          ...currentPrimaries.filter(({ key, text }) => before.led.get(key) !== text),
          ...states(before.view, view, at),
        ];
  for (const condition of conditionsOf(view)) {
    const isReported = before?.open?.some(({ key }) => key === condition.key) === true;
    const beganAt = at - (condition.params.lastedMs ?? 0);
    const known = before?.activeConditions.get(condition.key) ?? {
      condition,
      since: beganAt,
      isTold: isReported,
    };
    // A full disk is as urgent as one that is nearly full, but has its own beginning.
    const isFilled =
      condition.params.variant === "disk-full" && known.condition.params.variant !== "disk-full";
    const isRisen = isFilled || compareSeverity(condition.severity, known.condition.severity) < 0;
    // The clock may have been set back.
    const since = isRisen ? beganAt : Math.min(known.since, at);
    const isDue = known.isTold
      ? isFilled
      : at - since >= (condition.code === "link" ? linkReportAfterMs : reportAfterMs);
    if (isDue) changes.push(changeOf("began", condition, since));
    active.set(condition.key, { condition, since, isTold: known.isTold || isDue });
  }
  const reported = [...(before?.activeConditions.values() ?? [])].flatMap((one) =>
    one.isTold ? [one.condition] : [],
  );
  const gone = [...(before?.open ?? []), ...reported].filter(({ key }) => !active.has(key));
  const open = gone.filter(({ key }) => isUnmeasured(view, key) || isCovered(view, key));
  for (const condition of gone) if (!open.includes(condition)) changes.push(changeOf("ended", condition, at));
  return { next: { view, activeConditions: active, open, led: primaries }, changes };
}

export function isUnmeasured({ dataStores, isStoreLost }: StatusView, key: string): boolean {
  return dataStores.some((store) => {
    const { name, primary } = store;
    const copy = memberAndWalCopyViews(store).find((member) => key === `not-streaming/${member.name}`);
    if (primary === null || isStoreLost) return key === `unprotected/${name}` || copy !== undefined;
    // The standby is stopped or rejoining.
    return copy !== undefined && !copy.streaming && copy.name !== primary.member;
  });
}

function changeOf(kind: Change["kind"], condition: Diagnostic, at: WallMs): Change {
  const { key, urgency, text } = alertJson(condition);
  return { at, kind, key, urgency, text };
}

function leaders({ dataStores }: StatusView, at: WallMs): readonly Change[] {
  return dataStores.flatMap(({ name, primary, epoch }) => {
    if (primary === null) return [];
    const text = `${primary.region} has the primary of ${name} (${primary.member}, epoch ${epoch})`;
    return [{ at, kind: "happened", key: `primary/${name}`, urgency: "look", text }] as const;
  });
}

function states(before: StatusView, after: StatusView, at: WallMs): readonly Change[] {
  return after.regions.flatMap(({ name, state }) => {
    const old = before.regions.find((region) => region.name === name)?.state;
    if (old === undefined || old === state || old === "unknown" || state === "unknown") return [];
    const text = `${name} is ${state}, and was ${old}`;
    return [{ at, kind: "happened", key: `region-state/${name}`, urgency: "note", text }] as const;
  });
}
