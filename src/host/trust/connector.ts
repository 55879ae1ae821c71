/**
 * Adapts the TLS dialer to an HTTP client, which requests a socket without knowing whether it is encrypted.
 */
import type { Socket } from "node:net";
import { Dialer } from "./dial.ts";
import type { ClientTrust } from "./known-servers.ts";
import type { ExpectedPeer } from "./peer.ts";

interface ConnectTarget {
  readonly hostname: string;
  readonly port: string;
}

type OnSocket = (...outcome: [error: Error, socket: null] | [error: null, socket: Socket]) => void;

/** undici's connector signature. */
export type Connector = (target: ConnectTarget, onSocket: OnSocket) => void;

/** A dialer listens to its trust for good, so all connectors of a trust share one. */
const dialers = new WeakMap<ClientTrust, Dialer>();

/** `expectedAt` returns the identity that the peer at an address must have. */
export function connectorTo(
  trust: ClientTrust,
  timeoutMs: number,
  expectedAt: (host: string, port: number) => ExpectedPeer,
): Connector {
  const dialer = dialers.get(trust) ?? new Dialer(trust);
  dialers.set(trust, dialer);
  return ({ hostname, port }, onSocket) => {
    // A URL writes an IPv6 address in brackets.
    const address = { host: hostname.replace(/^\[|\]$/g, ""), port: Number(port) };
    dialer.dial(address, expectedAt(address.host, address.port), timeoutMs, (error, socket) =>
      socket === null ? onSocket(error as Error, null) : onSocket(null, socket),
    );
  };
}
