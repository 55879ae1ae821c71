/** Tells the operator how far the WAL of each surviving member, WAL copy and archive destination reaches. */
import { formatLsn, type Lsn } from "../../core/model/database/lsn.ts";
import { messageOf } from "../../core/model/error-code.ts";
import { hostOf } from "../../core/model/hosts.ts";
import type { HostName, MemberName } from "../../core/model/id.ts";
import type { WallMs } from "../../core/model/time.ts";
import {
  type ArchiveDestination,
  type DataStore,
  membersAndWalCopy,
  type Topology,
} from "../../core/model/topology.ts";
import { candidatesOf } from "../../features/store-recovery/decisions.ts";
import type { StepVerb } from "../setup/print-step.ts";

export interface WalSources {
  /** Asks the agent of `host`. Resolves with 0 if it does not know or respond. */
  positionOf(host: HostName, member: MemberName): Promise<Lsn>;
  /** Resolves with null if the destination has no WAL at `from`, and rejects if it cannot be read. */
  reachOf(
    dataStore: DataStore,
    place: ArchiveDestination,
    from: Lsn,
  ): Promise<{ readonly end: Lsn; readonly storedAt: WallMs } | null>;
}

type Line = readonly [StepVerb, string];

export async function describeSources(
  sources: WalSources,
  topology: Topology,
  dataStore: DataStore,
  survivors: readonly HostName[],
  lastReported: (host: HostName, member: MemberName) => Lsn,
): Promise<readonly Line[]> {
  const copies = await Promise.all(
    membersAndWalCopy(dataStore).map(async (copy) => {
      const [name, host] = [copy.name, hostOf(copy)];
      const isLost = !survivors.includes(host);
      const live = isLost ? 0 : await sources.positionOf(host, name);
      return { name, host, isLost, isLive: 0 < live, position: live || lastReported(host, name) };
    }),
  );
  const candidates = candidatesOf(topology, dataStore, survivors).map(({ name }) => name);
  const best = Math.max(
    0,
    ...copies.flatMap(({ name, position }) => (candidates.includes(name) ? position : [])),
  );
  const gain = (end: Lsn) =>
    0 < best && best < end
      ? `: ${end - best} bytes more, which are replayed first if they continue the data`
      : "";

  const copyLines = copies.map(({ name, host, isLost, isLive, position }): Line => {
    const reach = `WAL up to ${formatLsn(position)}`;
    if (isLost) return ["missing", `${name} on ${host}${0 < position ? `, which had ${reach} or more` : ""}`];
    if (position === 0) return ["missing", `how far the WAL of ${name} on ${host} reaches`];
    return ["found", `${name} on ${host} ${isLive ? "has" : "last reported"} ${reach}${gain(position)}`];
  });
  const archiveLines = (dataStore.archive?.places ?? []).map(async (place): Promise<Line> => {
    const subject = `the archive ${place.name} of ${dataStore.name}`;
    if (best === 0) return ["missing", `how far ${subject} continues the surviving data`];
    try {
      const reach = await sources.reachOf(dataStore, place, best - 1);
      if (reach === null) return ["found", `${subject} has no WAL that continues from ${formatLsn(best)}`];
      const storedAt = new Date(reach.storedAt).toISOString();
      return [
        "found",
        `${subject} has WAL up to ${formatLsn(reach.end)}, stored at ${storedAt}${gain(reach.end)}`,
      ];
    } catch (error) {
      return ["missing", `${subject}, which may have newer WAL: ${messageOf(error)}`];
    }
  });
  return [...copyLines, ...(await Promise.all(archiveLines))];
}
