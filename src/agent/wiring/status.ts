/** Combines the state machine's status with that of each feature. */

import { liveRegions } from "../../core/model/liveness.ts";
import type { StatusView } from "../../core/model/status.ts";
import { hostViews } from "../../core/model/status.ts";
import { alertStatus } from "../../features/alerts/diagnostics.ts";
import type { Planning } from "../planning.ts";
import { withLocalRegions } from "../status/placement-view.ts";
import { withProblems } from "../status/service-view.ts";
import { shownStatus } from "../status/view.ts";
import type { Features } from "./features.ts";
import type { Machine } from "./machine.ts";
import type { Wiring } from "./options.ts";

export function assembleStatus(
  { topology, parts }: Wiring,
  { controller }: Machine,
  features: Features,
  planning: Planning,
  healthProblems: ReadonlyMap<string, string>,
): StatusView {
  const { archiving, losses, hostChecks, trafficFailover, liveDrills } = features;
  const { outcomes, notifying, syntheticChecks, dependencies } = features;
  const archives = archiving.view();
  const status = withProblems(
    shownStatus(controller.state(), parts, losses.isSettled, features.externalStores?.()),
    healthProblems,
  );
  const live = liveRegions(hostViews(status));
  const traffic = trafficFailover.view(live);
  return {
    ...status,
    dataStores: status.dataStores.map(features.withLastMove),
    services: withLocalRegions(status.services, trafficFailover.fasterLocally(live)),
    ...(traffic && { traffic }),
    ...outcomes.status(),
    saidAt: parts.clock.wall(),
    ...alertStatus(notifying, topology),
    ...(syntheticChecks.view().length > 0 && { journeys: syntheticChecks.view() }),
    ...(dependencies.view().length > 0 && { dependencies: dependencies.view() }),
    ...(archives.length > 0 && { archives }),
    ...hostChecks?.status(live),
    ...planning.statusFields(),
    ...liveDrills.statusFields(),
    ...parts.accessStatus?.(),
    ...(parts.certificates?.views().length && { certificates: parts.certificates.views() }),
    ...(parts.certificates?.revocationLists().length && {
      revocationLists: parts.certificates.revocationLists(),
    }),
  };
}
