/** Computes the downtime and the data loss after the loss of a primary's host, zone and region, where a region has several members. */

import type { Diagnostic } from "../../model/diagnostic.ts";
import { failureScopes, hostOf } from "../../model/hosts.ts";
import type { HostName, MemberName } from "../../model/id.ts";
import { costText, hasMultiHostRegion, standbyRole } from "../../model/survival.ts";
import type { DataStore, HostLocation, Member, Topology } from "../../model/topology.ts";
import { membersAndWalCopy } from "../../model/topology.ts";
import { hasNonVotingRegion, isVoteQuorum, votersByRegionOf } from "../../model/voters.ts";
import { finding } from "./finding.ts";
import { type Assumptions, recoveryFrom } from "./recovery.ts";

export function hostLossFindings(
  topology: Topology,
  store: DataStore,
  assumptions: Assumptions,
): readonly Diagnostic[] {
  if (!hasMultiHostRegion(store) || store.shared) return [];
  const subject = `DataStore/${store.name}`;
  const primaries = store.members.filter(({ promotable }) => promotable);
  return ([0, 1, 2] as const).flatMap((level) => {
    const outcomes = primaries.map((primary) => {
      const { scope, hosts } = failureScopes(topology, primary)[level];
      return { scope, primary, ...outcomeOf(topology, store, primary, hosts) };
    });
    const alike = Map.groupBy(outcomes, ({ heir, lossMaxMs }) => `${heir} ${lossMaxMs}`);
    return [...alike.values()].flatMap((group) => {
      if (!group[0]) return [];
      const { scope, heir, lossMaxMs } = group[0];
      const whose =
        alike.size === 1
          ? "the primary"
          : `a primary on ${group.map(({ primary }) => hostOf(primary)).join(" or ")}`;
      const lost = `the loss of the ${scope} of ${whose}`;
      if (heir === null && scope === "region" && hasNonVotingRegion(topology))
        return finding(
          "region-loss",
          subject,
          "info",
          `${lost} stops writes until an operator runs "holdfast server store recover" in another region`,
          "",
        );
      if (heir === null)
        return finding(
          `${scope}-loss`,
          subject,
          "warning",
          `${lost} stops writes until it is back: too few members or votes remain`,
          `add a host outside that ${scope}`,
        );
      const downtimeMs = downtimeOf(topology, store, { scope, lossMaxMs }, assumptions);
      const isShort = store.survive && scope !== "region" && lossMaxMs > 0;
      const text = `${lost}: ${heir} takes over, ${costText(downtimeMs, lossMaxMs)}`;
      return finding(
        `${scope}-loss`,
        subject,
        isShort ? "warning" : "info",
        text,
        isShort ? "add a member in another zone of that region" : "",
        { downtimeMs, lossMaxMs },
      );
    });
  });
}

/** The longest pause of writes in a failover that may lose `lossMaxMs` of them (SURVIVE-4). */
export function downtimeOf(
  topology: Topology,
  store: DataStore,
  { scope, lossMaxMs }: { readonly scope: string; readonly lossMaxMs: number },
  assumptions: Assumptions,
) {
  const { recoverMs } = recoveryFrom("silence", topology, assumptions);
  return recoverMs + (store.survive && scope !== "region" && lossMaxMs > 0 ? topology.profile.leaseMs : 0);
}

/** Who takes over when the hosts `lost` fail, including the primary's. `heir` is null if that needs an operator. */
export function outcomeOf(topology: Topology, store: DataStore, primary: Member, lost: readonly HostName[]) {
  const isLeft = (copy: HostLocation) => !lost.includes(hostOf(copy));
  const heirs = store.members.filter((member) => member.promotable && isLeft(member));
  if (heirs.length === 0 || !isVoteQuorum(votersByRegionOf(topology), (host) => !lost.includes(host)))
    return { heir: null, lossMaxMs: 0 };
  const isAwaited = ({ name }: { name: MemberName }) =>
    standbyRole(topology, store, primary.name, name) !== "follows";
  const isLossless =
    store.replication === "synchronous" && membersAndWalCopy(store).filter(isLeft).some(isAwaited);
  return {
    heir: heirs.some(({ region }) => region === primary.region) ? "a neighbour" : "another region",
    lossMaxMs: isLossless ? 0 : store.rpoMs,
  };
}
