/** Reports duplicate names, endpoints and synthetic checks, with both locations. */

import type { Path } from "../decoding/read.ts";
import { quote } from "../decoding/scalar.ts";
import { isLocal, parseOrigin } from "../decoding/units.ts";
import type { Draft, Drafts, Violation } from "../draft.ts";
import type { KindName } from "../language.ts";

export function findDuplicates(drafts: Drafts): readonly Violation[] {
  return [
    ...(
      ["Topology", "Region", "DataStore", "Service", "DnsZone", "Notification", "Plan", "Guardrail"] as const
    ).flatMap((kind) => repeated(namesOf(drafts, kind))),
    // Edges and routers share one list of names, since a response names the data plane that it came through.
    ...repeated([...namesOf(drafts, "Edge"), ...namesOf(drafts, "Router")]),
    ...repeated(domainsOf(drafts)),
    ...drafts.Topology.slice(1).map((draft) => second(drafts, draft)),
    ...repeated(membersOf(drafts)),
    ...drafts.Service.flatMap((service) => [urlsOf(service), ...namedListsOf(service)].flatMap(repeated)),
  ];
}

/** Something that must be unique. */
interface Unique {
  readonly draft: Draft<KindName>;
  readonly path: Path;
  readonly key: string;
  /** As in `port 127.0.0.1:5401`. */
  readonly what: string;
  readonly hint: string;
}

function repeated(uniques: readonly Unique[]): readonly Violation[] {
  const seen = new Map<string, Unique>();
  const found: Violation[] = [];
  for (const unique of uniques) {
    const first = seen.get(unique.key);
    if (first === undefined) seen.set(unique.key, unique);
    else {
      const { draft, path, what, hint } = unique;
      const label = `${what} is first used here`;
      found.push({ draft, path, message: `${what} is used twice`, hint, first: { ...first, label } });
    }
  }
  return found;
}

function namesOf(drafts: Drafts, kind: KindName): readonly Unique[] {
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

function domainsOf(drafts: Drafts): readonly Unique[] {
  return drafts.DnsZone.flatMap((draft) => {
    const { domain } = draft.spec;
    if (domain === undefined) return [];
    const hint = "put all names of a domain into one DnsZone";
    return [{ draft, path: ["spec", "domain"], key: domain, what: `the domain ${domain}`, hint }];
  });
}

function second(drafts: Drafts, draft: Draft<"Topology">): Violation {
  const first = { draft: drafts.Topology[0]!, path: ["kind"], label: "the first Topology" };
  return {
    draft,
    path: ["kind"],
    message: "found a second Topology",
    hint: "a file describes exactly one topology",
    first,
  };
}

function urlsOf(draft: Draft<"Service">): readonly Unique[] {
  return (draft.spec.endpoints ?? []).flatMap((endpoint, index) =>
    endpoint?.url === undefined
      ? []
      : [
          {
            draft,
            path: ["spec", "endpoints", index, "url"],
            // Each region has its own private addresses, and the same name may mean its own instances.
            key: `${endpoint.private ? endpoint.region : ""} ${endpoint.url.toLowerCase()}`,
            what: `the endpoint ${endpoint.url}`,
            hint: isLocal(parseOrigin(endpoint.url)?.host ?? "")
              ? "edges in all regions use this address, and each would connect to its own host: write an address that all can reach"
              : "list each instance once, or set private where each region has its own instances under this address",
          },
        ],
  );
}

function membersOf(drafts: Drafts): readonly Unique[] {
  const hint = "members are unique within the topology, also across data stores";
  return drafts.DataStore.flatMap((draft) =>
    namesIn(draft, ["members"], draft.spec.members, "member name", hint),
  );
}

function namedListsOf(draft: Draft<"Service">): readonly (readonly Unique[])[] {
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

function namesIn(draft: Draft<KindName>, at: Path, list: NamedList, noun: string, hint: string): Unique[] {
  return (list ?? []).flatMap((item, index) => {
    if (item?.name === undefined) return [];
    const path = ["spec", ...at, index, "name"];
    return { draft, path, key: item.name, what: `the ${noun} ${quote(item.name)}`, hint };
  });
}
