/**
 * The DNS server of an edge, on a separate thread.
 *
 * A flood of queries slows only that thread, and not the gates and requests. If the thread exits, it is restarted.
 */

import { createHmac } from "node:crypto";
import { Worker } from "node:worker_threads";
import { withdrawnKey } from "../../core/dns/service-zone.ts";
import type { RoutingTable } from "../../core/model/routing.ts";
import type { Address } from "../../core/model/topology.ts";
import { programFile } from "../../host/program-file.ts";
import { ListenError } from "../listen.ts";
import type { Metrics } from "../telemetry/metrics.ts";
import { logError } from "../telemetry/process-log.ts";
import type { DnsConfig } from "./dns-config.ts";
import {
  type DnsCounts,
  type DnsThreadOptions,
  type FromDnsThread,
  noTableReason,
  type ToDnsThread,
  type ZoneState,
} from "./dns-messages.ts";

const restartAfterMs = 1000;

export interface DnsServerOptions {
  readonly edge: string;
  readonly config: DnsConfig;
  /** The token that all edges of the topology share. */
  readonly token: string;
}

export class DnsServer {
  readonly #options: DnsThreadOptions;
  readonly #metrics: Metrics;
  #worker: Worker | null = null;
  #listening: PromiseWithResolvers<Address | null> = Promise.withResolvers();
  #boundAddress: Address | null = null;
  #hasListened = false;
  #table: RoutingTable | null = null;
  #restart: NodeJS.Timeout | null = null;
  #lastCounts: DnsCounts = { answered: 0, refused: 0, malformed: 0, limited: 0 };
  #isClosing = false;
  #withdrawn: readonly string[] = [];
  zones: readonly ZoneState[] = [];

  constructor({ edge, config, token }: DnsServerOptions, metrics: Metrics) {
    const secret = createHmac("sha256", token).update("cookies of DNS").digest("hex");
    this.#options = { ...config, edge, secret };
    this.#metrics = metrics;
    metrics.counter("holdfast_edge_dns_restarts_total");
  }

  /** Returns null if the edge serves no DNS, and only updates other servers. */
  listen(): Promise<Address | null> {
    this.#start();
    return this.#listening.promise;
  }

  applyTable(table: RoutingTable): void {
    const zoneServices = new Set(
      this.#options.zones.flatMap(({ names }) => Object.values(names).map(({ service }) => service)),
    );
    const services = Object.fromEntries(
      Object.entries(table.services).filter(([name]) => zoneServices.has(name)),
    );
    this.#table = { ...table, stores: {}, services };
    this.#send({ kind: "table", table: this.#table });
  }

  /** Stops pointing the DNS records of these services to `region`. */
  withdraw(region: string, services: readonly string[]): void {
    this.#withdrawn = services.map((service) => withdrawnKey(region, service));
    this.#send({ kind: "withdrawn", keys: this.#withdrawn });
  }

  reload(): void {
    this.#send({ kind: "reload" });
  }

  async close(): Promise<void> {
    this.#isClosing = true;
    if (this.#restart) clearTimeout(this.#restart);
    await this.#worker?.terminate();
  }

  #send(message: ToDnsThread): void {
    this.#worker?.postMessage(message);
  }

  #start(): void {
    const listen = this.#boundAddress ?? this.#options.listen;
    const worker = new Worker(programFile("src/edge/dns/dns-thread.ts"), {
      workerData: { ...this.#options, listen } satisfies DnsThreadOptions,
    });
    this.#worker = worker;
    this.#lastCounts = { answered: 0, refused: 0, malformed: 0, limited: 0 };
    worker.on("message", (message: FromDnsThread) => this.#onMessage(message));
    worker.on("error", (error) => logError(`the DNS thread exited: ${String(error)}`));
    worker.on("exit", () => this.#scheduleRestart());
    if (this.#withdrawn.length > 0) this.#send({ kind: "withdrawn", keys: this.#withdrawn });
    if (this.#table) this.#send({ kind: "table", table: this.#table });
  }

  #scheduleRestart(): void {
    if (this.#isClosing) return;
    this.#metrics.count("holdfast_edge_dns_restarts_total");
    this.#restart = setTimeout(() => this.#start(), restartAfterMs);
  }

  #onMessage(message: FromDnsThread): void {
    switch (message.kind) {
      case "listening":
        this.#boundAddress = message.at;
        this.#hasListened = true;
        this.#listening.resolve(message.at);
        return;
      case "failed":
        if (!this.#hasListened) {
          this.#isClosing = true;
          this.#listening.reject(new ListenError(message.because));
        }
        // Another process has taken the port meanwhile. The next thread tries again.
        void this.#worker?.terminate();
        return;
      case "state":
        this.#logZoneErrors(message.zones);
        this.zones = message.zones;
        this.#count(message.counts);
        return;
      default:
        message satisfies never;
    }
  }

  /** Logs new zone errors, because after a reload nothing else shows that the new file is not served. */
  #logZoneErrors(zones: readonly ZoneState[]): void {
    for (const [at, { domain, because, serial }] of zones.entries())
      if (because !== "" && because !== noTableReason && because !== this.zones[at]?.because)
        logError(`${domain} is ${serial === null ? "not served" : "served as it was"}: ${because}`);
  }

  #count(counts: DnsCounts): void {
    for (const [outcome, total] of Object.entries(counts) as [keyof DnsCounts, number][]) {
      const counter = this.#metrics.counter("holdfast_edge_dns_answers_total", { outcome });
      counter.add(total - this.#lastCounts[outcome]);
    }
    this.#lastCounts = counts;
  }
}
