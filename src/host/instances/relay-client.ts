/**
 * Reaches private instances, or a region behind a bad link, through another region's edge (the server is `edge/relay.ts`).
 *
 * - RELAY-1. Nothing is sent before the other side has shown the certificate of an edge of that region. Only in an installation without
 *   TLS do probes and second paths use plain text, as its direct connections do.
 * - RELAY-2. A tunnel is reported only after the edge has connected to the instance, so that "not sent" stays certain.
 */

import { createHash } from "node:crypto";
import type { IncomingMessage } from "node:http";
import { connect, isIPv6, type Socket } from "node:net";
import { json } from "node:stream/consumers";
import type { SpanMs } from "../../core/model/time.ts";
import type { Address } from "../../core/model/topology.ts";
import { groupKey, type Instance, type RegionalGroup } from "../../core/model/traffic/instances.ts";
import { monotonicNow } from "../monotonic.ts";
import { request } from "../network/http.ts";
import { KnownServers } from "../trust/known-servers.ts";
import type { LiveTrust } from "../trust/live-trust.ts";

/** Three round trips between continents. */
const relayWithinMs: SpanMs = 2000;
/** An edge that has failed is tried last for so long. */
const avoidedForMs: SpanMs = 10_000;
/** As for SQL sessions (GATETLS-4): requests in flight outlast the retirement of a CA. */
const retiredForMs: SpanMs = 60_000;

export function relayPathOf(group: RegionalGroup): string {
  return `/v1/instances/${createHash("sha256").update(groupKey(group)).digest("hex")}`;
}

export function authorityOf(url: string): string {
  const { hostname, port, protocol } = new URL(url);
  return `${hostname}:${port || (protocol === "https:" ? 443 : 80)}`;
}

/** Connects to `host:port` through a third region. */
export type RelayDialer = (authority: string) => Promise<Socket>;

interface RemoteEdge {
  readonly region: string;
  readonly admin: Address;
}

export class RelayClient {
  readonly #trust: LiveTrust;
  readonly #servers: KnownServers;
  readonly #failedAt = new Map<string, number>();
  /** Authenticates this edge in an installation without TLS; see `Trust.linkKey`. */
  linkKey = "";

  constructor(trust: LiveTrust) {
    this.#trust = trust;
    this.#servers = new KnownServers(trust, retiredForMs);
  }

