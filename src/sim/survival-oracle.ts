/** Checks a committed lease against the locations and disks of the members. */

import { listsHosts } from "../core/model/hosts.ts";
import type { LeaseRecord } from "../core/model/record.ts";
import type { Topology } from "../core/model/topology.ts";
import { regionOf } from "../core/model/topology.ts";
import type { Kernel } from "./kernel.ts";
import type { Postgres } from "./postgres.ts";

interface ObservedWorld {
  readonly kernel: Kernel;
  readonly topology: Topology;
  readonly members: ReadonlyMap<string, Postgres>;
}

/** `before` is the record that `after` replaces, or null if a fault has changed a disk. */
export function checkSurvival(
  { kernel, topology, members }: ObservedWorld,
  before: LeaseRecord | null,
  after: LeaseRecord,
): void {
  const [store] = topology.dataStores;
  if (!store || !listsHosts(topology)) return;
  const isRemote = (member: string) => regionOf(store, member) !== regionOf(store, after.holder);
  const hasRemote = ({ durable }: LeaseRecord) => durable.standbys.some(({ member }) => isRemote(member));
  if (store.survive && hasRemote(after))
    kernel.violate("SURVIVE-1", `commits of ${after.holder} wait for another region`);
  if (before?.phase !== "committed") return;
  const [previousPosition, position] = [before, after].map((lease) =>
    store.replication === "asynchronous" && hasRemote(lease)
      ? lease.durable.position
      : lease.durable.rpo?.position,
  );
  if (previousPosition === undefined || position === undefined || position <= previousPosition) return;
  if (![...members.values()].some(({ name, disk }) => isRemote(name) && position <= disk.position))
    kernel.violate(
      "SURVIVE-3",
      `the RPO is measured from position ${position}, which no other region has received`,
    );
}
