/** Checks the hosts of regions, what is placed on them, and the placement of etcd. */

import { majorityOf } from "../../model/voters.ts";
import type { Path } from "../decoding/read.ts";
import { quote } from "../decoding/scalar.ts";
import { hostKey, parseOrigin } from "../decoding/units.ts";
import { type Draft, type Drafts, draftHosts, lacksAgent, type Violation } from "../draft.ts";
import { writtenHost } from "../fields/hosts.ts";

export function hostViolations(drafts: Drafts): readonly Violation[] {
  const namingViolations = [
    ...hostListViolations(drafts),
    ...voteViolations(drafts),
    ...placementsOf(drafts).flatMap((placement) => unknownHostViolations(drafts, placement)),
  ];
  return namingViolations.length > 0
    ? namingViolations
    : [...memberHostViolations(drafts), ...etcdPlacementViolations(drafts)];
}

function hostListViolations({ Region }: Drafts): readonly Violation[] {
  const agentAndHosts = Region.filter(({ spec }) => spec.agent && spec.hosts).map((draft) => ({
    draft,
    path: ["spec", "agent"],
    message: "a region has either one agent or a list of hosts",
    hint: `move this address into hosts, with the name ${quote(draft.name ?? "")} if that agent already runs`,
  }));
  const hosts = draftHosts(Region).filter(({ draft, name }) => draft.spec.hosts && name !== undefined);
  const duplicateNames = hosts.flatMap(({ draft, path, name = "" }, index): readonly Violation[] => {
    const earlier = hosts.slice(0, index).find((host) => host.name === name);
    const region = Region.find((other) => other !== draft && other.name === name);
    const related = earlier
      ? { draft: earlier.draft, path: [...earlier.path, "name"], label: "the first host" }
      : region && { draft: region, path: ["metadata", "name"], label: "the region" };
    if (!related) return [];
    const hint = "a host needs a name that no other host and no other region has";
    return [
      { draft, path: [...path, "name"], message: `the name ${quote(name)} is used twice`, hint, related },
    ];
  });
  return [...agentAndHosts, ...duplicateNames];
}

/** VOTER-6. */
function voteViolations({ Region }: Drafts): readonly Violation[] {
  const hasVoter = Region.some(({ spec }) => hasVote(spec));
  return Region.filter(({ spec }) => spec.votes === false).flatMap((draft) => {
    const violation = (message: string, hint: string) => ({ draft, path: ["spec", "votes"], message, hint });
    if (draft.spec.role === "witness") return violation("a witness must vote", 'remove "votes"');
    return hasVoter ? [] : violation("no region votes", 'remove "votes" from the region that runs etcd');
  });
}

const hasVote = (spec: Draft<"Region">["spec"]) => !lacksAgent(spec) && spec.votes !== false;

/** An object with the fields `region` and `host`. */
interface Placement extends Pick<Violation, "draft" | "path"> {
  readonly spec: Parameters<typeof writtenHost>[0];
}

function placementsOf({ DataStore, Edge, Router }: Drafts): readonly Placement[] {
  return [
    ...DataStore.flatMap((draft) => [
      ...membersOf(draft),
      ...directoriesOf(draft),
      { draft, path: ["spec", "walCopy"], spec: draft.spec.walCopy },
    ]),
    ...[...Edge, ...Router].map((draft) => ({ draft, path: ["spec"], spec: draft.spec })),
  ];
}

function membersOf(draft: Draft<"DataStore">): readonly Placement[] {
  return (draft.spec.members ?? []).map((spec, index) => ({ draft, path: ["spec", "members", index], spec }));
}

/** Backups and archives, which the agent of a member writes. */
function directoriesOf(draft: Draft<"DataStore">): readonly Placement[] {
  const archives = (draft.spec.archive?.places ?? []).flatMap((destination, index) =>
    destination?.to?.kind === "folder"
      ? [{ draft, path: ["spec", "archive", "places", index, "to", "folder"], spec: destination.to }]
      : [],
  );
  return [{ draft, path: ["spec", "backups"], spec: draft.spec.backups }, ...archives];
}

