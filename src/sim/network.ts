/** The network between regions: delay, jitter, loss, and cuts in one direction or both. */

import type { MemberPort } from "../core/model/database/reachability.ts";
import type { Random } from "../core/model/primitives/random.ts";
import { type Kernel, type Micros, millis } from "./kernel.ts";

/** Linux sends a packet again after a round trip and this time (TCP_RTO_MIN), and waits twice as long after each further loss. */
const retransmitTimeoutMin = millis(200);
/** Linux's default of `tcp_retries2`. */
const retransmitsMax = 15;

export class Network {
  /** The share of the datagrams that is lost on every link. */
  datagramLoss = 0;
  readonly #kernel: Kernel;
  readonly #random: Random;
  readonly #regions: readonly string[];
  readonly #baseDelay: Float64Array;
  readonly #cuts: Int32Array;
  readonly #extraDelay: Float64Array;
  readonly #lossRate: Float64Array;
  readonly #retransmitRate: Float64Array;
  /** The number of firewall rules against each `client server port`. */
  readonly #blocked = new Map<string, number>();
  /** Called after each change in which regions can reach each other. */
  readonly watchers: (() => void)[] = [];

  constructor(kernel: Kernel, regions: readonly string[], oneWay: (a: number, b: number) => Micros) {
    this.#kernel = kernel;
    this.#random = kernel.chance("network");
    this.#regions = regions;
    const count = regions.length;
    this.#baseDelay = new Float64Array(count * count);
    this.#cuts = new Int32Array(count * count);
    this.#extraDelay = new Float64Array(count * count);
    this.#lossRate = new Float64Array(count * count);
    this.#retransmitRate = new Float64Array(count * count);
    for (let a = 0; a < count; a++)
      for (let b = 0; b < count; b++) this.#baseDelay[a * count + b] = oneWay(a, b);
  }

  #index(from: string, to: string): number {
    return this.#regions.indexOf(from) * this.#regions.length + this.#regions.indexOf(to);
  }

  reaches(from: string, to: string): boolean {
    return this.#cuts[this.#index(from, to)] === 0;
  }

  both(a: string, b: string): boolean {
    return this.reaches(a, b) && this.reaches(b, a);
  }

  /** Whether a firewall drops the connections from `client` to a port of `server`. */
  isBlocked(client: string, server: string, port: MemberPort): boolean {
    return this.#blocked.size > 0 && (this.#blocked.get(`${client} ${server} ${port}`) ?? 0) > 0;
  }

  connects(client: string, server: string, port: MemberPort): boolean {
    return this.both(client, server) && !this.isBlocked(client, server, port);
  }

  /** Adds a firewall rule, and returns the function that removes it. */
  block(client: string, server: string, port: MemberPort): () => void {
    const key = `${client} ${server} ${port}`;
    const add = (count: number) => void this.#blocked.set(key, (this.#blocked.get(key) ?? 0) + count);
    add(1);
    return () => add(-1);
  }

  /** The delay in one direction, with jitter, and with the time that lost packets take to be sent again. */
  delay(from: string, to: string): Micros {
    const index = this.#index(from, to);
    const base = (this.#baseDelay[index] as number) + (this.#extraDelay[index] as number);
    let span = base * (1 + 0.1 * this.#random.fraction());
    const share = this.#retransmitRate[index] as number;
    for (let lost = 0; 0 < share && lost < retransmitsMax && this.#random.chance(share); lost++)
      span += (2 * base + retransmitTimeoutMin) * 2 ** lost;
    return Math.round(span) + 20;
  }

  /** Calls `action` after the delay. Returns false if the message is lost, and the receiver gets nothing. */
  send(from: string, to: string, action: () => void): boolean {
    const index = this.#index(from, to);
    if (this.#cuts[index] !== 0) return false;
    const loss = this.#lossRate[index] as number;
    if (loss > 0 && this.#random.chance(loss)) return false;
    this.#kernel.after(this.delay(from, to), action);
    return true;
  }

  /** Like `send`, but a lost packet is not sent again. */
  sendDatagram(from: string, to: string, action: () => void): void {
    const share = Math.max(this.datagramLoss, this.lossShare(from, to));
    if (share === 0 || !this.#random.chance(share)) this.send(from, to, action);
  }

  cut(from: string, to: string): void {
    const index = this.#index(from, to);
    this.#cuts[index] = (this.#cuts[index] as number) + 1;
    this.changed();
  }

  mend(from: string, to: string): void {
    const index = this.#index(from, to);
    this.#cuts[index] = Math.max(0, (this.#cuts[index] as number) - 1);
    this.changed();
  }

  slow(from: string, to: string, extra: Micros): void {
    const index = this.#index(from, to);
    this.#extraDelay[index] = Math.max(0, (this.#extraDelay[index] as number) + extra);
  }

  lose(from: string, to: string, share: number): void {
    this.#lossRate[this.#index(from, to)] = share;
  }

  /**
   * Sets the retransmission rate in both directions. Unlike `lose`, it also affects the control store, whose
   * messages are never dropped.
   */
  resend(a: string, b: string, share: number): void {
    if (a === b) return;
    this.#retransmitRate[this.#index(a, b)] = share;
    this.#retransmitRate[this.#index(b, a)] = share;
  }

  /** The share of packets that `resend` drops, which a datagram does not survive. */
  lossShare(from: string, to: string): number {
    return this.#retransmitRate[this.#index(from, to)] as number;
  }

  mendAll(): void {
    this.#cuts.fill(0);
    this.#extraDelay.fill(0);
    this.#lossRate.fill(0);
    this.#retransmitRate.fill(0);
    this.changed();
  }

  changed(): void {
    for (const watcher of this.watchers) watcher();
  }
}
