/**
 * Connections of an edge to gates: over TLS to those on other hosts, as soon as every process supports it, and in memory to those of
 * the same process. While the link to a gate's region is bad, they pass through the edge of a third region.
 *
 * - No client data is sent before the gate has presented the certificate of an edge in the expected region.
 * - A greeting goes before the handshake, so that a gate can distinguish edges from clients that speak TLS themselves.
 * - GATETLS-3. Sessions that were opened before every process supported TLS move to a TLS connection when they are idle.
 * - GATETLS-4. Sessions whose connection uses a certificate of a retired CA move to a new connection as soon as they are idle. The
 *   remaining connections are closed a minute later.
 */

import { connect as connectPlain, type Socket } from "node:net";
import { type Duplex, duplexPair } from "node:stream";
import { TLSSocket } from "node:tls";
import type { RegionName } from "../../core/model/id.ts";
import type { SpanMs } from "../../core/model/time.ts";
import type { Address } from "../../core/model/topology.ts";
import { authorityOfAddress } from "../../core/traffic/distance/sites.ts";
import { KnownServers } from "../../host/trust/known-servers.ts";
import type { LiveTrust } from "../../host/trust/live-trust.ts";
import type { ExpectedPeer } from "../../host/trust/peer.ts";
import { reset } from "../clients/reset.ts";
import { connectWithSharedBuffer, type OnBytes } from "../clients/shared-read-buffer.ts";
import type { Path, Paths } from "../links/paths.ts";
import { logEvent } from "../telemetry/process-log.ts";
import { LocalSocket } from "./local-socket.ts";
import { shareReadBuffer } from "./protocol/tls-reads.ts";
import { overTunnel } from "./tunnel-socket.ts";

/** GATETLS-4. How long connections of a retired CA stay open. Thousands of sessions need this long to move. */
export const retiredCaGraceMs: SpanMs = 60_000;

/** The additional connect timeout for a tunnel, which takes three round trips to its relay, and one from there. */
const tunnelConnectMs: SpanMs = 1500;

const loopback = /^(?:localhost|127(?:\.\d+){3}|::1)$/;

/** No startup packet or heartbeat begins with these bytes. */
const greeting = Buffer.from("HOLDFAST-TLS\n");

/** Returns the bytes after the TLS greeting, or null if `firstBytes` does not begin with that greeting. */
export function handshakeIn(firstBytes: Buffer): Buffer | null {
  const hasGreeting = firstBytes.subarray(0, greeting.length).equals(greeting);
  return hasGreeting ? firstBytes.subarray(greeting.length) : null;
}

/** Finds the gate of this process that listens at an address. */
export type LocalGates = (address: Address) => { admit(client: Socket): void } | undefined;

export class GateDialer {
  readonly #localGates: LocalGates;
  readonly #trust: LiveTrust;
  readonly #region: RegionName;
  readonly #listeners = new Set<() => void>();
  readonly #gates: KnownServers;
  readonly #paths: Paths | null;
  /** The open connections to other regions. */
  readonly #remote = new Map<Socket, { path: Path; authority: string; region: RegionName }>();

