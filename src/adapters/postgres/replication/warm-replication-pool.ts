/** A standby's warm replication connections, and the WAL that they fetch before it may follow. */
import { join } from "node:path";
import type { Epoch, MemberName } from "../../../core/model/id.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import type { Upstream } from "../../../ports/database.ts";
import { readReplayedLsn } from "../server/checks/standby-status.ts";
import type { Server } from "../server/server.ts";
import { standbyName } from "../server/settings/settings.ts";
import { readLocalHistory } from "./local-timeline.ts";
import { readSegment, segmentSize } from "./wal-files.ts";
import { WarmConnections } from "./warm-connections.ts";
import { WarmReplication } from "./warm-replication.ts";

/** The minimum round-trip time for a warm connection. To a nearer member, a WAL receiver connects faster than an agent decides. */
const roundTripMinMs: SpanMs = 10;
const connectTimeoutMs = 3000;

export class WarmReplicationPool {
  readonly #server: Server;
  readonly #connections = new WarmConnections(roundTripMinMs, (member, epoch, signal) => {
    const { context, files } = this.#server;
    // Read the password and certificates for each attempt, because they may be rotated.
    const target = {
      address: member.address,
      password: files.replicatorPassword,
      database: context.conf.database,
      timeoutMs: connectTimeoutMs,
      tls: files.replicationTls,
    };
    return WarmReplication.open(target, standbyName(context.conf.member.name, epoch), signal);
  });
  /** The connection that the receiver uses. It stays open while others are prepared for the next failover. */
  #inUse: WarmReplication | null = null;

  constructor(server: Server) {
    this.#server = server;
  }

  /**
   * Prepares connections to all members except `upstream`, which the standby follows in `epoch`. `upstream` is empty if it
   * is unknown. The connections use the standby's name for the next epoch.
   */
  maintain(epoch: Epoch, upstream: MemberName): void {
    const { store, member } = this.#server.context.conf;
    this.#connections.maintain(
      epoch,
      store.members.filter(({ name }) => name !== member.name && name !== upstream),
    );
  }

  /**
   * Called when `upstream` has claimed the lease, but has not committed it. Its WAL may be read, but not passed on yet
   * (WARM-1).
   */
  async prefetchFrom(upstream: Upstream): Promise<void> {
    const connection = this.#connections.to(upstream);
    if (connection === undefined) return;
    const { dataDir } = this.#server;
    const end = await readReplayedLsn(this.#server);
    const timeline = readLocalHistory(dataDir, end).at(-1)?.timeline ?? 1;
    const walDir = join(dataDir, "pg_wal");
    const segmentBytes = segmentSize(walDir);
    const segment = end - (end % segmentBytes);
    const wal = readSegment(walDir, timeline, segment, end - segment, segmentBytes);
    connection.prefetch({ timeline, segment, end, wal });
  }

  /** The connection that is prefetching WAL from `upstream`, if there is one. The caller must use it or close it. */
  take(upstream: Upstream): WarmReplication | null {
    if (!this.#connections.to(upstream)?.isPrefetching) return null;
    this.#inUse = this.#connections.take(upstream) ?? null;
    return this.#inUse;
  }

  /** Called when the member is no longer a standby. */
  close(): void {
    this.#connections.close();
    this.#inUse?.close();
    this.#inUse = null;
  }
}
