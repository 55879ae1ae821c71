/** Says which region accepts writes and which would take over, in one sentence for data stores that are alike. */

import { hostOf } from "../model/hosts.ts";
import { livenessOf, reportingRegions } from "../model/liveness.ts";
import { readOnlyStateOf } from "../model/member-diagnostic.ts";
import { describeNames } from "../model/primitives/describe.ts";
import { type DataStoreView, isBlocked, type StatusView } from "../model/status.ts";
import { reachesMajority } from "./conditions/condition.ts";
import { withSilentPrimary } from "./verdict.ts";

/** `omitsNextFailure` omits the effect of one more failure, because the caller states it. */
export function servedText(view: StatusView, omitsNextFailure: boolean): readonly string[] {
  const groups = Map.groupBy(view.dataStores, ({ primary, frozen, stalled, takeover }) =>
    JSON.stringify([primary?.region, frozen, stalled, takeover && forAll(takeover.text)]),
  );
  return [...groups.values()].map((stores) => {
    const [store] = stores as [DataStoreView];
    const { primary, frozen, takeover, stalled } = store;
    const names = describeNames(stores.map(({ name }) => name));
    const readOnlyIn = primary === null ? readOnlyRegions(view, stores) : [];
    if (readOnlyIn.length > 0)
      return `Read-only service of ${names} in ${describeNames(readOnlyIn)}: writes are refused, and reads may be stale`;
    if (primary === null)
      return view.isStoreLost || !reachesMajority(view)
        ? `This agent does not know which member accepts writes to ${names}`
        : stillServed(view, stores.length < view.dataStores.length ? ` to ${names}` : "");
    if (withSilentPrimary(view).includes(store))
      return `Writes to ${names} went to ${hostOf(primary)}, which is silent`;
    if (isBlocked(store)) return `Writes to ${names} do not complete at ${primary.region}: ${stalled}`;
    const flow = stalled ? "may wait at" : frozen ? "wait at" : "go to";
    const now = `Writes to ${names} ${flow} ${primary.region}${stalled ? `: ${stalled}` : ""}`;
    if (!takeover || omitsNextFailure) return now;
    const next = stores.length > 1 ? forAll(takeover.text) : takeover.text;
    return `${now}. If it fails now, ${next}`;
  });
}

/** The regions that report read-only service for all of these data stores. */
function readOnlyRegions({ regions }: StatusView, stores: readonly DataStoreView[]): readonly string[] {
  return reportingRegions(regions).filter((name) =>
    stores.every(({ members }) =>
      members.some((one) => one.region === name && readOnlyStateOf(one) === "serving"),
    ),
  );
}

/** Removes the names of the standbys, which differ between data stores. */
const forAll = (takeover: string) => takeover.replace(/ \([^()]*every acknowledged write\)/, "");

/** Describes what users get without a primary. `to` names the data stores, unless all are affected. */
function stillServed({ services, regions, dataStores, outcomes }: StatusView, to: string): string {
  const responding = services.flatMap(({ isDown, mode, targets, down = [] }) =>
    isDown || mode === "off" ? [] : targets.filter((target) => !down.some(({ region }) => region === target)),
  );
  const withoutCopy = dataStores
    .filter(({ primary }) => primary === null)
    .flatMap(({ members }) => members.flatMap(({ region, state }) => (state === "standby" ? [] : [region])));
  const alive = regions.filter(
    (region) =>
      responding.includes(region.name) &&
      !withoutCopy.includes(region.name) &&
      ["heard", "none"].includes(livenessOf(region)),
  );
  const isFailing = outcomes?.subjects.some(
    ({ kind, regions }) => kind === "http" && regions.some(({ failing }) => failing?.errors),
  );
  return alive.length === 0 || isFailing
    ? `No member accepts writes${to}`
    : `Writes${to} wait, and fail if the wait is too long. Reads are served by ${describeNames(alive.map(({ name }) => name))}`;
}
