/** Checks that member placement lets commits survive the loss of a zone or region, as `survive` requires. */

import { quote } from "../decoding/scalar.ts";
import { type Draft, type Drafts, draftHosts, type Violation } from "../draft.ts";
import { writtenHost } from "../fields/hosts.ts";

export function survivalViolations(drafts: Drafts): readonly Violation[] {
  return drafts.DataStore.flatMap((draft) => violationOf(drafts, draft) ?? []);
}

function violationOf({ Region }: Drafts, draft: Draft<"DataStore">): Violation | null {
  const { replication, members = [], walCopy, writes } = draft.spec;
  if (replication?.kind !== "synchronous" || replication.survive === undefined) return null;
  const { survive, rpo, acknowledgements = 1 } = replication;
  const locationOf = (field: string) => ({ draft, path: ["spec", "replication", "synchronous", field] });
  if (survive !== "zone" && rpo)
    return {
      ...locationOf("rpo"),
      message: "an RPO does not apply when commits survive the loss of a region",
      hint: 'add "survive: zone", or remove "rpo"',
    };
  if (writes === "everywhere")
    return (
      survive && {
        ...locationOf("survive"),
        message: "survive does not apply to an active-active data store",
        hint: 'remove "survive", and add standbys with "standbyOf"',
      }
    );

  const hosts = draftHosts(Region);
  const declared = walCopy ? [...members, walCopy] : members;
  const replicaHosts = declared.flatMap(
    (replica) =>
      hosts.find(
        ({ name, draft: region }) => name === writtenHost(replica) && region.name === replica?.region,
      ) ?? [],
  );
  const [first] = replicaHosts;
  // Other rules report unknown hosts.
  if (!first || replicaHosts.length < declared.length) return null;
  const promotable = replicaHosts.filter((_, index) => members[index]?.promotable);

  if (survive !== "zone") {
    if (
      survive === null &&
      (replicaHosts.length === 1 || !replicaHosts.some((replica) => replica.draft.spec.hosts))
    )
      return null;
    const countOutsideRegion = (region: Draft<"Region">) =>
      replicaHosts.filter((replica) => replica.draft !== region).length;
    const lackingStandbys = promotable.find(
      (replica) => countOutsideRegion(replica.draft) < acknowledgements,
    )?.draft;
    if (!lackingStandbys) return null;
    return {
      ...(survive ? locationOf("survive") : { draft, path: ["spec", "members"] }),
      message: `to survive the loss of a region, commits in ${quote(lackingStandbys.name ?? "")} must wait for ${acknowledgements} standby(s) in other regions, which have ${countOutsideRegion(lackingStandbys)}`,
      hint: 'add a member in another region, lower "acknowledgements", or set "survive: zone"',
    };
  }

  // A region for disaster recovery may be smaller than the first one; `holdfast check` warns of it.
  const primaryRegion = (promotable[0] ?? first).draft;
  const inPrimaryRegion = replicaHosts.filter((replica) => replica.draft === primaryRegion);
  const countInOtherZones = (zone: string | undefined) =>
    inPrimaryRegion.filter((replica) => replica.zone !== zone).length;
  const lackingStandbys = promotable.find(
    (replica) => replica.draft === primaryRegion && countInOtherZones(replica.zone) < acknowledgements,
  );
  if (lackingStandbys)
    return {
      ...locationOf("survive"),
      message: `to survive the loss of a zone, commits on ${quote(lackingStandbys.name ?? "")} must wait for ${acknowledgements} standby(s) in other zones of ${quote(primaryRegion.name ?? "")}, which have ${countInOtherZones(lackingStandbys.zone)}`,
      hint: 'add a member in another zone, lower "acknowledgements", or set "survive: region"',
    };
  if (walCopy && !members.some((member) => member?.region === walCopy.region))
    return {
      draft,
      path: ["spec", "walCopy", "region"],
      message: 'with "survive: zone" no commit waits for a region without members',
      hint: 'place it in a further zone of a region with members, or remove "walCopy"',
    };
  if (rpo === null && inPrimaryRegion.length < replicaHosts.length)
    return {
      ...locationOf("survive"),
      message: "other regions replicate asynchronously, and need an RPO",
      hint: 'add the maximum data loss for a region failure, such as "rpo: 5s"',
    };
  return null;
}
