/** The services in `holdfast status`: where each is served from, and what its clients get. */
import { formatDuration } from "../../core/model/primitives/describe.ts";
import type { ServiceView, StatusView } from "../../core/model/status.ts";
import { affectedServices } from "../../core/review/conditions/blame.ts";
import { failsEverywhere, isUnobservable } from "../../core/review/conditions/services.ts";
import { conditionsOf } from "../../core/review/conditions.ts";
import type { Paint } from "../output/paint.ts";
import { type Row, rowLines } from "../output/rows.ts";

export function serviceLines(view: StatusView, paint: Paint): readonly string[] {
  const affected = affectedServices(view.services.some(({ calls }) => calls) ? conditionsOf(view) : []);
  return rowLines(
    view.services.map((service) => {
      const row = serviceRow(service, view, paint);
      return { ...row, text: [row.text, ...callTexts(service, affected.get(service.name))].join("; ") };
    }),
  );
}

function callTexts(
  { isInternal, calls = [] }: ServiceView,
  failingCallee: string | undefined,
): readonly string[] {
  const callees = calls.map(({ service, isOptional }) => (isOptional ? `${service} (optional)` : service));
  return [
    ...(isInternal ? ["internal"] : []),
    ...(0 < callees.length ? [`calls ${callees.join(", ")}`] : []),
    ...(failingCallee ? [`affected by ${failingCallee}`] : []),
  ];
}

/** Regions where the service is down, and which regions see it: if only one does, its network may be the cause. */
function formatDown(down: NonNullable<ServiceView["down"]>, isDown: boolean, isPrimaryOnly: boolean): string {
  if (down.length === 0) return "";
  const [first] = down;
  const hasSameObservers = down.every(({ seenBy }) => seenBy.join() === first?.seenBy.join());
  if (isDown && hasSameObservers)
    return `; ${failsEverywhere([{ isPrimaryOnly }])}, reported by ${first?.seenBy.join(", ")}`;
  return `; down in ${down.map(({ region, seenBy }) => `${region} (reported by ${seenBy.join(", ")})`).join(", ")}`;
}

function serviceRow(
  {
    name,
    mode,
    level,
    levelName,
    levels,
    targets,
    order,
    isDown = false,
    isPrimaryOnly = false,
    down = [],
    unled,
    placement,
  }: ServiceView,
  view: StatusView,
  paint: Paint,
): Row {
  const { failing = [], held = [] } = view.traffic ?? {};
  const isFailing =
    [...failing, ...held].some(({ service }) => service === name) ||
    view.outcomes?.subjects.some(
      (one) => one.kind === "http" && one.name === name && one.regions.some(({ failing }) => failing),
    );
  const isWhole = level === 0 && mode === "rw" && down.length === 0 && !unled && !isFailing;
  const but = unled ? ` but ${unled.join(", ")} without a known primary` : "";
  const mark = `  ${isDown ? paint("red", "×") : isWhole ? paint("green", "●") : paint("yellow", "●")}`;
  const unreached = down.flatMap(({ region }) => (!isDown && isUnobservable(view, region) ? [region] : []));
  const failed = down.filter(({ region }) => !unreached.includes(region));
  // The routing table may still name a region that has failed.
  const serving = targets.filter((target) => !failed.some(({ region }) => region === target));
  const from =
    serving.length > 0
      ? `from ${serving.join(", ")}`
      : targets.length > 0
        ? `routed to ${targets.join(", ")}`
        : "no region serves it";
  const unsure =
    unreached.length === 0 ? "" : `; ${view.region} does not reach it in ${unreached.join(", ")}`;
  const placed = placement ? `; ${placement.text}` : "";
  const where = `${mode}${but}, ${from}${formatDown(failed, isDown, isPrimaryOnly)}${unsure}${placed}`;
  if (!levels) return { mark, name, text: where };
  const at = level === 0 ? `level 0 of ${levels}` : `level ${level} of ${levels} (${levelName})`;
  const until =
    order === null || order.forMs === 0
      ? "with no end set"
      : `until ${new Date(order.at + order.forMs).toISOString()} (${formatDuration(order.forMs)})`;
  const who =
    order === null
      ? ""
      : `; level ${order.level} ordered by ${order.by} ${until}${order.why && `: ${order.why}`}`;
  return { mark, name, text: `${where}; ${at}${who}` };
}
