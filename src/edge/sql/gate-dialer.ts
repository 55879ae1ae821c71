/**
 * Connections of an edge to gates: over TLS to those on other hosts, as soon as every process speaks it, and in memory to
 * those of the same process.
 *
 * - Nothing of a client is sent before the gate has shown the certificate of an edge in the writer's region.
 * - A greeting goes before the handshake, so that a gate tells edges from clients that speak TLS themselves.
 * - GATETLS-3. Sessions that were open before every process spoke TLS go over to it when they are at rest.
 * - GATETLS-4. Sessions over connections with a certificate of a retired authority go over to others as soon as they have nothing under way.
 *   What is left ends a minute later.
 */

import { connect as connectPlain, type Socket } from "node:net";
import type { RegionName } from "../../core/model/id.ts";
import type { SpanMs } from "../../core/model/time.ts";
import type { Address } from "../../core/model/topology.ts";
import { KnownServers } from "../../host/trust/known-servers.ts";
import type { LiveTrust } from "../../host/trust/live-trust.ts";
import type { Expected } from "../../host/trust/peer.ts";
import { connectWithSlab, type OnBytes } from "../clients/slab.ts";
import { announce } from "../telemetry/own-log.ts";
import { LocalSocket } from "./local-socket.ts";

/** GATETLS-4. Shorter: thousands of sessions have no time to go over. */
export const retiredForMs: SpanMs = 60_000;

const loopback = /^(?:localhost|127(?:\.\d+){3}|::1)$/;

/** No start-up packet begins so, and no heartbeat. */
const greeting = Buffer.from("HOLDFAST-TLS\n");

/** What follows the greeting; null: it is another one's. */
export function handshakeIn(first: Buffer): Buffer | null {
  const isOurs = first.subarray(0, greeting.length).equals(greeting);
  return isOurs ? first.subarray(greeting.length) : null;
}

/** Finds the gate of this process that listens at an address. */
export type LocalGates = (address: Address) => { admit(client: Socket): void } | undefined;

export class GateDialer {
  readonly #localGates: LocalGates;
  readonly #trust: LiveTrust;
  readonly #region: RegionName;
  readonly #listeners = new Set<() => void>();
  readonly #gates: KnownServers;

  constructor(trust: LiveTrust, region: RegionName, localGates: LocalGates = () => undefined) {
    this.#localGates = localGates;
    this.#trust = trust;
    this.#region = region;
    this.#gates = new KnownServers(trust, retiredForMs);
    trust.onChange(() => {
      for (const listener of this.#listeners) listener();
    });
  }

  /** Certificates, or whether TLS is spoken, have changed. Returns how to end that. */
  onChange(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  /** Whether this process runs the gate. */
  isOwn(gate: Address): boolean {
    return this.#localGates(gate) !== undefined;
  }

  /** Whether the gate may be on another host. A region can have several. */
  isRemote(gate: Address, region: RegionName): boolean {
    return region !== this.#region || !(loopback.test(gate.host) || this.isOwn(gate));
  }

  isEncryptedTo(gate: Address, region: RegionName): boolean {
    return this.#trust.credentials !== null && this.#trust.isRequired && this.isRemote(gate, region);
  }

  /** `region`: of the gate. `onReady`: from now on it may be written to. */
  connect({ host, port }: Address, region: RegionName, onBytes: OnBytes, onReady: () => void): Socket {
    const isEncrypted = this.isEncryptedTo({ host, port }, region);
    const local = isEncrypted ? undefined : this.#localGates({ host, port });
    if (local !== undefined) {
      const [near, far] = LocalSocket.pair();
      local.admit(far);
      setImmediate(() => near.destroyed || onReady());
      return near.on("data", onBytes);
    }
    const { credentials } = this.#trust;
    if (credentials === null || !isEncrypted)
      return connectWithSlab({ host, port, noDelay: true, allowHalfOpen: true }, onBytes).on(
        "connect",
        onReady,
      );
    const where = `${host}:${port}`;
    const carrier = connectPlain({ host, port, noDelay: true, allowHalfOpen: true });
    carrier.write(greeting);
    const { topology } = credentials.identity;
    const expected: Expected = { topology, roles: ["edge"], regions: [region] };
    const socket = this.#gates.greet({ socket: carrier }, where, credentials, expected, (error) => {
      if (error === null) return onReady();
      announce({ event: "gate-refused", gate: where, because: error.message });
      socket.destroy(error);
    });
    return socket.on("data", onBytes);
  }
}
