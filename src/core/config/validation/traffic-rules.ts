/** Validates the settings of a service that apply to single requests: sovereignty limits and `readYourWrites`. */
import { parseNetwork } from "../../model/traffic/network.ts";
import { quote } from "../decoding/scalar.ts";
import type { Draft, Drafts, Violation } from "../draft.ts";

/** Returns the regions that both the given lists and the service's own sovereignty rules allow. */
export type CheckAllowedRegions = (
  regions: readonly string[],
  jurisdictions: readonly string[],
) => readonly (string | undefined)[];

export function requestLimitViolations(
  drafts: Drafts,
  draft: Draft<"Service">,
  allowedRegionsFor: CheckAllowedRegions,
): readonly Violation[] {
  const requests = draft.spec.sovereignty?.requests;
  if (!requests) return [];
  const basePath = ["spec", "sovereignty", "requests"] as const;
  const violations: Violation[] = [];
  for (const [index, limit] of (requests.limits ?? []).entries()) {
    if (limit === undefined) continue;
    const path = [...basePath, "limits", index];
    const regions = (limit.regions ?? []).filter((name) => name !== undefined);
    const jurisdictions = (limit.jurisdictions ?? []).filter((name) => name !== undefined);
    if (limit.when?.kind === "network" && limit.when.cidr !== undefined && !parseNetwork(limit.when.cidr)) {
      const message = `${quote(limit.when.cidr)} is not a network`;
      violations.push({
        draft,
        path: [...path, "when", "network", "cidr"],
        message,
        hint: "write one such as 10.2.0.0/16 or 2001:db8::/32",
      });
    }
    if (regions.length + jurisdictions.length === 0) {
      const hint = "add the regions or jurisdictions that may serve these requests";
      violations.push({ draft, path, message: "this limit has no effect", hint });
    } else if (allowedRegionsFor(regions, jurisdictions).length === 0) {
      const message = `this limit allows none of the regions that may serve ${quote(draft.name ?? "this service")}`;
      violations.push({
        draft,
        path,
        message,
        hint: "all its requests would be refused: allow more regions in the limit or the service",
      });
    }
  }
  const [router] = drafts.Router;
  if (router) {
    const message = `${router.spec.plane?.kind ?? "another data plane"} cannot apply limits to single requests`;
    const hint =
      "it would send every request to any region of the service: limit the whole service, or remove the router";
    const related = { draft: router, path: ["kind"], label: "the data plane" };
    violations.push({ draft, path: basePath, message, hint, related });
  }
  return violations;
}

export function readYourWritesViolations(drafts: Drafts, draft: Draft<"Service">): readonly Violation[] {
  const { balance, dataStores } = draft.spec;
  if (!balance?.readYourWrites || dataStores === undefined) return [];
  const violation = (message: string, hint: string) => [
    { draft, path: ["spec", "balance", "readYourWrites"], message, hint },
  ];
  if (balance.regions !== undefined && balance.regions !== "writes-follow-primary")
    return violation(
      `readYourWrites does not apply to ${balance.regions}`,
      'set "regions: writes-follow-primary", or remove it',
    );
  if (dataStores.length !== 1)
    return violation(
      `readYourWrites needs exactly one data store, and this service has ${dataStores.length}`,
      "list the one whose replicas it reads in spec.dataStores",
    );
  const store = drafts.DataStore.find(({ name }) => name !== undefined && name === dataStores[0]);
  if (store?.name === undefined) return [];
  const { name } = store;
  if (store.spec.writes)
    return violation(
      `${name} is active-active, so each region reads where it writes`,
      "remove readYourWrites",
    );
  const [router] = drafts.Router;
  if (router)
    return violation(
      `${router.spec.plane?.kind ?? "another data plane"} cannot apply readYourWrites`,
      "its users would get stale reads: remove the setting or the router",
    );
  if (drafts.Edge.every(({ spec }) => spec.tcpReads === null || (spec.tcpReads && !(name in spec.tcpReads))))
    return violation(
      `no edge has an address for reads from ${name}`,
      `add "tcpReads: { ${name}: HOST:PORT }" to each Edge, and connect the service's replica to it`,
    );
  return [];
}