function fieldOf({ path, spec }: Placement): Path {
  return [...path, spec?.host ? "host" : "region"];
}

function unknownHostViolations({ Region }: Drafts, placement: Placement): readonly Violation[] {
  const { draft, spec } = placement;
  const region = Region.find(({ name }) => name === spec?.region);
  if (region?.name === undefined || region.spec.hosts === undefined || spec?.host === undefined) return [];
  const names = region.spec.hosts?.map((host) => host?.name) ?? [region.name];
  if (names.length === 0 || names.includes(writtenHost(spec)) || names.includes(undefined)) return [];
  const message =
    spec.host === null
      ? `region ${quote(region.name)} lists hosts, but the field "host" is missing here`
      : `region ${quote(region.name)} has no host ${quote(spec.host)}`;
  const hint = region.spec.hosts
    ? `set host to one of ${names.join(", ")}`
    : 'list the hosts of the region, or remove "host"';
  return [{ draft, path: fieldOf(placement), message, hint }];
}

/** Applies only to regions that list hosts, so that files of earlier releases stay valid. */
function memberHostViolations({ DataStore, Region, Edge }: Drafts): readonly Violation[] {
  const isListed = ({ spec }: Placement) =>
    spec?.host !== undefined && Region.some((region) => region.name === spec.region && region.spec.hosts);
  const violations: Violation[] = [];
  const report = (placement: Placement, problem: string, hint: string) =>
    violations.push({
      draft: placement.draft,
      path: fieldOf(placement),
      message: `host ${quote(writtenHost(placement.spec) ?? "")} ${problem}`,
      hint,
    });
  for (const draft of DataStore) {
    const members = membersOf(draft).filter(isListed);
    const hosts = members.map(({ spec }) => writtenHost(spec));
    for (const [index, member] of members.entries()) {
      if (hosts.indexOf(hosts[index]) < index)
        report(
          member,
          "already has a member of this data store",
          "they would fail together: give each member its own host",
        );
      else if (Edge.length > 0 && !Edge.some(({ spec }) => writtenHost(spec) === hosts[index]))
        report(
          member,
          "has no edge to run the gate of this member",
          "add an Edge with region, host, admin and stateDir; it needs no listener",
        );
    }
    for (const directory of directoriesOf(draft).filter(isListed))
      if (hosts.length > 0 && !hosts.includes(writtenHost(directory.spec)))
        report(directory, "has no member of this data store to back up", `choose one of ${hosts.join(", ")}`);
  }
  return violations;
}

/** Recognizes the members of etcd by the addresses of agents. With fewer than three voting regions, no placement survives the loss of each. */
function etcdPlacementViolations({ Topology: [draft], Region }: Drafts): readonly Violation[] {
  const store = draft?.spec.store;
  if (!draft || store?.kind !== "etcd" || Region.filter(({ spec }) => hasVote(spec)).length < 3) return [];
  const hosts = draftHosts(Region);
  const regions = [...new Set(store.endpoints)].map((url) => {
    const address = hostKey(parseOrigin(url ?? "")?.host ?? "");
    const matchingHosts = hosts.filter(({ agent }) => hostKey(agent?.host ?? "") === address);
    return matchingHosts.length === 1 ? matchingHosts[0]?.draft : undefined;
  });
  return Region.flatMap((region) => {
    const count = regions.filter((one) => one === region).length;
    if (!region.spec.hosts || regions.length < 2 || majorityOf(regions) <= regions.length - count) return [];
    const message = `${count} of ${regions.length} members of etcd are in ${quote(region.name ?? "")}, so the loss of that region would stop every failover`;
    const hint = "keep fewer than half of them in each region, such as 1 + 1 + 1 or 2 + 2 + 1";
    return [{ draft, path: ["spec", "store", "etcd", "endpoints"], message, hint }];
  });
}
