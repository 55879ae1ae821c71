/** The peer of a client's connection, and whether the edge trusts its forwarding headers. */
import { BlockList, isIP, isIPv6, type Socket } from "node:net";

export type Scheme = "http" | "https";

/** Computed once per connection, for all its requests. */
export interface ClientPeer {
  readonly address: string;
  readonly scheme: Scheme;
  /** Whether the peer is a trusted balancer. The edge then keeps its `Forwarded` and `X-Forwarded-*` and appends to them. */
  readonly isTrusted: boolean;
  /** A trusted balancer has named the address, by the PROXY protocol. */
  readonly isProxied?: boolean;
  /** The address as a node of the `Forwarded` field (RFC 7239 section 6): IPv6 in brackets and quotes. */
  readonly node: string;
}

export class TrustedNetworks {
  readonly #list = new BlockList();
  readonly #isEmpty: boolean;

  /** `networks`: addresses and networks, such as `10.0.0.0/8` or `fd00::/8`. */
  constructor(networks: readonly string[]) {
    this.#isEmpty = networks.length === 0;
    for (const network of networks) {
      const [address = "", prefix] = network.split("/");
      const family = isIPv6(address) ? "ipv6" : "ipv4";
      if (prefix === undefined) this.#list.addAddress(address, family);
      else this.#list.addSubnet(address, Number(prefix), family);
    }
  }

  has(address: string): boolean {
    return (
      !this.#isEmpty && isIP(address) !== 0 && this.#list.check(address, isIPv6(address) ? "ipv6" : "ipv4")
    );
  }

  peer(remoteAddress: string | undefined, scheme: Scheme): ClientPeer {
    const address = unmapIpv4(remoteAddress ?? "unknown");
    const node = address.includes(":") ? `"[${address}]"` : address;
    return { address, scheme, isTrusted: this.has(address), node };
  }

  proxiedPeer(address: string, scheme: Scheme): ClientPeer {
    return { ...this.peer(address, scheme), isProxied: true };
  }

  /** The client's address: behind trusted balancers the last one in the chain that is not trusted. */
  clientOf(peer: ClientPeer, forwardedFor: string): string {
    if (forwardedFor === "") return peer.address;
    const chain = forwardedFor.split(",").map((each) => each.trim());
    return chain.findLast((each) => isIP(each) !== 0 && !this.has(each)) ?? peer.address;
  }
}

/** Whether `text` is a network, such as `10.0.0.0/8` or `fd00::/8`, or a single address. */
export function isNetwork(text: string): boolean {
  const [address = "", prefix, ...more] = text.split("/");
  const family = isIP(address);
  if (family === 0 || more.length > 0) return false;
  const bits = family === 4 ? 32 : 128;
  return prefix === undefined || (/^\d{1,3}$/.test(prefix) && Number(prefix) <= bits);
}

/** The local address that the client connected to, formatted for a Host header. */
export function localAuthorityOf({ localAddress = "localhost", localPort = 80 }: Socket): string {
  const address = unmapIpv4(localAddress);
  return `${address.includes(":") ? `[${address}]` : address}:${localPort}`;
}

/** Unwraps IPv4 addresses, which a listener on `::` sees as `::ffff:192.0.2.1`. */
function unmapIpv4(address: string): string {
  return address.startsWith("::ffff:") && isIP(address.slice(7)) === 4 ? address.slice(7) : address;
}
