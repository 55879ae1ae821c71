/**
 * Derives the limits on a service's next evacuation from its earlier drains and moves. Other services do not
 * count.
 */
import type { RegionName, ServiceName } from "../../model/id.ts";
import type { SpanMs, WallMs } from "../../model/time.ts";
import { type DrainRecord, isActiveDrain } from "../../model/traffic/drain.ts";
import type { EvacuationLimitFacts } from "./evacuation.ts";

export const dayMs: SpanMs = 86_400_000;
/**
 * An evacuation this soon after a return counts as a relapse, such as from a fault that shows only under full
 * load.
 */
const relapseWithinMs: SpanMs = 3_600_000;

export interface History {
  readonly service: ServiceName;
  readonly region: RegionName;
  /** The regions to which edges send the service's requests now. */
  readonly serving: readonly RegionName[];
  readonly holdDownMs: SpanMs;
  readonly drains: readonly DrainRecord[];
  /** Earlier evacuations, oldest first. */
  readonly moves: readonly {
    readonly service: ServiceName;
    readonly region: RegionName;
    readonly at: WallMs;
  }[];
  /** Whether the newest move has only just arrived. It is then recent whatever the clocks say. */
  readonly isLastMoveNew: boolean;
  readonly wall: WallMs;
}

export function limitFactsFromHistory(
  history: History,
): Pick<EvacuationLimitFacts, "otherRegion" | "movesToday" | "operatorOrder" | "relapses"> {
  const { service, region, wall, holdDownMs } = history;
  const drains = history.drains.filter((record) => (record.service ?? service) === service);
  const moves = history.moves.filter((move) => move.service === service);
  const shifted = drains
    .filter(({ order }) => order.automatic && isActiveDrain(order))
    .map((record) => record.region);
  const newest = history.isLastMoveNew ? history.moves.at(-1) : undefined;
  const recent = moves.findLast(
    (move) => move.region !== region && (move === newest || wall - move.at < holdDownMs),
  );
  const isLastUnshiftedRegion = history.serving.every((name) => name === region || shifted.includes(name));
  const other =
    recent?.region ?? (isLastUnshiftedRegion ? shifted.find((name) => name !== region) : undefined);
  const regionDrains = drains.filter((record) => record.region === region);
  const recentAutomaticDrain = regionDrains.find(
    ({ order }) => order.automatic && wall - order.at < relapseWithinMs,
  )?.order.automatic;
  return {
    otherRegion: other === undefined ? null : { name: other, isEvacuated: shifted.includes(other) },
    movesToday: moves.filter(({ at }) => wall - at < dayMs).length,
    operatorOrder: operatorOrderOf(regionDrains, history),
    relapses: recentAutomaticDrain ? recentAutomaticDrain.relapses + 1 : 0,
  };
}

function operatorOrderOf(
  drains: readonly DrainRecord[],
  { wall, holdDownMs }: History,
): EvacuationLimitFacts["operatorOrder"] {
  const manual = drains.filter(({ order }) => !order.automatic);
  if (manual.some(({ order }) => isActiveDrain(order))) return "stands";
  return manual.some(({ order, before }) => before[0]?.automatic && wall - order.at < holdDownMs)
    ? "ended"
    : "none";
}
