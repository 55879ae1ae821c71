/**
 * A warm replication connection from a standby to a member that may be promoted. It is connected and authenticated in advance. When
 * that member claims the lease, the connection prefetches the new timeline into memory.
 *
 * Between distant regions, reconnecting is the slowest part of a failover. A WAL receiver connects, authenticates, sends
 * IDENTIFY_SYSTEM, requests WAL, and receives a segment from its beginning: at least six sequential round trips, while every commit
 * waits. With a warm connection, the responses are already on its own host.
 *
 * WARM-1. The standby receives nothing before it is ordered to follow. Until then, no primary of the epoch has committed (FOLLOWER-2).
 * - The agent acknowledges no WAL itself. The upstream only receives the flush positions that the standby's own receiver sends.
 * - Any mismatch closes the connection. The receiver then connects directly.
 */
import { once } from "node:events";
import { chown, rm } from "node:fs/promises";
import { createServer, type Socket } from "node:net";
import { join } from "node:path";
import type { Client } from "pg";
import { formatLsn, type Lsn, parseLsn } from "../../../core/model/database/lsn.ts";
import type { SpanMs } from "../../../core/model/time.ts";
import type { Address } from "../../../core/model/topology.ts";
import { headerBytes, type Message, MessageReader, message } from "../../../host/postgres-messages.ts";
import type { OsUser } from "../server/os-user.ts";
import { destroy } from "../server/session.ts";
import { parseHistory } from "./local-timeline.ts";
import { fieldsOf, textRow } from "./messages.ts";
import { type ReplicationTarget, replicationClient } from "./replication.ts";
import {
  isWal,
  type LocalWalEnd,
  localWalMessages,
  type WalMessage,
  walFrom,
  walOffset,
} from "./wal-messages.ts";
import { WalReceiverSession } from "./wal-receiver-session.ts";

/** How often the upstream is polled for its promotion, after it has claimed the lease. */
const pollEveryMs = 20;
/** The maximum number of outstanding requests. */
const pendingRequestsMax = 32;
/** How long a prefetching connection waits for a promotion before it closes. */
const prefetchMaxMs = 10_000;
/** The limit for buffered WAL. Above it, the socket is paused. */
const bufferedMaxBytes = 32 * 1024 * 1024;
/**
 * How much WAL that the standby already has is requested again, and dropped. It speeds the connection up: after an idle time,
 * TCP sends some 14 KB in a round trip and twice as much in the next, but the first commits after a promotion are larger, since
 * they write whole pages.
 */
const warmUpBytes = 64 * 1024;
/** How long a receiver waits for a response that the upstream has not sent yet. */
const readyWithinMs = 1000;
/**
 * This connection passes through the agent, which may exit or stall. So it closes when no WAL arrives for a while, and the
 * receiver connects directly.
 */
const idleTimeoutMs = 500;
const relayMinMs = 5000;
const relayMaxMs = 60_000;
/** The port in the socket's file name. */
const socketPort = 1;

interface Reply {
  readonly to: "identify" | "history" | "start";
  readonly parts: Buffer[];
  isRefused: boolean;
}

export class WarmReplication {
  readonly #client: Client;
  readonly #socket: Socket;
  readonly #parameters: Buffer;
  readonly #reader = new MessageReader();
  /** Outstanding responses, in order. */
  readonly #replies: Reply[] = [];
  #pollTimer: NodeJS.Timeout | undefined;
  #prefetchTimer: NodeJS.Timeout | undefined;
  #localWal: LocalWalEnd | null = null;
  /**
   * The standby's own WAL in messages for its receiver. They are built in advance, because every commit waits for that
   * receiver.
   */
  #localMessages: readonly Buffer[] = [];
  #systemId = "";
  #timeline = 0;
  #history: Buffer | null = null;
  #historyText = "";
  /** The CopyBothResponse and the stream after it. */
  #copyBothResponse: Buffer | null = null;
  /** Whether the WAL that arrives now is new to the standby. */
  #hasNewWal = false;
  #buffered: WalMessage[] = [];
  #bufferedBytes = 0;
  #onData: (chunk: Buffer) => void = (chunk) => this.#read(chunk);
  #isClosed = false;
  readonly #closeListeners: (() => void)[] = [];
  readonly #waiters: (() => void)[] = [];

