/** Keeps a WAL copy receiving from its primary, and reconnects like a standby. */
import { setTimeout as pause } from "node:timers/promises";
import { messageOf } from "../../../core/model/error-code.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import type { Upstream } from "../../../ports/database.ts";
import type { TimelineRange } from "../replication/local-timeline.ts";
import { ReplicationConnection, type ReplicationTarget } from "../replication/replication.ts";
import { WalReceiver } from "./receive.ts";
import type { WalDirectory } from "./wal-directory.ts";

/** As a standby does. */
const reconnectAfterMs: SpanMs = 300;

export interface StreamSource {
  readonly upstream: Upstream;
  /** Called for each connection, because passwords and certificates are rotated. */
  readonly target: () => ReplicationTarget;
  /** Its last timeline is that of the primary. */
  readonly history: readonly TimelineRange[];
}

/** An open connection to begin with. `onMatch` runs when the primary has sent the copy's last bytes again (WALCOPY-5). */
export interface WarmStart {
  readonly connection: ReplicationConnection;
  readonly onMatch: () => Promise<void>;
}

export class CopyStream {
  readonly upstream: Upstream;
  /** Resolves after `stop`, or if a warm start has failed. */
  readonly ended: Promise<void>;
  /** Why the last connection ended. */
  problem = "";
  readonly #source: StreamSource;
  readonly #directory: WalDirectory;
  readonly #stopping = new AbortController();
  #receiver: WalReceiver | null = null;
  /**
   * True if the last connection received nothing, as when the primary has removed the WAL. The next one then
   * counts as streaming only after its first message.
   */
  #receivedNothing = false;

  constructor(source: StreamSource, directory: WalDirectory, warm?: WarmStart) {
    this.upstream = source.upstream;
    this.#source = source;
    this.#directory = directory;
    this.ended = this.#run(warm);
  }

  get isConnected(): boolean {
    return this.#receiver !== null;
  }

  get isStreaming(): boolean {
    return this.#receiver?.isLive === true && (this.#receiver.hasHeard || !this.#receivedNothing);
  }

  /** WALCOPY-1 */
  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#receiver?.stop();
    await this.ended;
  }

  async #run(warm: WarmStart | undefined): Promise<void> {
    const { signal } = this.#stopping;
    if (warm) {
      const receiver = new WalReceiver(warm.connection, this.#directory, warm.onMatch);
      await this.#receive(() => Promise.resolve(receiver));
      if (!receiver.hasMatched) return;
    }
    while (!signal.aborted) {
      await this.#receive(() => this.#connect());
      await pause(reconnectAfterMs, undefined, { signal }).catch(() => undefined);
    }
  }

  async #connect(): Promise<WalReceiver> {
    const { target, history, upstream } = this.#source;
    const connection = await ReplicationConnection.open(target(), "physical", this.#stopping.signal);
    try {
      const now = await connection.identify();
      if (now.timeline !== history.at(-1)?.timeline || now.position < this.#directory.end)
        throw new Error(`the timeline history of ${upstream.member} has changed`);
      return new WalReceiver(connection, this.#directory);
    } catch (error) {
      connection.close();
      throw error;
    }
  }

  /** Resolves when the connection has ended. */
  async #receive(open: () => Promise<WalReceiver>): Promise<void> {
    const { signal } = this.#stopping;
    try {
      this.#receiver = await open();
      signal.throwIfAborted();
      await this.#receiver.run(this.#source.history);
    } catch (error) {
      this.problem = signal.aborted ? "" : messageOf(error);
    }
    await this.#receiver?.stop();
    this.#receivedNothing = this.#receiver?.hasHeard !== true;
    this.#receiver = null;
  }
}
