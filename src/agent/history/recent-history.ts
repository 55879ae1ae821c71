/** This agent's history of the last hour: conditions that began or were resolved, the primaries, and the lag of standbys. */

import type { Diagnostic } from "../../core/model/diagnostic.ts";
import type { RecentView } from "../../core/model/review/recent.ts";
import type { StatusView } from "../../core/model/status.ts";
import type { WallMs } from "../../core/model/time.ts";
import { type Watched, watch } from "../../core/review/changes.ts";
import type { Runtime } from "../../runtime/runtime.ts";

const keepMs = 3_600_000;
/** This interval adds to the delay of a page. */
const lookEveryMs = 500;
const sampleEveryMs = 10_000;
/** A flapping network must not fill the memory. */
const changesMax = 500;
/** An agent that takes over within its process has looked at all members and endpoints by then. */
const settledAfterMs = 3000;

type Sample = RecentView["samples"][number];

export interface RecentHistory {
  recent(): RecentView;
  /** What is wrong now, and since when. */
  activeConditions(): readonly { readonly condition: Diagnostic; readonly since: WallMs }[];
}

export interface RunningHistory extends RecentHistory {
  /** For the next agent of this process. */
  memory(): HistoryState;
}

export interface HistoryState extends RecentView {
  readonly watched: Watched | null;
}

/** Continues the history of this process under its `former` topology, or else the one that was `saved` before a restart. */
export function startRecentHistory(
  look: () => StatusView,
  { clock, every }: Pick<Runtime, "clock" | "every">,
  former: HistoryState | null = null,
  saved: RecentView | null = null,
): RunningHistory {
  let watched = former?.watched ?? null;
  let changes = (former ?? saved)?.changes ?? [];
  let samples = (former ?? saved)?.samples ?? [];
  const since = former?.since ?? clock.wall();
  const startedAt = clock.now();

  const round = () => {
    // Otherwise the active conditions would seem to be resolved, and to begin again.
    if (former !== null && clock.now() - startedAt < settledAfterMs) return;
    const view = look();
    const at = clock.wall();
    // An agent that has just started learns in its first moments what has long been so.
    if (view.routing === null || view.storeSeenMsAgo === null) return;
    const { next, changes: found } = watch(watched, view, at);
    watched = next;
    if (found.length > 0) changes = kept([...changes, ...found], at).slice(-changesMax);
    const last = samples.at(-1);
    if (Math.abs(at - (last?.at ?? 0)) >= sampleEveryMs || (last && hasOtherPrimary(last, view)))
      samples = kept([...samples, sampleOf(view, at)], at);
  };
  every("the history of the status", lookEveryMs, round);
  return {
    recent: () => ({ since, changes: kept(changes, clock.wall()), samples }),
    activeConditions: () => [...(watched?.activeConditions.values() ?? [])],
    memory: () => ({ since, changes, samples, watched }),
  };
}

/** An epoch, or the time without a primary, may be shorter than the interval between samples. */
function hasOtherPrimary({ stores }: Sample, { dataStores }: StatusView): boolean {
  return dataStores.some(
    ({ name, primary, epoch }) =>
      stores[name]?.primary !== (primary?.member ?? null) || stores[name]?.epoch !== epoch,
  );
}

function kept<T extends { readonly at: number }>(entries: readonly T[], now: number): readonly T[] {
  // The clock may have been set back.
  return entries.filter(({ at }) => Math.abs(now - at) <= keepMs);
}

function sampleOf({ dataStores }: StatusView, at: number): Sample {
  const storeOf = ({ epoch, primary, members }: StatusView["dataStores"][number]) => {
    const copies = primary === null ? [] : members.filter(({ role }) => role === "standby");
    const behind = copies.map(({ name, lagBytes, replayLagMs = 0 }) => [
      name,
      { bytes: lagBytes, replayMs: replayLagMs },
    ]);
    return { epoch, primary: primary?.member ?? null, behind: Object.fromEntries(behind) };
  };
  return { at, stores: Object.fromEntries(dataStores.map((store) => [store.name, storeOf(store)])) };
}
