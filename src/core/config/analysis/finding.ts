/** The codes of the diagnostics of `holdfast check`. */

import { diagnostic } from "../../model/diagnostic.ts";

/** Code -> what it means, for `docs/reference/topology.md`. */
export const findingCodes = {
  "recovery-exceeds-rto": "A service's worst-case recovery takes longer than its RTO.",
  "recovery-within-rto": "A service's worst-case recovery and the margin to its RTO.",
  "recovery-stateless": "A service without data stores: edges try another region after one timeout.",
  "hold-too-short": "Edges stop holding requests before a worst-case failover ends.",
  "availability-budget": "The downtime per month that the availability objective allows.",
  "availability-below-one-failover": "One failover can use up more than a month's error budget.",
  "callee-objectives": "A service promises more than a service that it requires.",
  "callee-region": "A service runs in a region where a service that it requires may not, or does not.",
  "caller-outside":
    "Edges would not count a calling service, or a synthetic check of an internal one, as internal.",
  "homes-apart": "Data stores that required calls connect have their home in different regions.",
  "service-public": "The routes of a service that every client can reach.",
  "service-internal": "A service that only the internal networks reach.",
  "capacity-short": "The demand exceeds the capacity, with all regions or without one of them.",
  "capacity-degraded":
    "Without one region the demand fits only at a degradation level, which edges choose on their own.",
  "capacity-undeclared": "Services declare demand, but a region that would serve it declares no capacity.",
  "sovereignty-unreachable": "After the loss of one region, no allowed region remains for a service.",
  "limit-unreachable":
    "After the loss of one region, no allowed region remains for requests with a sovereignty limit.",
  "data-unreachable": "After the loss of one region, no remaining member may become primary.",
  "names-one-region":
    "Edges of only one region serve DNS for a domain, or update its records: after its loss clients cannot find the others.",
  "stack-apart": "A data store may get its primary in a region where none of its services runs.",
  "edge-missing": "Clients reach the services of a region only through another region.",
  "shared-domain": "Regions fail together.",
  "shared-domain-majority": "Regions that fail together hold the majority of votes.",
  "shared-domain-data": "Regions that fail together hold every member that may become primary.",
  "voters-one": "There is only one vote: without it no failover is possible.",
  "voters-one-region": "The hosts of one region hold all votes, so its loss needs an operator.",
  "store-outside-voters": "A region without a vote runs members of etcd.",
  "voters-two": "There are only two votes: the loss of either stops automatic failover.",
  "voters-even": "An even number of votes survives no more losses than one vote less.",
  "rpo-exceeded": "A data store may lose more writes than the RPO of a service allows.",
  "rpo-too-short": "Writes often wait for the control store, even without a fault.",
  "rpo-zero-asynchronous": "The RPO is 0, but replication is asynchronous.",
  "acknowledgements-impossible": "Commits wait for more standbys than exist.",
  "acknowledgements-all":
    "Commits wait for every standby: the loss of one stops writes or reduces redundancy.",
  "host-loss": "Downtime and data loss when the host of a primary fails, where regions have several members.",
  "zone-loss": "Downtime and data loss when the zone of a primary fails, where regions have several members.",
  "region-loss":
    "Downtime and data loss when the region of a primary fails, where regions have several members.",
  "copy-single": "A data store has only one member.",
  "backup-none": "A data store has no backups.",
  "tables-get-column": "Tables with active-active replication get an extra column and triggers.",
  "members-together": "A region holds several members of one data store.",
  "store-fast-but-far": "The control store is too far away for the `fast` lease profile.",
  "store-sites": "An etcd cluster has fewer than three members, or an even number.",
  "store-one-machine": "The embedded control store is on one machine, but the regions are not.",
  "mode-waits": "Agents do not act on their own: add an operator's reaction time to every figure.",
} as const;

export type FindingCode = keyof typeof findingCodes;

/** Severity `error`: the file cannot meet an objective. `warning`: it can, at a cost. `info`: a figure to know. */
export const finding = diagnostic<FindingCode>;

export function percent(share: number): string {
  return `${Number((share * 100).toPrecision(12))} %`;
}
