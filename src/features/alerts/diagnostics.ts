/** Adds the open alert, silences and unreachable notifiers to the status. */
import type { Topology } from "../../core/model/topology.ts";
import { alertSummaryOf } from "../../core/review/alert-text.ts";
import type { Alerting } from "./controller.ts";

export function alertStatus(notifying: Alerting, topology: Topology) {
  const [alert, unsent] = [notifying.alarm(), notifying.unsent()];
  const silences = notifying.silences.active();
  return {
    ...(silences.length > 0 && { silences }),
    ...(alert && {
      alarm: {
        id: alert.id,
        openedAt: alert.openedAt,
        acknowledgedBy: alert.acknowledged?.by ?? null,
        ...alertSummaryOf(alert),
      },
    }),
    ...(unsent.size > 0 && {
      unsent: [...unsent].map(([name, because]) => `notifications to ${name} are not delivered: ${because}`),
      unsentTo: [...unsent.keys()],
      isMute: unsent.size === topology.notifiers?.length,
    }),
  };
}
