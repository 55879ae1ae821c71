/**
 * Decides the next step of a stopping container. Hosts of all clusters take turns by entering maintenance one
 * at a time.
 */

import { isInScope, type Scope } from "../../core/model/scope.ts";
import {
  maintenanceOf,
  primariesIn,
  quorumStandbysIn,
  scopesInMaintenance,
  shutdownBlockers,
} from "../../core/model/shutdown-blockers.ts";
import type { DataStoreView, StatusView } from "../../core/model/status.ts";

/** Tells a container's maintenance and requests from an operator's, since with accounts the author is the token's user. Never reword it. */
export const restartMarker = "container restart";

export type HandoverStep =
  | { readonly kind: "begin" | "withdraw" }
  | { readonly kind: "switchover"; readonly dataStore: string }
  | { readonly kind: "wait" | "stop"; readonly because: string };

export const isRestarting = (view: StatusView, scope: Scope) =>
  maintenanceOf(view, scope)?.why === restartMarker;

/** `isUrgent`: there is no time left to wait for a turn, or maintenance was refused. */
export function nextHandoverStep(view: StatusView, scope: Scope, isUrgent: boolean): HandoverStep {
  const isInMaintenance = maintenanceOf(view, scope) !== undefined;
  const needs = shutdownBlockers(view, scope);
  const need = needs.find(({ isPermanent, primaryOf }) => !isPermanent && primaryOf === undefined);
  if (!isUrgent) {
    const other = scopesInMaintenance(view).find((one) => one !== scope && isRestarting(view, one));
    if (other && isRestarting(view, scope)) return { kind: "withdraw" };
    const last = view.dataStores.find((store) => hasLastGoodMember(view, store, scope));
    if (last) return wait(`this host has the last working member of ${last.partOf ?? last.name}`);
    if (other) return wait(`${other} is restarting`);
    if (view.requests.some(({ why }) => why === restartMarker)) return wait("a primary is moving");
    if (!need && !isInMaintenance) return { kind: "begin" };
  }
  const localPrimary = primariesIn(view, scope).find(({ members }) => members.length > 1);
  if (localPrimary && (isUrgent || !need)) return { kind: "switchover", dataStore: localPrimary.name };
  if (need) return wait(`without this host, ${need.because}`);
  // Commits keep waiting for the only standby, also in maintenance.
  const [awaited] = isInMaintenance && needs.length === 0 ? quorumStandbysIn(view, scope) : [];
  return awaited ? wait(awaited.because) : { kind: "stop", because: "the handover is complete" };
}

/** The same for a host that need not stop, and so skips no wait. `isRefused`: the agents are too old to accept its maintenance. */
export function nextUpgradeStep(view: StatusView, scope: Scope, isRefused: boolean): HandoverStep {
  if (view.isStoreLost) return wait("the control store does not respond");
  // A silent agent would roll the topology back.
  if (view.inForce?.onItsWay) return wait("a topology is being rolled out");
  const step = nextHandoverStep(view, scope, false);
  return step.kind === "begin" && isRefused ? nextHandoverStep(view, scope, true) : step;
}

/** False for the only member, which cannot restart without an outage. */
function hasLastGoodMember(
  view: StatusView,
  { primary, members, partOf }: DataStoreView,
  scope: Scope,
): boolean {
  if (primary === null || !isInScope(scope, primary)) return false;
  const parts = partOf === undefined ? [] : view.dataStores.filter((store) => store.partOf === partOf);
  if (parts.some((part) => part.primary && !isInScope(scope, part.primary))) return false;
  const others = members.filter((member) => !isInScope(scope, member));
  return (
    (parts.length > 1 || others.length > 0) && !others.some(({ streaming, damaged }) => streaming && !damaged)
  );
}

const wait = (because: string): HandoverStep => ({ kind: "wait", because });