  private constructor(client: Client, socket: Socket, parameters: Buffer) {
    this.#client = client;
    this.#socket = socket;
    this.#parameters = parameters;
    // From here on, only this class reads from the socket.
    socket.removeAllListeners("data");
    socket.on("data", (chunk: Buffer) => {
      try {
        this.#onData(chunk);
      } catch {
        this.close();
      }
    });
    socket.on("close", () => this.close());
  }

  /** `name` is the application_name that the upstream sees. Rejects if the upstream does not respond. */
  static async open(target: ReplicationTarget, name: string, signal: AbortSignal): Promise<WarmReplication> {
    const client = replicationClient(target, "physical", name);
    const { connection } = client as unknown as { connection: NodeJS.EventEmitter & { stream: Socket } };
    const parameters: Buffer[] = [];
    connection.on(
      "parameterStatus",
      (received: { readonly parameterName: string; readonly parameterValue: string }) =>
        parameters.push(message("S", Buffer.from(`${received.parameterName}\0${received.parameterValue}\0`))),
    );
    const abort = () => destroy(client);
    signal.addEventListener("abort", abort);
    try {
      signal.throwIfAborted();
      await client.connect();
      return new WarmReplication(client, connection.stream, Buffer.concat(parameters));
    } catch (error) {
      destroy(client);
      throw error;
    } finally {
      signal.removeEventListener("abort", abort);
    }
  }

  /** Measures the round-trip time of one request. */
  async roundTrip(): Promise<SpanMs> {
    const sentAt = performance.now();
    await new Promise<void>((resolve, reject) => {
      this.#closeListeners.push(() => reject(new Error("the connection was lost")));
      this.#waiters.push(resolve);
      this.#request("identify", "IDENTIFY_SYSTEM");
    });
    return performance.now() - sentAt;
  }

