/**
 * Finds the connections of a listener's sessions that are dead although their gate is reachable, and resets them. Each session
 * then recovers or closes as after any lost connection. The rules are in `core/sql/dead-connection.ts`.
 */
import type { Socket } from "node:net";
import type { InstantMs, SpanMs } from "../../../core/model/time.ts";
import { isDead, nextStall, type Stall } from "../../../core/sql/dead-connection.ts";
import { authorityOfAddress } from "../../../core/traffic/distance/sites.ts";
import { monotonicNow } from "../../../host/monotonic.ts";
import { reset } from "../../clients/reset.ts";
import { GateProbe } from "../edge-heartbeat.ts";
import type { GateDialer } from "../gate-dialer.ts";
import { keepAliveMs, quickKeepAliveMs, readRetries } from "../protocol/tcp-retries.ts";
import type { GateTarget } from "./link-phase.ts";

/** A session that has received nothing for a whole tick gets keepalives every second: a lost response leaves nothing to retransmit. */
const tickMs: SpanMs = 250;
/** DEADLINK-2. Long enough to find an idle connection dead. */
const checkAllForMs: SpanMs = 6000;

export interface WatchedSession {
  readonly gateTarget: GateTarget | null;
  /** Whether the session has neither a request in progress nor an open transaction. */
  readonly isIdle: boolean;
}

interface Watch {
  readonly session: WatchedSession;
  readonly target: GateTarget;
  readonly bytesRead: number;
  readonly since: InstantMs;
  isQuiet: boolean;
  stall: Stall | null;
}

export class DeadConnections {
  readonly #sessions: ReadonlySet<WatchedSession>;
  readonly #hostName: string;
  readonly #dialer: GateDialer;
  readonly #onDead: (session: WatchedSession) => void;
  #watches = new Map<Socket, Watch>();
  /** By the gate's authority. A probe exists only while a connection to that gate stalls. */
  readonly #probes = new Map<string, GateProbe>();
  #checkAllUntil: InstantMs = 0;
  #isScheduled = false;

  constructor(
    sessions: ReadonlySet<WatchedSession>,
    hostName: string,
    dialer: GateDialer,
    onDead: (session: WatchedSession) => void,
  ) {
    this.#sessions = sessions;
    this.#hostName = hostName;
    this.#dialer = dialer;
    this.#onDead = onDead;
  }

  /** Watches until the listener has no sessions. */
  start(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setTimeout(() => void this.#tick(), tickMs).unref();
  }

  async #tick(): Promise<void> {
    const quiet = this.#updateWatches(monotonicNow());
    if (quiet.length > 0) await this.#judge(quiet);
    this.#updateProbes(quiet);
    this.#isScheduled = false;
    if (this.#sessions.size > 0 || this.#probes.size > 0) this.start();
  }

  /** Returns the watches of the connections that have been quiet for a while. */
  #updateWatches(now: InstantMs): readonly Watch[] {
    const previous = this.#watches;
    this.#watches = new Map();
    for (const session of this.#sessions) {
      const target = session.isIdle && this.#checkAllUntil < now ? null : session.gateTarget;
      // A connection in memory, or through a relay, has no port.
      if (target === null || target.socket.connecting || !target.socket.localPort) continue;
      const { socket } = target;
      const { bytesRead } = socket;
      const watch = previous.get(socket);
      const isUnchanged = watch?.bytesRead === bytesRead;
      if (isUnchanged) previous.delete(socket);
      this.#watches.set(
        socket,
        isUnchanged ? watch : { session, target, bytesRead, since: now, isQuiet: false, stall: null },
      );
    }
    for (const [socket, { isQuiet }] of previous)
      if (isQuiet && !socket.destroyed) socket.setKeepAlive(true, keepAliveMs);
    const quiet = [...this.#watches.values()].filter(({ since }) => since < now);
    for (const watch of quiet.filter(({ isQuiet }) => !isQuiet)) {
      watch.isQuiet = true;
      watch.target.socket.setKeepAlive(true, quickKeepAliveMs);
    }
    return quiet;
  }

  async #judge(quiet: readonly Watch[]): Promise<void> {
    const probeOf = ({ target }: Watch) => this.#probes.get(authorityOfAddress(target.gate));
    // A response to a probe counts only if it came before the retries were read.
    const gates = quiet.map((watch) => probeOf(watch)?.reachability ?? null);
    const retriesOf = await readRetries(quiet.map(({ target }) => target.socket));
    const now = monotonicNow();
    for (const [index, watch] of quiet.entries()) {
      const { socket } = watch.target;
      const gate = gates[index] ?? null;
      watch.stall = socket.destroyed ? null : nextStall(watch.stall, retriesOf(socket), gate, now);
      if (watch.stall === null || !isDead(watch.stall, gate)) continue;
      this.#checkAllUntil = now + checkAllForMs;
      probeOf(watch)?.reportDeadConnection();
      this.#onDead(watch.session);
      reset(socket);
    }
  }

  #updateProbes(quiet: readonly Watch[]): void {
    const gates = new Map(
      quiet.flatMap(({ stall, target: { gate } }) =>
        stall ? [[authorityOfAddress(gate), gate] as const] : [],
      ),
    );
    for (const [authority, probe] of this.#probes) {
      if (gates.has(authority)) continue;
      probe.close();
      this.#probes.delete(authority);
    }
    for (const [authority, gate] of gates) {
      const probe = this.#probes.get(authority) ?? new GateProbe(this.#hostName, this.#dialer, gate);
      this.#probes.set(authority, probe);
      probe.send();
    }
  }
}
