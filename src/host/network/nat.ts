/**
 * Hosts behind NAT. The topology has advertised addresses only, and two environment variables describe this host's side.
 *
 * `HOLDFAST_LISTEN=ADVERTISED=LOCAL,...`: processes listen on LOCAL instead of ADVERTISED, and connect to each other there. Many
 * gateways do not route a host's packets back to it, and PostgreSQL admits the gate only from its own host.
 *
 * `HOLDFAST_PEER_NETWORKS=CIDR,...`: source addresses of other hosts, where these are not their advertised addresses.
 */
import { isIP, Socket } from "node:net";
import { HoldfastError } from "../../core/model/error-code.ts";

/** The address to listen on for a host name or address of the topology. */
export function localHost(advertised: string): string {
  return parseListen(process.env.HOLDFAST_LISTEN).get(advertised.toLowerCase()) ?? advertised;
}

export const peerNetworks = () => parsePeerNetworks(process.env.HOLDFAST_PEER_NETWORKS);

/** Advertised host -> local address. Throws HOLDFAST_ADDRESS_UNUSABLE. */
export function parseListen(text = ""): ReadonlyMap<string, string> {
  return new Map(
    entriesOf(text.toLowerCase()).map((entry) => {
      const [advertised = "", local = "", ...rest] = entry.replace(/[[\]]/g, "").split("=");
      const isHost = isIP(advertised) !== 0 || /^[\w.-]+$/.test(advertised);
      if (isHost && isIP(local) !== 0 && rest.length === 0) return [advertised, local];
      throw new HoldfastError(
        "HOLDFAST_ADDRESS_UNUSABLE",
        `invalid entry "${entry}" in HOLDFAST_LISTEN: write the host as in the topology and a local IP address, without ports, such as 203.0.113.5=10.0.0.5`,
      );
    }),
  );
}

/** CIDR ranges; an address is a range of one. Throws HOLDFAST_ADDRESS_UNUSABLE. */
export function parsePeerNetworks(text = ""): readonly string[] {
  return entriesOf(text).map((entry) => {
    const [, address = "", bits] = /^([^/]+)(?:\/(\d+))?$/.exec(entry) ?? [];
    const bitsMax = isIP(address) === 4 ? 32 : 128;
    if (isIP(address) !== 0 && Number(bits ?? 0) <= bitsMax) return `${address}/${bits ?? bitsMax}`;
    throw new HoldfastError(
      "HOLDFAST_ADDRESS_UNUSABLE",
      `invalid entry "${entry}" in HOLDFAST_PEER_NETWORKS: write an IP address or a CIDR range, such as 10.244.0.0/16`,
    );
  });
}

const entriesOf = (text: string) => text.split(/[\s,]+/).filter(Boolean);

const loopbackFor: Readonly<Record<string, string>> = { "0.0.0.0": "127.0.0.1", "::": "::1" };

/**
 * Keeps this thread's TCP connections to its own advertised addresses on this host. Like the DNS cache, it hooks into Node so that it
 * covers every client library. TLS still verifies the advertised name. Without HOLDFAST_LISTEN it changes nothing.
 */
export function connectLocally(): void {
  const locals = parseListen(process.env.HOLDFAST_LISTEN);
  if (locals.size === 0) return;
  const translate = (argument: unknown): unknown => {
    // net.connect() passes its arguments as one array, which it marks with a symbol.
    if (Array.isArray(argument)) return Object.assign(argument, [translate(argument[0])]);
    if (typeof argument === "object" && argument !== null && "host" in argument)
      return { ...argument, host: translate(argument.host) };
    const local = typeof argument === "string" ? locals.get(argument.toLowerCase()) : undefined;
    return local === undefined ? argument : (loopbackFor[local] ?? local);
  };
  Socket.prototype.connect = new Proxy(Reflect.get(Socket.prototype, "connect"), {
    apply: (connect, socket, args) => Reflect.apply(connect, socket, args.map(translate)),
  });
}
