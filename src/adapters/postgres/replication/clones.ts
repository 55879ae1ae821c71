/**
 * Lets a primary shut out a clone of a standby, whose confirmations no seal accounts for. This works if the clone's agent hangs.
 *
 * CLONE-3. A member has one WAL receiver. So if two connections with its name, from different addresses, both confirm WAL that was
 *   written after they were first seen together, one is a clone. A connection that a change of address has left open confirms nothing new.
 * CLONE-4. The primary refuses the clone only if exactly one of the two has the member's address. Refusing the real standby would leave the
 *   clone as the only host with the last commits.
 */
import { type Lsn, parseLsn } from "../../../core/model/database/lsn.ts";
import { membersAndWalCopy } from "../../../core/model/topology.ts";
import type { Server } from "../server/server.ts";
import { resolveHosts } from "../server/settings/configuration.ts";
import { standbyName } from "../server/settings/settings.ts";

/** A row of `pg_stat_replication`. */
export interface Sender {
  readonly pid: number;
  readonly name: string;
  readonly address: string | null;
  readonly state: string;
  readonly flushed: string | null;
}

export class CloneWatch {
  readonly #server: Server;
  /** By the process IDs of connections that share a name: the primary's position when they were first seen; infinite once handled. */
  #since = new Map<string, Lsn>();

  constructor(server: Server) {
    this.#server = server;
  }

  /** Call this with each inspection of a primary, whose WAL is inserted up to `inserted`. */
  refresh(senders: readonly Sender[], inserted: Lsn, epoch: number): void {
    const before = this.#since;
    this.#since = new Map();
    const confirming = senders.filter(({ flushed, address }) => flushed !== null && address !== null);
    for (const [name, namesakes] of Map.groupBy(confirming, ({ name }) => name)) {
      if (addressesOf(namesakes).size < 2) continue;
      const key = namesakes.map(({ pid }) => pid).join();
      const since = before.get(key) ?? inserted;
      const live = namesakes.filter(({ flushed }) => since < parseLsn(flushed ?? ""));
      const hasClone = 1 < addressesOf(live).size;
      this.#since.set(key, hasClone ? Number.POSITIVE_INFINITY : since);
      const others = addressesOf(senders.filter((sender) => sender.name !== name));
      if (hasClone) void this.#refuse(live, others, epoch).catch(() => this.#since.delete(key));
    }
  }

  /** `others`: the addresses of other standbys, which may share a gateway with the clone. */
  async #refuse(live: readonly Sender[], others: ReadonlySet<string>, epoch: number): Promise<void> {
    const server = this.#server;
    const { store } = server.context.conf;
    const member = membersAndWalCopy(store).find(({ name }) => standbyName(name, epoch) === live[0]?.name);
    if (member === undefined) return;
    const host =
      store.members.find(({ name }) => name === member.name)?.address.host ?? store.walCopy?.host ?? "";
    const own = new Set([host, ...((await resolveHosts([host])).get(host) ?? [])]);
    const foreign = addressesOf(live).difference(own);
    const all = [...addressesOf(live)].join(" and ");
    if (foreign.size === addressesOf(live).size || foreign.size === 0)
      return server.log(
        `two hosts replicate as ${member.name}, from ${all}: switch off the one that is a clone`,
      );
    server.log(
      `two hosts replicate as ${member.name}, so the one at ${[...foreign].join(", ")} is refused: it is a clone, so switch it off`,
    );
    await server.files.refuseReplicationFrom(foreign.difference(others));
    const pids = live.filter(({ address }) => foreign.has(address ?? "")).map(({ pid }) => pid);
    await server.query("select pg_terminate_backend(pid) from pg_stat_replication where pid = any($1)", [
      pids,
    ]);
  }
}

function addressesOf(senders: readonly Sender[]): ReadonlySet<string> {
  return new Set(senders.flatMap(({ address }) => address ?? []));
}
