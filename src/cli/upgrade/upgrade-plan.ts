/**
 * The order of an upgrade: versions of all processes in, the host that is next out, and whether it may be restarted now.
 *
 * - UPGRADE-1. A host that is half upgraded comes first, then those that lead nothing, in the order of the topology, and the leading one last.
 * - UPGRADE-2. A host is restarted only while the others have every copy and every vote that they need.
 */

import { hostScope, type Scope } from "../../core/model/scope.ts";
import { isInMaintenance, primariesIn, shutdownBlockers } from "../../core/model/shutdown-blockers.ts";
import type { StatusView } from "../../core/model/status.ts";
import { hostViews } from "../../core/model/status.ts";
import { firstVersion } from "../../core/model/version.ts";
import type { AgentResponse } from "../connect.ts";
import type { RegionVersions } from "./versions.ts";

export interface UpgradeRow extends RegionVersions {
  /** Of a listed host, whose name is in `region`: what `holdfast maintenance` takes. */
  readonly scope?: Scope;
  readonly state: "upgraded" | "half" | "outdated" | "unknown";
  /** Data stores whose primary is there. */
  readonly leads: readonly string[];
  readonly isSilent: boolean;
}

export interface UpgradePlan {
  /** The version that all are brought to. */
  readonly to: string;
  readonly regions: readonly UpgradeRow[];
  /** null: all known processes have the version. */
  readonly next: string | null;
  /** Why the next region has to wait; empty: it may be upgraded now. */
  readonly waitsFor: readonly string[];
  /** What the others lack meanwhile, however long one waits. */
  readonly lacks: readonly string[];
}

/** `view`: of any agent. `answers`: each agent knows its own version, but one of 0.1.0 knows no other's. */
export function planUpgrade(
  view: StatusView,
  answers: readonly AgentResponse<StatusView>[],
  to: string,
): UpgradePlan {
  const regions = hostViews(view).map(({ name, agentAlive }): UpgradeRow => {
    const versions = versionsOf(name, answers);
    const all = [versions.agent, ...Object.values(versions.beside)];
    const done = all.filter((version) => version === to).length;
    const state =
      versions.agent === null ? "unknown" : done === all.length ? "upgraded" : done > 0 ? "half" : "outdated";
    const scope = hostScope(view, name);
    const leads = primariesIn(view, scope).map((store) => store.name);
    return { ...versions, ...(scope !== name && { scope }), state, leads, isSilent: !agentAlive };
  });
  // No other one can be spared while people work on it.
  const worked = hostViews(view)
    .filter(isInMaintenance)
    .map(({ name }) => name);
  const rank = ({ region, state, leads }: UpgradeRow) =>
    worked.includes(region) ? -1 : state === "half" ? 0 : leads.length === 0 ? 1 : 2;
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

function versionsOf(region: string, answers: readonly AgentResponse<StatusView>[]): RegionVersions {
  const own = answers.find((answer) => answer.region === region)?.answer;
  const told = [own, ...answers.map(({ answer }) => answer)].flatMap(
    (view) =>
      hostViews(view ?? { regions: [] }).find(
        ({ name, version }) => name === region && version !== undefined,
      ) ?? [],
  );
  const agent = own ? (own.version ?? firstVersion) : (told[0]?.version ?? null);
  return { region, agent, beside: told[0]?.beside ?? {} };
}
