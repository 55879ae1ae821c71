/**
 * Chooses the next host of a rolling upgrade from all processes' versions, and whether it may restart now.
 *
 * - UPGRADE-1. A partly upgraded host comes first, then hosts without a primary in topology order, and hosts
 *   with a primary last.
 * - UPGRADE-2. A host is restarted only while the others have all the standbys and votes that they need.
 */

import { hostScope, type Scope } from "../../core/model/scope.ts";
import { isInMaintenance, primariesIn, shutdownBlockers } from "../../core/model/shutdown-blockers.ts";
import type { StatusView } from "../../core/model/status.ts";
import { hostViews } from "../../core/model/status.ts";
import { firstVersion } from "../../core/model/version.ts";
import type { AgentResponse } from "../connect.ts";
import type { RegionVersions } from "./versions.ts";

export interface UpgradeRow extends RegionVersions {
  /** The argument for `holdfast maintenance`, if `region` names a host within a region. */
  readonly scope?: Scope;
  readonly state: "upgraded" | "half" | "outdated" | "unknown";
  /** Data stores whose primary is there. */
  readonly leads: readonly string[];
  readonly isSilent: boolean;
}

export interface UpgradePlan {
  /** The target version. */
  readonly to: string;
  readonly regions: readonly UpgradeRow[];
  /** Null if all known processes have the target version. */
  readonly next: string | null;
  /** Why the next region has to wait. Empty if it may be upgraded now. */
  readonly waitsFor: readonly string[];
  /** What the other hosts lack during the restart, which waiting does not fix. */
  readonly lacks: readonly string[];
}

/** `view` may come from any agent. A host's own response has its version before the others have heard it. */
export function planUpgrade(
  view: StatusView,
  responses: readonly AgentResponse<StatusView>[],
  to: string,
): UpgradePlan {
  const regions = hostViews(view).map(({ name, agentAlive }): UpgradeRow => {
    const versions = versionsOf(name, responses);
    const all = [versions.agent, ...Object.values(versions.beside)];
    const done = all.filter((version) => version === to).length;
    const state =
      versions.agent === null ? "unknown" : done === all.length ? "upgraded" : done > 0 ? "half" : "outdated";
    const scope = hostScope(view, name);
    const leads = primariesIn(view, scope).map((store) => store.name);
    return { ...versions, ...(scope !== name && { scope }), state, leads, isSilent: !agentAlive };
  });
  // A host in maintenance goes first, because no second host can be spared meanwhile.
  const inMaintenance = hostViews(view)
    .filter(isInMaintenance)
    .map(({ name }) => name);
  const rank = ({ region, state, leads }: UpgradeRow) =>
    inMaintenance.includes(region) ? -1 : state === "half" ? 0 : leads.length === 0 ? 1 : 2;
  // Sorting keeps the order of the topology among equals.
  const [next] = regions.filter(({ state }) => state !== "upgraded").toSorted((a, b) => rank(a) - rank(b));
  if (!next) return { to, regions, next: null, waitsFor: [], lacks: [] };
  const needs = shutdownBlockers(view, next.scope ?? next.region).filter(
    ({ primaryOf }) => !next.leads.some((store) => store === primaryOf),
  );
  const texts = (isPermanent: boolean) =>
    needs.filter((need) => need.isPermanent === isPermanent).map(({ because }) => because);
  return { to, regions, next: next.region, waitsFor: texts(false), lacks: texts(true) };
}

function versionsOf(region: string, responses: readonly AgentResponse<StatusView>[]): RegionVersions {
  const own = responses.find((response) => response.region === region)?.answer;
  const reports = [own, ...responses.map(({ answer }) => answer)].flatMap(
    (view) =>
      hostViews(view ?? { regions: [] }).find(
        ({ name, version }) => name === region && version !== undefined,
      ) ?? [],
  );
  const agent = own ? (own.version ?? firstVersion) : (reports[0]?.version ?? null);
  return { region, agent, beside: reports[0]?.beside ?? {} };
}
