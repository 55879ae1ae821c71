/**
 * Which data stores' writers this edge has seen failing, and since when they take sessions again.
 *
 * A writer that is failing stays so until the table names another, or its own gate lets a client through again: the watch
 * asks it for TLS, as any PostgreSQL client may, and only an open gate answers.
 */

import { connect } from "node:net";
import type { RoutingTable } from "../../core/model/routing.ts";
import type { InstantMs, SpanMs } from "../../core/model/time.ts";
import type { Address } from "../../core/model/topology.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import type { GateDialer } from "./gate-dialer.ts";

/** 50 looks a second at one address, only while something is wrong: what is held waits 10 ms longer on average. */
const lookEveryMs = 20;
/**
 * A gate that has just answered is not asked again after another complaint: the writer is slow, not gone. Each question costs
 * PostgreSQL a process, and a crowd that is slow complains a hundred times a second.
 */
const trustedForMs = 500;
/**
 * How long a gate has to answer. Who needs longer is given twice as much the next time: a PostgreSQL that is short of processors takes
 * more than 0.25 s for a session while all clients come back, and one that was asked each time was taken for gone for 10 s.
 */
const patienceMs: SpanMs = 500;
const patienceMaxMs: SpanMs = 2000;
/** PostgreSQL protocol, SSLRequest: length 8, code 80877103. */
const sslRequest = Buffer.from([0, 0, 0, 8, 0x04, 0xd2, 0x16, 0x2f]);

interface Watched {
  /** null: there is no writer, and only a table can tell of one. */
  readonly gate: Address | null;
  /** Its gate did not answer, once at least. */
  wasShut: boolean;
  /** If not, it is only suspected: its gate is asked, and nothing waits for the answer. */
  isFailing: boolean;
  /** For the next answer. */
  withinMs: SpanMs;
  /** Ends the pause, or the question. */
  stop: () => void;
}

const nothingToStop = (): void => undefined;

export class WriterWatch {
  readonly #watched = new Map<string, Watched>();
  /** When the gate of a store's writer last answered. */
  readonly #answeredAt = new Map<string, InstantMs>();
  readonly #tableOf: () => RoutingTable | null;
  readonly #onRecovered: (store: string, wasShut: boolean) => void;
  readonly #withinMs: SpanMs;
  #closed = false;
  /** null: gates are always reached directly. */
  dialer: GateDialer | null = null;

  /**
   * `onRecovered`: the same writer takes sessions, again or (not `wasShut`) as ever. `withinMs`: a gate that has not answered
   * by then is taken for shut, and asked again.
   */
  constructor(
    tableOf: () => RoutingTable | null,
    onRecovered: (store: string, wasShut: boolean) => void,
    withinMs: SpanMs = patienceMs,
  ) {
    this.#tableOf = tableOf;
    this.#onRecovered = onRecovered;
    this.#withinMs = withinMs;
  }

  isFailing(stores: readonly string[]): boolean {
    if (this.#watched.size === 0) return false;
    return stores.some((name) => this.#watched.get(name)?.isFailing);
  }

  /** Whether the gates of all of them have just answered. */
  areWell(stores: readonly string[]): boolean {
    return stores.every((name) => this.#isTrusted(name));
  }

  get failing(): readonly string[] {
    return [...this.#watched].flatMap(([name, { isFailing }]) => (isFailing ? [name] : []));
  }

  reportFailing(stores: readonly string[]): void {
    for (const name of stores) {
      const known = this.#watched.get(name);
      if (known) known.isFailing = true;
      else if (!this.#isTrusted(name)) this.#watch(name, true);
    }
  }

  /** A write had no answer: its service may be ill, or the writer behind it. The gate knows. */
  suspect(stores: readonly string[]): void {
    for (const name of stores)
      if (!this.#watched.has(name) && !this.#isTrusted(name)) this.#watch(name, false);
  }

  /** What was seen of a writer says nothing of the next. */
  tableChanged(): void {
    this.#answeredAt.clear();
    for (const [name, watched] of this.#watched) {
      const store = this.#tableOf()?.stores[name];
      if (store && isSame(store.writer?.gate ?? null, watched.gate)) continue;
      this.#watched.delete(name);
      stop(watched);
      if (store && !store.writer) this.#watch(name, watched.isFailing);
    }
  }

  close(): void {
    this.#closed = true;
    for (const watched of this.#watched.values()) stop(watched);
    this.#watched.clear();
  }

  #watch(name: string, isFailing: boolean): void {
    const store = this.#tableOf()?.stores[name];
    if (this.#closed || !store) return;
    const gate = store.writer?.gate ?? null;
    const withinMs = this.#withinMs;
    const watched: Watched = { gate, wasShut: false, isFailing, withinMs, stop: nothingToStop };
    this.#watched.set(name, watched);
    if (gate !== null) this.#ask(name, watched, gate);
  }

  #isTrusted(name: string): boolean {
    return monotonicNow() < (this.#answeredAt.get(name) ?? Number.NEGATIVE_INFINITY) + trustedForMs;
  }

  #askLater(name: string, watched: Watched, gate: Address): void {
    const timer = setTimeout(() => this.#ask(name, watched, gate), lookEveryMs);
    watched.stop = () => clearTimeout(timer);
  }

  #ask(name: string, watched: Watched, gate: Address): void {
    const socket = this.dialer?.connectPlain(gate) ?? connect(gate);
    const answered = (isOpen: boolean): void => {
      // The end of the connection is heard as well, after an answer or when nobody wants one any more.
      if (watched.stop !== end) return;
      stop(watched);
      if (!isOpen) {
        watched.isFailing = true;
        watched.wasShut = true;
        this.#askLater(name, watched, gate);
        return;
      }
      this.#watched.delete(name);
      this.#answeredAt.set(name, monotonicNow());
      if (watched.isFailing) this.#onRecovered(name, watched.wasShut);
    };
    const timer = setTimeout(
      () => {
        if (watched.withinMs < patienceMaxMs) watched.withinMs *= 2;
        answered(false);
      },
      watched.withinMs + (this.dialer?.extraConnectMs(gate) ?? 0),
    );
    const end = (): void => {
      clearTimeout(timer);
      socket.destroy();
    };
    watched.stop = end;
    socket
      .on("connect", () => socket.write(sslRequest))
      .on("data", () => answered(true))
      .on("error", () => answered(false))
      .on("close", () => answered(false));
  }
}

function stop(watched: Watched): void {
  const end = watched.stop;
  watched.stop = nothingToStop;
  end();
}

function isSame(a: Address | null, b: Address | null): boolean {
  return a?.host === b?.host && a?.port === b?.port;
}
