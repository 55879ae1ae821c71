/** A standby's warm replication connections: one to each member that may be promoted next and is far enough away to benefit. */
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import type { Epoch, MemberName } from "../../../core/model/id.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import type { Member } from "../../../core/model/topology.ts";
import type { Upstream } from "../../../ports/database.ts";
import { readReplayedLsn } from "../server/checks/standby-status.ts";
import type { Server } from "../server/server.ts";
import { standbyName } from "../server/settings/settings.ts";
import { readLocalHistory } from "./local-timeline.ts";
import { readSegment, segmentSize } from "./wal-files.ts";
import { WarmReplication } from "./warm-replication.ts";

/** The minimum round-trip time for a warm connection. To a nearer member, a WAL receiver connects faster than an agent decides. */
const roundTripMinMs: SpanMs = 10;
const connectTimeoutMs = 3000;
/**
 * Pause after a lost connection, doubled each time up to the maximum; and the pause before the distance of a near member is
 * measured again.
 */
const retryMs = 500;
const retryMaxMs = 30_000;
const remeasureAfterMs = 60_000;

export class WarmReplicationPool {
  readonly #server: Server;
  #epoch: Epoch = 0;
  #upstream: MemberName = "";
  #stopping = new AbortController();
  readonly #ready = new Map<MemberName, WarmReplication>();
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
    if (this.#epoch === epoch && this.#upstream === upstream) return;
    this.#drop();
    this.#epoch = epoch;
    this.#upstream = upstream;
    const { conf } = this.#server.context;
    for (const member of conf.store.members)
      if (member.name !== conf.member.name && member.name !== upstream && member.promotable)
        void this.#maintainConnection(member, epoch + 1, this.#stopping.signal).catch(() => undefined);
  }

  async #maintainConnection(member: Member, epoch: Epoch, signal: AbortSignal): Promise<void> {
    const { conf } = this.#server.context;
    const name = standbyName(conf.member.name, epoch);
    let waitMs = retryMs;
    while (!signal.aborted) {
      try {
        // Read the password and certificates for each attempt, because they may be rotated.
        const target = {
          address: member.address,
          password: this.#server.files.replicatorPassword,
          database: conf.database,
          timeoutMs: connectTimeoutMs,
          tls: this.#server.files.replicationTls,
        };
        const connection = await WarmReplication.open(target, name, signal);
        const hasHighLatency = roundTripMinMs <= (await connection.roundTrip());
        if (hasHighLatency && !signal.aborted) {
          this.#ready.set(member.name, connection);
          waitMs = retryMs;
          await connection.closed();
          if (this.#ready.get(member.name) === connection) this.#ready.delete(member.name);
        } else {
          connection.close();
          waitMs = remeasureAfterMs;
        }
      } catch {
        // The member may be down for hours, and other parts of the agent report that.
      }
      await pause(waitMs, undefined, { signal, ref: false });
      waitMs = Math.min(2 * waitMs, retryMaxMs);
    }
  }

  /**
   * Called when `upstream` has claimed the lease, but has not committed it. Its WAL may be read, but not passed on yet
   * (WARM-1).
   */
  async prefetchFrom(upstream: Upstream): Promise<void> {
    const connection = this.#ready.get(upstream.member);
    if (connection === undefined || upstream.epoch !== this.#epoch + 1) return;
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
    const connection = this.#ready.get(upstream.member);
    if (connection === undefined || upstream.epoch !== this.#epoch + 1 || !connection.isPrefetching)
      return null;
    this.#ready.delete(upstream.member);
    this.#inUse = connection;
    return connection;
  }

  #drop(): void {
    this.#stopping.abort();
    this.#stopping = new AbortController();
    for (const connection of this.#ready.values()) connection.close();
    this.#ready.clear();
    this.#epoch = 0;
    this.#upstream = "";
  }

  /** Called when the member is no longer a standby. */
  close(): void {
    this.#drop();
    this.#inUse?.close();
    this.#inUse = null;
  }
}
