/** Reports duplicate names, endpoints and synthetic checks, with both locations. */

import type { Path } from "../decoding/read.ts";
import { quote } from "../decoding/scalar.ts";
import { isLocal, parseOrigin } from "../decoding/units.ts";
import type { Draft, Drafts, Violation } from "../draft.ts";
import type { KindName } from "../language.ts";

export function findDuplicates(drafts: Drafts): readonly Violation[] {
  return [
    ...(["Topology", "Region", "Service", "DnsZone", "Notification", "Plan", "Guardrail"] as const).flatMap(
      (kind) => duplicateViolations(namesOf(drafts, kind)),
    ),
    ...duplicateViolations([...namesOf(drafts, "DataStore"), ...namesOf(drafts, "ExternalDataStore")]),
    // Edges and routers share a namespace, since a response names the data plane that it came through.
    ...duplicateViolations([...namesOf(drafts, "Edge"), ...namesOf(drafts, "Router")]),
    ...duplicateViolations(domainsOf(drafts)),
    ...drafts.Topology.slice(1).map((draft) => extraTopologyViolation(drafts, draft)),
    ...duplicateViolations(membersOf(drafts)),
    ...drafts.Service.flatMap((service) =>
      [urlsOf(service), ...namedListsOf(service)].flatMap(duplicateViolations),
    ),
  ];
}

/** Something that must be unique. */
interface UniqueValue {
  readonly draft: Draft<KindName>;
  readonly path: Path;
  readonly key: string;
  /** Describes the value in messages, such as `port 127.0.0.1:5401`. */
  readonly what: string;
  readonly hint: string;
}

function duplicateViolations(values: readonly UniqueValue[]): readonly Violation[] {
  const seen = new Map<string, UniqueValue>();
  const violations: Violation[] = [];
  for (const value of values) {
    const first = seen.get(value.key);
    if (first === undefined) seen.set(value.key, value);
    else {
      const { draft, path, what, hint } = value;
      const label = `${what} is first used here`;
      violations.push({ draft, path, message: `${what} is used twice`, hint, related: { ...first, label } });
    }
  }
  return violations;
}

function namesOf(drafts: Drafts, kind: KindName): readonly UniqueValue[] {
  return drafts[kind].flatMap((draft) =>
    draft.name === undefined
      ? []
      : [
          {
            draft,
            path: ["metadata", "name"],
            key: draft.name,
            what: `the name ${quote(draft.name)} of a ${kind}`,
            hint: "give each one its own name",
          },
        ],
  );
}

function domainsOf(drafts: Drafts): readonly UniqueValue[] {
  return drafts.DnsZone.flatMap((draft) => {
    const { domain } = draft.spec;
    if (domain === undefined) return [];
    const hint = "put all names of a domain into one DnsZone";
    return [{ draft, path: ["spec", "domain"], key: domain, what: `the domain ${domain}`, hint }];
  });
}

function extraTopologyViolation(drafts: Drafts, draft: Draft<"Topology">): Violation {
  const related = { draft: drafts.Topology[0]!, path: ["kind"], label: "the first Topology" };
  return {
    draft,
    path: ["kind"],
    message: "found a second Topology",
    hint: "a file describes exactly one topology",
    related,
  };
}

function urlsOf(draft: Draft<"Service">): readonly UniqueValue[] {
  return (draft.spec.endpoints ?? []).flatMap((endpoint, index) =>
    endpoint?.url === undefined
      ? []
      : [
          {
            draft,
            path: ["spec", "endpoints", index, "url"],
            // Private endpoints are unique per region, since the same URL may resolve to different instances in
            // each.
            key: `${endpoint.private ? endpoint.region : ""} ${endpoint.url.toLowerCase()}`,
            what: `the endpoint ${endpoint.url}`,
            hint: isLocal(parseOrigin(endpoint.url)?.host ?? "")
              ? "edges in all regions use this address, and each would connect to its own host: write an address that all can reach"
              : "list each instance once, or set private where each region has its own instances under this address",
          },
        ],
  );
}

function membersOf(drafts: Drafts): readonly UniqueValue[] {
  const hint = "members are unique within the topology, also across data stores";
  return drafts.DataStore.flatMap((draft) =>
    namesIn(draft, ["members"], draft.spec.members, "member name", hint),
  );
}

function namedListsOf(draft: Draft<"Service">): readonly (readonly UniqueValue[])[] {
  const { journeys, dependsOn, classes, levels } = draft.spec;
  const hint = "are unique within their service";
  return [
    namesIn(draft, ["journeys"], journeys, "journey", `journeys ${hint}`),
    namesIn(draft, ["dependsOn"], dependsOn, "dependency", `dependencies ${hint}`),
    namesIn(draft, ["classes"], classes, "class", `classes ${hint}`),
    namesIn(draft, ["levels", "steps"], levels?.steps, "level", `levels ${hint}`),
  ];
}

type NamedList = readonly ({ readonly name?: string | undefined } | undefined)[] | null | undefined;

function namesIn(
  draft: Draft<KindName>,
  listPath: Path,
  list: NamedList,
  noun: string,
  hint: string,
): UniqueValue[] {
  return (list ?? []).flatMap((item, index) => {
    if (item?.name === undefined) return [];
    const path = ["spec", ...listPath, index, "name"];
    return { draft, path, key: item.name, what: `the ${noun} ${quote(item.name)}`, hint };
  });
}
