/**
 * Takes this edge out of service while a link to another region is down and the edge cannot serve. The loop collects the input
 * of `decideWithdrawal`, and applies its result: it withdraws DNS records, and closes or reopens the HTTP listeners.
 */
import { connect } from "node:net";
import { z } from "zod";
import type { SpanMs } from "../../core/model/time.ts";
import type { Address } from "../../core/model/topology.ts";
import { disconnectAfterProbes } from "../../core/traffic/distance/link-health.ts";
import {
  decideWithdrawal,
  hasLostMajority,
  isTurnToListen,
  noWithdrawal,
  type ServiceCheck,
  type Withdrawal,
} from "../../core/traffic/distance/withdrawal.ts";
import type { RelayClient } from "../../host/instances/relay-client.ts";
import { monotonicNow } from "../../host/monotonic.ts";
import { logEvent } from "../telemetry/process-log.ts";
import type { LinkMonitor } from "./link-monitor.ts";
import { isUnreachable } from "./link-probe.ts";

const everyMs: SpanMs = 1000;
const rotationCheckEveryMs: SpanMs = 50;
const connectTimeoutMs: SpanMs = 900;
const servingSchema = z.object({ services: z.array(z.string()) });

export interface WithdrawalOptions {
  readonly monitor: LinkMonitor;
  readonly client: RelayClient;
  checkServices(): Promise<readonly ServiceCheck[]>;
  withdraw(services: Withdrawal["services"]): void;
  refuseClients(isRefusing: boolean): void;
}

export class WithdrawalLoop {
  readonly #options: WithdrawalOptions;
  #timer: NodeJS.Timeout | null = null;
  #rotationTimer: NodeJS.Timeout | undefined;
  #areListenersClosed = false;
  #isClosed = false;
  current = noWithdrawal;

  constructor(options: WithdrawalOptions) {
    this.#options = options;
  }

  /** Call when the paths have changed. The loop runs until no link is down. */
  wake(afterMs: SpanMs = 0): void {
    const isIdle = !this.#options.monitor.hasDownLink && this.current === noWithdrawal;
    if (!isIdle && !this.#isClosed) this.#timer ??= setTimeout(() => void this.#runOnce(), afterMs).unref();
  }

  close(): void {
    this.#isClosed = true;
    if (this.#timer) clearTimeout(this.#timer);
    clearTimeout(this.#rotationTimer);
  }

  async #runOnce(): Promise<void> {
    const beganAt = monotonicNow();
    const previous = this.current;
    this.current = await this.#decide(beganAt);
    if (this.#isClosed) return;
    const { services, isRefusing } = this.current;
    if (isRefusing !== previous.isRefusing || services.join() !== previous.services.join()) {
      logEvent({ event: "withdrawal-changed", services, isRefusing });
      this.#options.withdraw(services);
    }
    this.#updateListeners();
    this.#timer = null;
    this.wake(Math.max(0, beganAt + everyMs - monotonicNow()));
  }

  #updateListeners(): void {
    const { monitor } = this.#options;
    const { isRefusing, isConfirmed } = this.current;
    // If all links fail, every edge finds itself isolated. The regions then listen in rotation, so that one always accepts connections.
    const rotatesListeners = isRefusing && !isConfirmed;
    const otherRegions = monitor.sites.flatMap(({ region, edges }) => (edges.length > 0 ? region : []));
    const areClosed = rotatesListeners
      ? !isTurnToListen(monitor.region, otherRegions, Date.now())
      : isRefusing;
    if (areClosed !== this.#areListenersClosed) this.#options.refuseClients(areClosed);
    this.#areListenersClosed = areClosed;
    clearTimeout(this.#rotationTimer);
    if (rotatesListeners)
      this.#rotationTimer = setTimeout(() => this.#updateListeners(), rotationCheckEveryMs).unref();
  }

  async #decide(now: number): Promise<Withdrawal> {
    // After the repair, an edge stays withdrawn until it has the table that names the new primary.
    if (!this.#options.monitor.hasDownLink && this.current.services.length === 0) return noWithdrawal;
    const isFailing = this.current.outages.size > 0;
    const [checks, servedElsewhere, isIsolated] = await Promise.all([
      this.#options.checkServices(),
      isFailing ? this.#servedElsewhere() : new Set<string>(),
      isFailing && this.#isIsolated(),
    ]);
    return decideWithdrawal(this.current, { now, checks, servedElsewhere, isIsolated });
  }

  async #servedElsewhere(): Promise<ReadonlySet<string>> {
    const { monitor, client } = this.#options;
    const reports = monitor.links
      .filter(({ health }) => health.roundTripsMs.length > 0 && health.unanswered < disconnectAfterProbes)
      .map(async (edge) => {
        const body = await client.get(edge, "/v1/serving").catch(() => null);
        return servingSchema.safeParse(body).data?.services ?? [];
      });
    return new Set((await Promise.all(reports)).flat());
  }

  async #isIsolated(): Promise<boolean> {
    const { sites, links } = this.#options.monitor;
    if (!hasLostMajority(sites, links)) return false;
    // A witness has no edge, and a host may outlive its edge.
    const reached = await Promise.all(sites.flatMap(({ agents }) => agents).map(isHostReachable));
    return !reached.includes(true);
  }
}

/** A refused connection counts too, so it does not matter whether the agent runs. */
function isHostReachable({ host, port }: Address): Promise<boolean> {
  return new Promise((resolve) => {
    const finish = (isReachable: boolean) => {
      socket.destroy();
      resolve(isReachable);
    };
    const socket = connect({ host, port, timeout: connectTimeoutMs })
      .on("connect", () => finish(true))
      // `setImmediate` lets a connection be noticed first that succeeded while this process was stalled.
      .on("timeout", () => setImmediate(finish, false))
      .on("error", (error) => finish(!isUnreachable(error)));
  });
}