  constructor(
    trust: LiveTrust,
    region: RegionName,
    localGates: LocalGates = () => undefined,
    paths: Paths | null = null,
  ) {
    this.#paths = paths;
    this.#localGates = localGates;
    this.#trust = trust;
    this.#region = region;
    this.#gates = new KnownServers(trust, retiredCaGraceMs);
    paths?.onChange(() => {
      for (const socket of [...this.#remote.keys()]) if (this.#pathStatus(socket) === "broken") reset(socket);
      for (const listener of this.#listeners) listener();
    });
    trust.onChange(() => {
      for (const listener of this.#listeners) listener();
    });
  }

  /** `listener` is called when `isOutdated` may have changed. Returns the function that removes it. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Whether this process runs the gate. */
  isInProcess(gate: Address): boolean {
    return this.#localGates(gate) !== undefined;
  }

  /** Whether the gate may be on another host. A region can have several. */
  isRemote(gate: Address, region: RegionName): boolean {
    return region !== this.#region || !(loopback.test(gate.host) || this.isInProcess(gate));
  }

  isSilent(region: RegionName, forMs?: SpanMs): boolean {
    return this.#paths?.isSilent(region, forMs) ?? false;
  }

  isEncryptedTo(gate: Address, region: RegionName): boolean {
    return this.#trust.credentials !== null && this.#trust.isRequired && this.isRemote(gate, region);
  }

  /** Whether a session should move to a new connection once it is idle: for TLS (GATETLS-3), or for a better path. */
  isOutdated(socket: Socket, gate: Address, region: RegionName): boolean {
    return (
      this.#pathStatus(socket) !== "current" ||
      (!(socket instanceof TLSSocket) && this.isEncryptedTo(gate, region))
    );
  }

  /** How much longer than usual a new connection to the gate may take. */
  extraConnectMs(gate: Address): SpanMs {
    return this.#paths?.pathTo(authorityOfAddress(gate)) ? tunnelConnectMs : 0;
  }

  /** A connection without TLS on the current path, for heartbeats and probes. */
  connectPlain(gate: Address): Socket {
    const tunnel = this.#tunnelTo(gate);
    return tunnel ? overTunnel(LocalSocket.pair(), tunnel) : connectPlain({ ...gate, noDelay: true });
  }

  /** Connects to a gate in `region`. `onReady` is called once the socket accepts writes. */
  connect(gate: Address, region: RegionName, onBytes: OnBytes, onReady: () => void): Socket {
    const socket = this.#open(gate, region, onBytes, onReady);
    if (this.#paths === null || region === this.#region) return socket;
    const authority = authorityOfAddress(gate);
    this.#remote.set(socket, { path: this.#paths.pathTo(authority), authority, region });
    return socket.once("close", () => this.#remote.delete(socket));
  }

  #pathStatus(socket: Socket): ReturnType<Paths["statusOf"]> {
    const connection = this.#remote.get(socket);
    return connection && this.#paths
      ? this.#paths.statusOf(connection.path, connection.authority, connection.region)
      : "current";
  }

  #tunnelTo(gate: Address): Promise<Socket> | undefined {
    const authority = authorityOfAddress(gate);
    const relay = this.#paths?.pathTo(authority);
    return relay ? this.#paths?.tunnel(relay, authority) : undefined;
  }

  #open({ host, port }: Address, region: RegionName, onBytes: OnBytes, onReady: () => void): Socket {
    const isEncrypted = this.isEncryptedTo({ host, port }, region);
    const local = isEncrypted ? undefined : this.#localGates({ host, port });
    if (local !== undefined) {
      const [edgeEnd, gateEnd] = LocalSocket.pair();
      local.admit(gateEnd);
      setImmediate(() => edgeEnd.destroyed || onReady());
      return edgeEnd.on("data", onBytes);
    }
    const { credentials } = this.#trust;
    const tunnel = this.#tunnelTo({ host, port });
    const options = { host, port, noDelay: true, allowHalfOpen: true };
    if (credentials === null || !isEncrypted) {
      const plain = tunnel
        ? overTunnel(LocalSocket.pair(), tunnel).on("data", onBytes)
        : connectWithSharedBuffer(options, onBytes);
      return plain.on("connect", onReady);
    }
    const authority = `${host}:${port}`;
    const transport: Duplex = tunnel ? overTunnel(duplexPair(), tunnel) : connectPlain(options);
    transport.write(greeting);
    const { topology } = credentials.identity;
    const expected: ExpectedPeer = { topology, roles: ["edge"], regions: [region] };
    const socket = this.#gates.greet({ socket: transport }, authority, credentials, expected, (error) => {
      if (error === null) return onReady();
      logEvent({ event: "gate-refused", gate: authority, because: error.message });
      socket.destroy(error);
    });
    return shareReadBuffer(socket).on("data", onBytes);
  }
}
