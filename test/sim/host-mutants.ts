/** Mutants of the rules for regions with several hosts. The search for them begins at the seeds that have such regions. */

import { firstHostSeed } from "../../src/sim/host-plans.ts";

export const hostMutants = [
  {
    name: "hosts: half of a region's hosts can promise",
    file: "model/voters.ts",
    find: "majorityOf(hosts) <= hosts.filter(promises).length",
    replace: "hosts.length <= 2 * hosts.filter(promises).length",
  },
  {
    name: "hosts: one host votes for its region",
    file: "model/voters.ts",
    find: "hosts.length <= 2 * hosts.filter(votes).length",
    replace: "hosts.some(votes)",
  },
  {
    name: "hosts: every host has a vote of its own",
    file: "model/voters.ts",
    find: 'voterId.split("/")[0] ?? voterId',
    replace: "voterId",
  },
  {
    name: "hosts: a neighbour's acknowledgement counts for a region",
    file: "model/survival.ts",
    find: '? "follows" : "fallback"',
    replace: '? "follows" : dataStore.survive ? "fallback" : "counts"',
  },
  {
    name: "hosts: a standby in the same zone counts for a zone",
    file: "model/hosts.ts",
    find: '? "host" : "zone"',
    replace: '? "zone" : "zone"',
  },
  {
    name: "hosts: commits that survive a zone wait for another region",
    file: "model/survival.ts",
    find: '? "follows" :',
    replace: '? "fallback" :',
  },
  {
    name: "hosts: a follower counts as a synchronous standby in the proof",
    file: "decide/proof.ts",
    find: " && isPublished(lease, entry.member) &&",
    replace: " &&",
  },
  {
    name: "hosts: a neighbour advances the RPO position",
    file: "machine/followers.ts",
    find: "isRemote(draft, name) && ",
    replace: "",
  },
  {
    name: "hosts: a neighbour advances the asynchronous position",
    file: "machine/replication-quorum.ts",
    find: "remote.length > 0 ? remote",
    replace: "false ? remote",
  },
  {
    name: "hosts: the RPO position is not enforced",
    file: "machine/rpo/bound.ts",
    find: "return durable.rpo;",
    replace: "return undefined;",
  },
  {
    name: "hosts: the RPO position is never withdrawn",
    file: "machine/followers.ts",
    find: "!hasTimelyRemote(context, draft) && mayRunUnprotected(context, draft)",
    replace: "false",
  },
  {
    name: "hosts: a copy below the RPO position takes over",
    file: "decide/within-rpo.ts",
    find: " || candidate.position < rpo.position",
    plan: "survive3-only-the-lagging-follower-is-left.json",
    replace: "",
  },
  {
    name: "hosts: writes are lost although a neighbour responds",
    file: "decide/within-rpo.ts",
    find: "if (canAvoidLoss(facts, trusted)) return proof;",
    replace: "",
  },
  {
    name: "hosts: writes are lost without waiting for late hosts",
    file: "decide/claim.ts",
    find: "facts.lossAllowedAt",
    replace: "facts.leaseEndedAt",
  },
  {
    name: "hosts: other regions do not wait for a neighbour",
    file: "decide/claim.ts",
    find: "preferred && now < preferredUntil",
    replace: "false",
  },
  {
    name: "hosts: a neighbour does not fetch the commits that it has missed",
    file: "machine/claiming.ts",
    find: "rank(localMember) < rank(sealed)",
    replace: "rank(localMember) < 0",
  },
  {
    name: "hosts: a late renewal counts from its arrival",
    file: "lease/lease.ts",
    find: "(seen.sentBy ?? seen.seenAt)",
    replace: "seen.seenAt",
  },
  {
    name: "hosts: a renewal counts from the arrival of the one before",
    file: "lease/lease.ts",
    find: "(laterMs + 1) *",
    replace: "0 *",
  },
  {
    name: "hosts: commits keep waiting for a lost host",
    file: "machine/replication-quorum.ts",
    find: " || lost.includes(member.name)",
    replace: "",
  },
  {
    name: "hosts: a region without capacity takes over first",
    file: "traffic/failover/region-fit.ts",
    find: "capacityRps < demandRps",
    replace: "false",
  },
  {
    name: "hosts: a region that is too far away takes over first",
    file: "traffic/failover/region-fit.ts",
    find: "return services.some(",
    replace: "return [].some(",
  },
  {
    name: "hosts: a new standby copies across regions",
    file: "machine/follow-primary.ts",
    find: "...(seedSource && { neighbour: seedSource }),",
    replace: "",
  },
].map((mutant) => ({ ...mutant, trap: 0, firstSeed: firstHostSeed }));
