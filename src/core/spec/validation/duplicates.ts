/** Reports duplicate names, endpoints and journeys, with both places. */

import type { Path } from "../decoding/read.ts";
import { quote } from "../decoding/scalar.ts";
import { isLocal, parseOrigin } from "../decoding/units.ts";
import type { Breach, Draft, Drafts } from "../draft.ts";
import type { KindName } from "../language.ts";

export function doubles(drafts: Drafts): readonly Breach[] {
  return [
    ...(
      ["Topology", "Region", "DataStore", "Service", "DnsZone", "Notification", "Plan", "Guardrail"] as const
    ).flatMap((kind) => repeated(namesOf(drafts, kind))),
    // Edges and routers share one list of names, since a response names the data plane that it came through.
    ...repeated([...namesOf(drafts, "Edge"), ...namesOf(drafts, "Router")]),
    ...repeated(domainsOf(drafts)),
    ...drafts.Topology.slice(1).map((draft) => second(drafts, draft)),
    ...repeated(membersOf(drafts)),
    ...drafts.Service.flatMap((service) =>
      [urlsOf, journeysOf, dependenciesOf, classesOf, levelsOf].flatMap((of) => repeated(of(service))),
    ),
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

function repeated(uniques: readonly Unique[]): readonly Breach[] {
  const seen = new Map<string, Unique>();
  const found: Breach[] = [];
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

function second(drafts: Drafts, draft: Draft<"Topology">): Breach {
  const first = { draft: drafts.Topology[0]!, path: ["kind"], label: "the first Topology" };
  return { draft, path: ["kind"], message: "found a second Topology", hint: "one file describes one", first };
}

function membersOf(drafts: Drafts): readonly Unique[] {
  return drafts.DataStore.flatMap((draft) =>
    (draft.spec.members ?? []).flatMap((member, index) =>
      member?.name === undefined
        ? []
        : [
            {
              draft,
              path: ["spec", "members", index, "name"],
              key: member.name,
              what: `the member name ${quote(member.name)}`,
              hint: "members are unique within the topology, also across data stores",
            },
          ],
    ),
  );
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

function journeysOf(draft: Draft<"Service">): readonly Unique[] {
  return (draft.spec.journeys ?? []).flatMap((journey, index) =>
    journey?.name === undefined
      ? []
      : [
          {
            draft,
            path: ["spec", "journeys", index, "name"],
            key: journey.name,
            what: `the journey ${quote(journey.name)}`,
            hint: "journeys are unique within their service",
          },
        ],
  );
}

function dependenciesOf(draft: Draft<"Service">): readonly Unique[] {
  return (draft.spec.dependsOn ?? []).flatMap((each, index) =>
    each?.name === undefined
      ? []
      : [
          {
            draft,
            path: ["spec", "dependsOn", index, "name"],
            key: each.name,
            what: `the dependency ${quote(each.name)}`,
            hint: "dependencies are unique within their service",
          },
        ],
  );
}

function classesOf(draft: Draft<"Service">): readonly Unique[] {
  return (draft.spec.classes ?? []).flatMap((each, index) =>
    each?.name === undefined
      ? []
      : [
          {
            draft,
            path: ["spec", "classes", index, "name"],
            key: each.name,
            what: `the class ${quote(each.name)}`,
            hint: "classes are unique within their service",
          },
        ],
  );
}

function levelsOf(draft: Draft<"Service">): readonly Unique[] {
  return (draft.spec.levels?.steps ?? []).flatMap((step, index) =>
    step?.name === undefined
      ? []
      : [
          {
            draft,
            path: ["spec", "levels", "steps", index, "name"],
            key: step.name,
            what: `the level ${quote(step.name)}`,
            hint: "levels are unique within their service",
          },
        ],
  );
}
