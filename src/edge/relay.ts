/**
 * Lets edges and agents of other regions reach the private instances of this one, or a third region, at the admin address.
 *
 * `GET /v1/instances/KEY` lists the instances of an endpoint, and `CONNECT ADDRESS` opens a tunnel to one of them. The relay copies bytes
 * only, so the edge that took a request balances, checks, holds and retries as it does for any instance.
 *
 * - RELAY-3. The relay serves only edges and agents of its topology, over mutual TLS. In an installation without TLS, the link key
 *   opens tunnels to third regions, but to no private instance.
 * - RELAY-4. It connects only to current instances that the routing table lists as private in its region, and to the
 *   table's gates, instances and relays whose sovereignty permits this region.
 */

import type { IncomingMessage } from "node:http";
import { connect, type Socket } from "node:net";
import type { RoutingTable, Target } from "../core/model/routing.ts";
import type { SpanMs } from "../core/model/time.ts";
import { type Destination, destinationsOf, isDiscovered } from "../core/traffic/distance/sites.ts";
import { Discovery } from "../host/instances/discovery.ts";
import { authorityOf, relayPathOf } from "../host/instances/relay-client.ts";
import { tlsPeerOf } from "../host/trust/dual-protocol.ts";
import type { LiveTrust } from "../host/trust/live-trust.ts";
import { identityMismatch } from "../host/trust/peer.ts";
import type { Metrics } from "./telemetry/metrics.ts";

/** Connect timeout. It is shorter than the relay client's, which can thus distinguish an unreachable instance from an unreachable edge. */
const connectTimeoutMs: SpanMs = 1000;

export class Relay {
  readonly #region: string;
  readonly #trust: LiveTrust;
  readonly #tunnelsMax: number;
  readonly #discovery: Discovery;
  readonly #tunnels = new Set<Socket>();
  #table: RoutingTable | null = null;
  #destinations: ReadonlyMap<string, Destination> | null = null;
  /** This region's private endpoints, by URL path. */
  #endpoints = new Map<string, Target>();
  /** `host:port` of all instances, or null if the set must be computed again. */
  #allowed: ReadonlySet<string> | null = null;

  constructor(region: string, trust: LiveTrust, file: string, tunnelsMax: number, metrics: Metrics) {
    this.#region = region;
    this.#trust = trust;
    this.#tunnelsMax = tunnelsMax;
    const onChange = () => {
      this.#allowed = null;
      this.#destinations = null;
    };
    this.#discovery = new Discovery({ ownRegion: region, relay: null, file, onChange });
    metrics.gauge("holdfast_edge_relay_tunnels", {}, () => this.#tunnels.size);
  }

  applyTable(table: RoutingTable): void {
    this.#table = table;
    this.#destinations = null;
    const localEndpoints = Object.values(table.services)
      .flatMap(({ relayed = [] }) => relayed)
      .filter(({ region }) => region === this.#region);
    this.#endpoints = new Map(localEndpoints.map((endpoint) => [relayPathOf(endpoint), endpoint]));
    this.#allowed = null;
    const discovered = Object.values(table.services).flatMap(({ targets }) => targets.filter(isDiscovered));
    this.#discovery.keepOnly([...localEndpoints, ...discovered]);
    for (const endpoint of localEndpoints) this.#discovery.find(endpoint);
  }

  async list({ socket, url = "" }: IncomingMessage): Promise<{ status: number; body: unknown }> {
    const refusal = this.refusalReason(socket);
    if (refusal !== "") return { status: 403, body: { error: refusal } };
    const endpoint = this.#endpoints.get(url);
    if (!endpoint) return { status: 404, body: { error: "the routing table has no such private endpoint" } };
    const { instances, problem } = await this.#discovery.findSoon(endpoint, connectTimeoutMs);
    if (instances === null) return { status: 503, body: { error: problem || "DNS has not responded yet" } };
    return { status: 200, body: { instances } };
  }

  tunnel({ url = "" }: IncomingMessage, client: Socket, earlyBytes: Buffer, hasLinkKey: boolean): void {
    client.on("error", () => client.destroy());
    const refuse = (status: string) => client.end(`HTTP/1.1 ${status}\r\n\r\n`, () => client.destroy());
    const isCertified = this.refusalReason(client) === "";
    if (!isCertified && !hasLinkKey) return void refuse("403 Forbidden");
    const isAllowed = (isCertified && this.#isPrivateInstance(url)) || this.#isDestination(url);
    if (!isAllowed) return void refuse("404 Not Found");
    if (this.#tunnelsMax <= this.#tunnels.size) return void refuse("503 Service Unavailable");
    const colon = url.lastIndexOf(":");
    const address = { host: url.slice(0, colon).replace(/^\[|\]$/g, ""), port: Number(url.slice(colon + 1)) };
    const instance = connect({ ...address, noDelay: true, keepAlive: true, keepAliveInitialDelay: 10_000 });
    const timer = setTimeout(() => instance.destroy(), connectTimeoutMs);
    let isOpen = false;
    this.#tunnels.add(client);
    client.setNoDelay(true).setKeepAlive(true, 10_000);
    client.on("close", () => {
      this.#tunnels.delete(client);
      instance.destroy();
    });
    instance
      .on("error", () => undefined)
      .on("close", (hadError) => {
        clearTimeout(timer);
        if (!isOpen) refuse("502 Bad Gateway");
        else if (hadError) client.destroy();
        else client.destroySoon();
      })
      .on("connect", () => {
        clearTimeout(timer);
        isOpen = true;
        client.write("HTTP/1.1 200 OK\r\n\r\n");
        if (earlyBytes.length > 0) client.unshift(earlyBytes);
        // An HTTP/2 server sends first. Its bytes wait for the client's, so that they do not arrive as a part of this response.
        client.once("data", () => instance.pipe(client)).pipe(instance);
      });
  }

  async close(): Promise<void> {
    for (const client of this.#tunnels) client.destroy();
    await this.#discovery.close();
  }

  /** Why the peer may not use the relay; empty if its certificate is accepted (RELAY-3). */
  refusalReason(socket: Socket): string {
    const peer = tlsPeerOf(socket);
    const topology = this.#trust.credentials?.identity.topology;
    if (peer === null || topology === undefined) return "private instances are reached over mutual TLS only";
    return peer.kind === "refused"
      ? peer.because
      : identityMismatch(peer.identity, { topology, roles: ["edge", "agent"] });
  }

  /** RELAY-4 */
  #isPrivateInstance(authority: string): boolean {
    this.#allowed ??= new Set(
      [...this.#endpoints.values()]
        .flatMap((endpoint) => this.#discovery.find(endpoint).instances ?? [])
        .map(({ url }) => authorityOf(url)),
    );
    return this.#allowed.has(authority);
  }

  /** RELAY-4 */
  #isDestination(authority: string): boolean {
    // DNS lookups begin with the first tunnel to a third region. Until they finish, the requesting edge is refused and retries.
    const urlsOf = (target: Target) => this.#discovery.find(target).instances?.map(({ url }) => url) ?? [];
    this.#destinations ??= this.#table && destinationsOf(this.#table, authorityOf, urlsOf);
    return this.#destinations?.get(authority)?.via.includes(this.#region) ?? false;
  }
}