  async closed(): Promise<void> {
    if (!this.#isClosed) await new Promise<void>((resolve) => this.#closeListeners.push(resolve));
  }

  close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    clearInterval(this.#pollTimer);
    clearTimeout(this.#prefetchTimer);
    this.#buffered = [];
    this.#localMessages = [];
    destroy(this.#client);
    for (const listener of this.#closeListeners.splice(0)) listener();
  }

  /**
   * Called when the upstream has claimed the lease. It is often promoted by the time that the request arrives, and then has the
   * next timeline. So that timeline is requested at once; if it is too early, this costs a line in the upstream's log.
   */
  prefetch(from: LocalWalEnd): void {
    if (this.#localWal !== null || this.#isClosed) return;
    this.#localMessages = [...localWalMessages(from)];
    this.#localWal = from;
    this.#prefetchTimer = setTimeout(() => this.close(), prefetchMaxMs);
    this.#requestStream(from.timeline + 1);
  }

  #requestStream(timeline: number): void {
    const { segment, end } = this.#localWal as LocalWalEnd;
    this.#timeline = timeline;
    this.#request("history", `TIMELINE_HISTORY ${timeline}`);
    // The first segment of the new timeline is the one that contains the fork.
    const from = Math.max(segment, end - warmUpBytes);
    this.#request("start", `START_REPLICATION ${formatLsn(from)} TIMELINE ${timeline}`);
  }

  /** Polls IDENTIFY_SYSTEM after a premature request. The response shows the new timeline as soon as the upstream is promoted. */
  #pollForPromotion(): void {
    this.#timeline = 0;
    this.#history = null;
    this.#pollTimer = setInterval(() => {
      if (this.#replies.length < pendingRequestsMax) this.#request("identify", "IDENTIFY_SYSTEM");
    }, pollEveryMs);
    this.#request("identify", "IDENTIFY_SYSTEM");
  }

  get isPrefetching(): boolean {
    return this.#localWal !== null && !this.#isClosed;
  }

  #request(to: Reply["to"], text: string): void {
    this.#replies.push({ to, parts: [], isRefused: false });
    this.#socket.write(message("Q", Buffer.from(`${text}\0`)));
  }

  #read(chunk: Buffer): void {
    for (const each of this.#reader.read(chunk)) {
      if (this.#copyBothResponse !== null) this.#buffer(each);
      else this.#onResponse(each);
    }
  }

  #onResponse(received: Message): void {
    const reply = this.#replies[0];
    if (reply === undefined || received.type === "N") return;
    if (received.type === "E") {
      reply.isRefused = true;
      return;
    }
    reply.parts.push(received.bytes);
    if (received.type === "W" && reply.to === "start") {
      this.#copyBothResponse = received.bytes;
      this.#wake();
    }
    if (received.type === "D" && reply.to === "identify") this.#onIdentity(fieldsOf(received));
    if (received.type === "D" && reply.to === "history") this.#historyText = fieldsOf(received)[1] ?? "";
    if (received.type !== "Z") return;
    this.#replies.shift();
    if (reply.to === "history" && !reply.isRefused) this.#history = Buffer.concat(reply.parts);
    if (reply.to === "start" && this.#pollTimer !== undefined) throw new Error("the upstream refused");
    if (reply.to === "start") this.#pollForPromotion();
    if (reply.to === "identify" && this.#localWal === null) this.#wake();
  }

  #onIdentity([systemId, timeline]: readonly (string | null)[]): void {
    this.#systemId = systemId ?? "";
    if (this.#localWal === null || this.#timeline > 0 || Number(timeline) <= this.#localWal.timeline) return;
    clearInterval(this.#pollTimer);
    this.#requestStream(Number(timeline));
  }

  #buffer(received: Message): void {
    const { end } = this.#localWal as LocalWalEnd;
    const each = walFrom(received, end);
    if (each === null) return;
    this.#hasNewWal ||= isWal(received);
    this.#buffered.push(each);
    this.#bufferedBytes += each.bytes.length;
    if (bufferedMaxBytes < this.#bufferedBytes) this.#socket.pause();
    this.#wake();
  }

  #wake(): void {
    for (const wake of this.#waiters.splice(0)) wake();
  }

  /**
   * Opens a Unix socket for one connection from the standby's receiver. When the receiver reconnects, the socket is gone, so
   * it tries the next host in its connection string. Only the standby's OS user may access the directory.
   */
  async listenForReceiver(directory: string, account: OsUser): Promise<Address> {
    const path = join(directory, `.s.PGSQL.${socketPort}`);
    await rm(path, { force: true });
    const server = createServer((receiver) => {
      server.close();
      void this.#serve(receiver).catch(() => {
        receiver.destroy();
        this.close();
      });
    });
    this.#closeListeners.push(() => server.close());
    server.listen(path);
    await once(server, "listening");
    if (account.switches) await chown(path, account.uid, account.gid);
    return { host: directory, port: socketPort };
  }

  /** Replays the upstream's responses to the receiver up to the start of the stream, then relays in both directions. */
  async #serve(receiver: Socket): Promise<void> {
    receiver.on("error", () => undefined);
    receiver.on("close", () => this.close());
    this.#closeListeners.push(() => receiver.destroy());
    const session = new WalReceiverSession(receiver);
    await session.startUp();
    const ok = message("R", Buffer.alloc(4));
    const key = message("K", Buffer.alloc(8));
    receiver.write(Buffer.concat([ok, this.#parameters, key, readyForQuery]));
    for (;;) {
      const text = await session.query();
      const history = /^TIMELINE_HISTORY (\d+)/.exec(text);
      const start = /^START_REPLICATION (?:PHYSICAL )?([0-9A-F]+\/[0-9A-F]+) TIMELINE (\d+)/.exec(text);
      await this.#until(() => this.#copyBothResponse !== null);
      // The connection may have closed during the wait.
      if (this.#isClosed) throw new Error("the upstream is gone");
      if (text.startsWith("IDENTIFY_SYSTEM")) receiver.write(this.#identity());
      else if (history && Number(history[1]) === this.#timeline) receiver.write(this.#require(this.#history));
      else if (start) {
        const lsn = parseLsn(start[1] as string);
        const from = this.#localWal;
        const fork = parseHistory(this.#timeline, this.#historyText).at(-2);
        if (from === null || lsn !== from.segment || fork === undefined || fork.end < from.end)
          throw new Error("the WAL receiver requested WAL that was not buffered");
        await this.#until(() => this.#hasNewWal);
        receiver.write(this.#require(this.#copyBothResponse));
        for (const each of this.#localMessages) receiver.write(each);
        if (Number(start[2]) === this.#timeline) return this.#relay(receiver, session);
        if (Number(start[2]) !== fork.timeline)
          throw new Error("the promotion began at another WAL position");
        await this.#endOldTimeline(receiver, session, from.end, fork.end);
      } else throw new Error("the WAL receiver sent an unexpected command");
    }
  }

  /**
   * A standby that lacks the end of its current timeline requests that first. The buffered WAL contains those bytes, because the
   * WAL of a new timeline before the fork is that of the old one.
   */
  async #endOldTimeline(receiver: Socket, session: WalReceiverSession, from: Lsn, end: Lsn): Promise<void> {
    let at = from;
    for (let next = 0; at < end; next++) {
      await this.#until(() => next < this.#buffered.length);
      const buffered = this.#buffered[next] as WalMessage;
      const { bytes } = buffered;
      if (!isWal(buffered)) continue;
      const body = bytes.subarray(headerBytes, Math.min(bytes.length, walOffset + (end - at)));
      receiver.write(message("d", body));
      at += body.length + headerBytes - walOffset;
    }
    receiver.write(message("c"));
    await session.copyDone();
    if (this.#isClosed) throw new Error("the upstream is gone");
    const next = { next_tli: String(this.#timeline), next_tli_startpos: formatLsn(end) };
    const done = message("C", Buffer.from("START_STREAMING\0"));
    receiver.write(Buffer.concat([textRow(next), done, done, readyForQuery]));
  }

  #relay(receiver: Socket, session: WalReceiverSession): void {
    clearTimeout(this.#prefetchTimer);
    const since = performance.now();
    let lastAt = since;
    this.#onData = (chunk) => {
      // A message without WAL is a keepalive, and no commit waits for it.
      if (chunk.length > 64) lastAt = performance.now();
      if (!receiver.write(chunk)) this.#socket.pause();
    };
    receiver.on("drain", () => this.#socket.resume());
    receiver.write(Buffer.concat([...this.#buffered.map(({ bytes }) => bytes), this.#reader.rest]));
    this.#buffered = [];
    this.#localMessages = [];
    session.forwardTo(this.#socket);
    this.#socket.resume();
    const closeTimer = setInterval(() => {
      const now = performance.now();
      const isIdle = lastAt + idleTimeoutMs < now && since + relayMinMs < now;
      if (isIdle || since + relayMaxMs < now) this.close();
    }, idleTimeoutMs / 5);
    closeTimer.unref();
    this.#closeListeners.push(() => clearInterval(closeTimer));
  }

  /** Rejects if the response does not arrive in time, or the connection has closed. */
  async #until(isReady: () => boolean): Promise<void> {
    const timeout = AbortSignal.timeout(readyWithinMs);
    while (!isReady()) {
      if (this.#isClosed || timeout.aborted) throw new Error("the upstream did not respond in time");
      await new Promise<void>((resolve) => {
        this.#waiters.push(resolve);
        this.#closeListeners.push(resolve);
        timeout.addEventListener("abort", () => resolve(), { once: true });
      });
    }
  }

  /** Builds the IDENTIFY_SYSTEM response, because the upstream's own may predate its promotion. */
  #identity(): Buffer {
    const { end } = this.#localWal as LocalWalEnd;
    const row = { systemid: this.#systemId, timeline: String(this.#timeline), xlogpos: formatLsn(end) };
    return Buffer.concat([textRow(row), message("C", Buffer.from("IDENTIFY_SYSTEM\0")), readyForQuery]);
  }

  #require(bytes: Buffer | null): Buffer {
    if (bytes === null) throw new Error("the upstream has not responded");
    return bytes;
  }
}

const readyForQuery = message("Z", Buffer.from("I"));
