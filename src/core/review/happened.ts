/** What has happened, for the headline: which regions are lost, when a primary moved, and whether writes were lost. */
import { describeStateLoss } from "../model/database/following-state.ts";
import { describeNames, describeSpan } from "../model/primitives/describe.ts";
import type { DataStoreView, PrimaryMove, StatusView } from "../model/status.ts";
import type { SpanMs } from "../model/time.ts";
import { reachesMajority } from "./conditions/condition.ts";
import { isInMaintenance } from "./conditions/services.ts";
import { conditionsOf } from "./conditions.ts";

/** A failover at night is still news in the morning. The operator knows of a planned change. */
const failoverShownMs: SpanMs = 12 * 3_600_000;
const plannedShownMs: SpanMs = 3_600_000;

/** Returns sentences without full stops. */
export function whatHappened(view: StatusView): readonly string[] {
  const maintained = view.services.filter(isInMaintenance).map(({ name }) => name);
  const maintenance =
    maintained.length === 0 ? [] : [`An operator has ordered maintenance of ${describeNames(maintained)}`];
  return [...lostRegions(view), ...primaryMoves(view), ...maintenance];
}

/** A region is lost if its agents are silent, and its services or edges too. An agent without a majority may itself be the one that is cut off. */
function lostRegions(view: StatusView): readonly string[] {
  const silent = conditionsOf(view).filter(({ code }) => code === "region-silent");
  const isDown = (name: string) =>
    view.services.some(({ down = [] }) => down.some(({ region }) => region === name)) ||
    view.outcomes?.unmeasured.some(({ region, reason }) => region === name && reason === "unreachable");
  const lost = view.regions.flatMap(({ name }) =>
    silent.some(({ subject, severity }) => subject === name && severity !== "notice") ? [name] : [],
  );
  if (lost.length === 0) return [];
  if (view.isStoreLost || !reachesMajority(view))
    return [`Region ${view.region} cannot reach ${describeNames(lost)}`];
  return lost.map((name) => (isDown(name) ? `Region ${name} is lost` : `The agent of ${name} is silent`));
}

/** Data stores that moved alike, as they do when a region is lost, share a sentence. */
export function primaryMoves({ dataStores, saidAt }: StatusView): readonly string[] {
  const moved = dataStores.flatMap((store) => {
    const { name, lastMove: move } = store;
    if (move === undefined || saidAt === undefined) return [];
    const ageMs = Math.max(0, saidAt - move.at);
    const stateLoss = move.stateLoss ? `; ${describeStateLoss(move.stateLoss)} may have been lost` : "";
    const loss = describeLoss(store, move) + stateLoss;
    const isShown = ageMs < (move.kind === "failover" ? failoverShownMs : plannedShownMs);
    return isShown ? [{ name, ageMs, change: describeChange(move), loss }] : [];
  });
  return [...Map.groupBy(moved, ({ change, loss }) => change + loss).values()].map((stores) => {
    const { change, loss } = stores[0] as (typeof moved)[number];
    const names = describeNames(stores.map(({ name }) => name));
    const ageMs = Math.min(...stores.map((one) => one.ageMs));
    const unitMs = ageMs < 120_000 ? 1000 : ageMs < 7_200_000 ? 60_000 : 3_600_000;
    const age = describeSpan(Math.round(ageMs / unitMs) * unitMs);
    return `The ${stores.length === 1 ? "primary" : "primaries"} of ${names} ${change} ${age} ago, and ${loss}`;
  });
}

function describeChange({ kind, from, to }: PrimaryMove): string {
  if (kind === "restore") return `went back to an earlier state in ${to}`;
  if (from === to) return `restarted in ${to}`;
  return `${kind === "failover" ? "failed over" : "switched"} from ${from} to ${to}`;
}

/** A proof covers only the commits that waited for a standby, and no check finds every other one. So this claims no more. */
function describeLoss({ losses = [], epoch }: DataStoreView, move: PrimaryMove): string {
  if (move.kind === "restore") return "later writes were set aside";
  const known = losses.filter((loss) => epoch - 1 <= loss.epoch && loss.transactions !== undefined);
  if (known.length > 0) return "writes were lost";
  if (move.mayHaveLostWrites) return "writes may have been lost";
  return losses.length > 0
    ? "an earlier loss of writes is not settled"
    : "no synchronous database write was lost";
}
