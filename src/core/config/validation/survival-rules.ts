/** Checks that the members of a data store are placed so that commits can survive what the file asks for. */

import { quote } from "../decoding/scalar.ts";
import { type Draft, type Drafts, draftHosts, type Violation } from "../draft.ts";
import { writtenHost } from "../fields/hosts.ts";

export function survivalViolations(drafts: Drafts): readonly Violation[] {
  return drafts.DataStore.flatMap((draft) => breachOf(drafts, draft) ?? []);
}

function breachOf({ Region }: Drafts, draft: Draft<"DataStore">): Violation | null {
  const { replication, members = [], walCopy, writes } = draft.spec;
  if (replication?.kind !== "synchronous" || replication.survive === undefined) return null;
  const { survive, rpo, acknowledgements = 1 } = replication;
  const at = (field: string) => ({ draft, path: ["spec", "replication", "synchronous", field] });
  if (survive !== "zone" && rpo)
    return {
      ...at("rpo"),
      message: "an RPO does not apply when commits survive the loss of a region",
      hint: 'add "survive: zone", or remove "rpo"',
    };
  if (writes === "everywhere")
    return (
      survive && {
        ...at("survive"),
        message: "survive does not apply to an active-active data store",
        hint: 'remove "survive", and add standbys with "standbyOf"',
      }
    );

  const hosts = draftHosts(Region);
  const written = walCopy ? [...members, walCopy] : members;
  const copies = written.flatMap(
    (copy) =>
      hosts.find(({ name, draft: region }) => name === writtenHost(copy) && region.name === copy?.region) ??
      [],
  );
  const [first] = copies;
  // Other rules report unknown hosts.
  if (!first || copies.length < written.length) return null;
  const mayLead = copies.filter((_, index) => members[index]?.promotable);

  if (survive !== "zone") {
    if (survive === null && (copies.length === 1 || !copies.some((copy) => copy.draft.spec.hosts)))
      return null;
    const outside = (region: Draft<"Region">) => copies.filter((copy) => copy.draft !== region).length;
    const short = mayLead.find((copy) => outside(copy.draft) < acknowledgements)?.draft;
    if (!short) return null;
    return {
      ...(survive ? at("survive") : { draft, path: ["spec", "members"] }),
      message: `to survive the loss of a region, commits in ${quote(short.name ?? "")} must wait for ${acknowledgements} standby(s) in other regions, which have ${outside(short)}`,
      hint: 'add a member in another region, lower "acknowledgements", or set "survive: zone"',
    };
  }

  // A region for disaster recovery may be smaller than the first one; `holdfast check` warns of it.
  const home = (mayLead[0] ?? first).draft;
  const near = copies.filter((copy) => copy.draft === home);
  const beside = (zone: string | undefined) => near.filter((copy) => copy.zone !== zone).length;
  const short = mayLead.find((copy) => copy.draft === home && beside(copy.zone) < acknowledgements);
  if (short)
    return {
      ...at("survive"),
      message: `to survive the loss of a zone, commits on ${quote(short.name ?? "")} must wait for ${acknowledgements} standby(s) in other zones of ${quote(home.name ?? "")}, which have ${beside(short.zone)}`,
      hint: 'add a member in another zone, lower "acknowledgements", or set "survive: region"',
    };
  if (walCopy && !members.some((member) => member?.region === walCopy.region))
    return {
      draft,
      path: ["spec", "walCopy", "region"],
      message: 'with "survive: zone" no commit waits for a region without members',
      hint: 'place it in a further zone of a region with members, or remove "walCopy"',
    };
  if (rpo === null && near.length < copies.length)
    return {
      ...at("survive"),
      message: "other regions replicate asynchronously, and need an RPO",
      hint: 'add the maximum data loss for a region failure, such as "rpo: 5s"',
    };
  return null;
}
