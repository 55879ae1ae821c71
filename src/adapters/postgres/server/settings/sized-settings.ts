/** Defaults that are sized for the host's memory. User settings and an adopted cluster's settings override them. */

import type { Member, Topology } from "../../../../core/model/topology.ts";
import { usableMemoryBytes } from "../../../../host/memory.ts";
import { type ServerConfig, type Settings, userSettingsOf } from "./settings.ts";

const mebibyte = 1024 ** 2;

/**
 * PostgreSQL's documentation advises a quarter of the memory for `shared_buffers`. This rounds down to a power of two, so
 * that a new kernel that reserves slightly more memory changes nothing. With a smaller `max_wal_size` than that, busy servers
 * write most pages twice. The other two settings never fall below PostgreSQL's defaults.
 */
export function defaultsForMemory(memoryBytes: number): Settings {
  const clamp = (value: number, min: number, max: number) => Math.min(Math.max(value, min), max);
  const quarter = (memoryBytes * 1.1) / 4 / mebibyte;
  const buffers = 2 ** Math.floor(Math.log2(clamp(quarter, 32, 65_536)));
  return {
    shared_buffers: `${buffers}MB`,
    max_wal_size: `${Math.max(buffers, 512)}MB`,
    effective_cache_size: `${Math.max(3 * 2 ** Math.floor(Math.log2(quarter)), 4096)}MB`,
    // Each autovacuum worker may use as much.
    maintenance_work_mem: `${clamp(buffers / 8, 64, 2048)}MB`,
  };
}

/** The values of `shared_buffers` to try if the host does not provide the default. A value that a user has chosen is never reduced. */
export function smallerBuffers(conf: ServerConfig): readonly string[] {
  if (userSettingsOf(conf).shared_buffers !== undefined) return [];
  const sizes: string[] = [];
  for (let size = Number.parseInt(conf.hostDefaults?.shared_buffers ?? "0", 10) / 2; 32 <= size; size /= 2)
    sizes.push(`${size}MB`);
  return sizes;
}

/** This member's share of what the host or its unit allows: with the embedded store, all members are on one host. */
export function memoryFor({ store, dataStores }: Topology, { address }: Member): number {
  const members = dataStores.flatMap((dataStore) => dataStore.members);
  const colocated = members.filter(
    (member) => store.kind === "embedded" || member.address.host === address.host,
  );
  return usableMemoryBytes() / Math.max(1, colocated.length);
}
