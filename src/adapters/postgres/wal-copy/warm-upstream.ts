/**
 * A WAL copy's idle connection to a member that may be promoted. The first commit of that primary waits for the copy, which
 * needs sixteen round trips to connect and compare histories, but only one on this connection.
 */
import type { SpanMs } from "../../../core/model/time.ts";
import { ReplicationConnection, type ReplicationTarget } from "../replication/replication.ts";
import type { WarmConnection } from "../replication/warm-connections.ts";

export class WarmUpstream implements WarmConnection {
  readonly connection: ReplicationConnection;
  /** The member's cluster, known after `roundTrip`. */
  systemId = "";

  private constructor(connection: ReplicationConnection) {
    this.connection = connection;
  }

  static async open(target: ReplicationTarget, signal: AbortSignal): Promise<WarmUpstream> {
    const opening = new AbortController();
    const abort = () => opening.abort(signal.reason);
    signal.addEventListener("abort", abort);
    try {
      return new WarmUpstream(await ReplicationConnection.open(target, "physical", opening.signal));
    } finally {
      signal.removeEventListener("abort", abort);
    }
  }

  async roundTrip(): Promise<SpanMs> {
    const sentAt = performance.now();
    try {
      this.systemId = (await this.connection.identify()).systemId;
    } catch (error) {
      this.close();
      throw error;
    }
    return performance.now() - sentAt;
  }

  closed(): Promise<void> {
    return this.connection.closed;
  }

  close(): void {
    this.connection.close();
  }
}
