/** Checks the limits on a service's requests for mistakes between fields. */
import { parseNetwork } from "../../model/traffic/network.ts";
import { quote } from "../decoding/scalar.ts";
import type { Draft, Drafts, Violation } from "../draft.ts";

/** `allowed`: regions that may serve the service under its own limits. */
export type CheckAllowedRegions = (
  regions: readonly string[],
  jurisdictions: readonly string[],
) => readonly (string | undefined)[];

export function requestLimitViolations(
  drafts: Drafts,
  draft: Draft<"Service">,
  allowing: CheckAllowedRegions,
): readonly Violation[] {
  const requests = draft.spec.sovereignty?.requests;
  if (!requests) return [];
  const above = ["spec", "sovereignty", "requests"] as const;
  const found: Violation[] = [];
  for (const [index, limit] of (requests.limits ?? []).entries()) {
    if (limit === undefined) continue;
    const path = [...above, "limits", index];
    const regions = (limit.regions ?? []).filter((name) => name !== undefined);
    const jurisdictions = (limit.jurisdictions ?? []).filter((name) => name !== undefined);
    if (limit.when?.kind === "network" && limit.when.cidr !== undefined && !parseNetwork(limit.when.cidr)) {
      const message = `${quote(limit.when.cidr)} is not a network`;
      found.push({
        draft,
        path: [...path, "when", "network", "cidr"],
        message,
        hint: "write one such as 10.2.0.0/16 or 2001:db8::/32",
      });
    }
    if (regions.length + jurisdictions.length === 0) {
      const hint = "add the regions or jurisdictions that may serve these requests";
      found.push({ draft, path, message: "this limit has no effect", hint });
    } else if (allowing(regions, jurisdictions).length === 0) {
      const message = `this limit allows none of the regions that may serve ${quote(draft.name ?? "this service")}`;
      found.push({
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
    const first = { draft: router, path: ["kind"], label: "the data plane" };
    found.push({ draft, path: above, message, hint, first });
  }
  return found;
}