  /**
   * Returns null if the routing table of the edge does not have this group, as during the rollout of a
   * topology.
   */
  instances(group: RegionalGroup): Promise<readonly Instance[] | null> {
    return this.#atAnyEdge(group, async (socket) => {
      const { response } = await exchange(socket, "GET", relayPathOf(group));
      const body = (await json(response)) as { instances?: readonly Instance[]; error?: string };
      if (response.statusCode === 404) return null;
      if (!Array.isArray(body.instances)) throw new Error(body.error ?? `status ${response.statusCode}`);
      return body.instances;
    });
  }

  /** RELAY-2. A connection to the instance at `url`. */
  async tunnel(group: RegionalGroup, url: string, detour?: RelayDialer): Promise<Socket> {
    const open = async (socket: Socket) => {
      const { response } = await exchange(socket, "CONNECT", authorityOf(url));
      if (response.statusCode === 200) return socket;
      socket.destroy();
      // The instance has failed, and would fail through another edge too.
      if (response.statusCode === 502) return null;
      throw new Error(`status ${response.statusCode}`);
    };
    const opened = await this.#atAnyEdge(group, open, detour);
    if (opened === null) throw new Error(`the edge of ${group.region} cannot connect to it`);
    return opened;
  }

  /** RELAY-2. A connection to `host:port` through one particular edge. */
  connectThrough(edge: RemoteEdge, authority: string): Promise<Socket> {
    return this.#overLink(edge, async (socket) => {
      const { response } = await exchange(socket, "CONNECT", authority, this.linkKey);
      if (response.statusCode !== 200) throw new Error(`status ${response.statusCode}`);
      return socket;
    });
  }

  /** The JSON of the response, whatever its status. */
  get(edge: RemoteEdge, path: string): Promise<unknown> {
    return this.#overLink(edge, async (socket) =>
      json((await exchange(socket, "GET", path, this.linkKey)).response),
    );
  }

  #overLink<T>({ region, admin }: RemoteEdge, use: (socket: Socket) => Promise<T>): Promise<T> {
    if (this.#trust.isRequired) return this.#atEdge(admin, `${admin.host}:${admin.port}`, region, use);
    return withDeadline((onReady) => connect(admin, () => onReady(null)), use);
  }

  async #atAnyEdge<T>(
    { region, relays = [] }: RegionalGroup,
    use: (socket: Socket) => Promise<T>,
    detour?: RelayDialer,
  ): Promise<T> {
    const now = monotonicNow();
    const ranked = relays.map((relay) => {
      const addressKey = `${relay.host}:${relay.port}`;
      const isAvoided = now < (this.#failedAt.get(addressKey) ?? Number.NEGATIVE_INFINITY) + avoidedForMs;
      return { relay, where: addressKey, rank: Number(isAvoided) + Math.random() };
    });
    let problem = `${region} has no edge`;
    for (const { relay, where: addressKey } of ranked.sort((a, b) => a.rank - b.rank)) {
      let socket: Socket | undefined;
      try {
        socket = await detour?.(isIPv6(relay.host) ? `[${relay.host}]:${relay.port}` : addressKey);
        return await this.#atEdge(socket ? { socket } : relay, addressKey, region, use);
      } catch (error) {
        socket?.destroy();
        this.#failedAt.set(addressKey, monotonicNow());
        problem = `through the edge at ${addressKey}: ${(error as Error).message}`;
      }
    }
    throw new Error(problem);
  }

  /** RELAY-1 */
  #atEdge<T>(
    relay: Address | { socket: Socket },
    addressKey: string,
    region: string,
    use: (socket: Socket) => Promise<T>,
  ): Promise<T> {
    const { credentials } = this.#trust;
    if (credentials === null)
      return Promise.reject(
        new Error('private instances need mutual TLS: see "holdfast security tls --help"'),
      );
    const expected = { topology: credentials.identity.topology, roles: ["edge" as const], regions: [region] };
    return withDeadline(
      (onReady) => this.#servers.greet(relay, addressKey, credentials, expected, onReady),
      use,
    );
  }
}

/** Opens a connection and uses it. A failure or the deadline closes it. */
function withDeadline<T>(
  open: (onReady: (refusal: Error | null) => void) => Socket,
  use: (socket: Socket) => Promise<T>,
): Promise<T> {
  return new Promise((resolve, reject) => {
    const fail = (error: Error) => {
      clearTimeout(timer);
      socket.destroy();
      reject(error);
    };
    const timer = setTimeout(
      () => fail(Object.assign(new Error(`no response within ${relayWithinMs} ms`), { code: "ETIMEDOUT" })),
      relayWithinMs,
    );
    const socket = open((refusal) => {
      if (refusal) return fail(refusal);
      use(socket).then((result) => {
        clearTimeout(timer);
        resolve(result);
      }, fail);
    });
    socket.setNoDelay(true).setKeepAlive(true, 10_000).on("error", fail);
  });
}

function exchange(
  socket: Socket,
  method: string,
  path: string,
  linkKey = "",
): Promise<{ response: IncomingMessage }> {
  return new Promise((resolve, reject) => {
    const onResponse = (response: IncomingMessage) => resolve({ response });
    request({
      method,
      path,
      headers: { host: "edge", "x-holdfast-link-key": linkKey },
      createConnection: () => socket,
    })
      .on("response", onResponse)
      .on("connect", onResponse)
      .on("error", reject)
      .end();
  });
}
