/** The faults of the network by name: which places each one separates, and in which direction. */
import type { SpanMs } from "../../core/model/time.ts";
import { type Direction, dropPackets } from "../net/filter.ts";
import type { Network } from "../net/network.ts";
import type { NetworkSite } from "../net/site.ts";

export type Cut =
  /** Drops all packets to and from the region, as if it were gone. */
  | { readonly kind: "blackhole"; readonly region: string }
  /** Drops packets to the region; those from it arrive. */
  | { readonly kind: "cut-in"; readonly region: string }
  /** Drops packets from the region; those to it arrive. */
  | { readonly kind: "cut-out"; readonly region: string }
  /** Separates two regions from each other; all other places reach both. */
  | { readonly kind: "link"; readonly region: string; readonly to: string }
  /** Drops packets to one TCP port of the region from other regions. */
  | { readonly kind: "port"; readonly region: string; readonly port: number }
  /** Drops this share of the packets to and from the region. */
  | { readonly kind: "loss"; readonly region: string; readonly percent: number }
  /** Separates the region from clients elsewhere, and not from other regions. */
  | { readonly kind: "clients-cut"; readonly region: string };

/** The cuts that `holdfast lab` offers by hand. */
export const cutNames = ["blackhole", "cut-in", "cut-out", "link", "loss", "clients-cut"] as const;

/** Takes effect before it returns, and ends by itself. Returns a description for users. */
export function cut(network: Network, what: Cut, forMs: SpanMs): string {
  const all = { kind: "all", port: null } as const;
  const { region } = what;
  switch (what.kind) {
    case "blackhole":
      dropPackets(both(around(network, region)), all, forMs);
      return `${region} is cut off in both directions`;
    case "cut-in":
      dropPackets(around(network, region), all, forMs);
      return `${region} can send, but receives nothing`;
    case "cut-out":
      dropPackets(around(network, region).map(turned), all, forMs);
      return `${region} can receive, but nothing that it sends arrives`;
    case "link":
      dropPackets(both([{ from: placeOf(network, what.to), to: placeOf(network, region) }]), all, forMs);
      return `${region} and ${what.to} cannot reach each other`;
    case "port": {
      const others = around(network, region).filter(({ from }) => from !== network.clients);
      dropPackets(both(others), { kind: "all", port: what.port }, forMs);
      return `port ${what.port} of ${region} is unreachable from other regions; everything else works`;
    }
    case "loss":
      dropPackets(both(around(network, region)), { kind: "loss", percent: what.percent }, forMs);
      return `${region} loses ${what.percent} % of its packets in both directions`;
    case "clients-cut":
      dropPackets(both([{ from: network.clients, to: placeOf(network, region) }]), all, forMs);
      return `clients cannot reach ${region}; other regions can`;
    default:
      return what satisfies never;
  }
}

/** Cuts the hosts off from all other places, but not from one another. */
export function isolate(network: Network, hosts: readonly string[], forMs: SpanMs): void {
  const inbound = hosts
    .flatMap((host) => around(network, host))
    .filter(({ from }) => !hosts.includes(from.name));
  dropPackets(both(inbound), { kind: "all", port: null }, forMs);
}

/** Cuts a region off again and again. Each cut ends by itself, and the returned function prevents further ones. */
export function flap(
  network: Network,
  region: string,
  spans: Readonly<Record<"down" | "up" | "for", SpanMs>>,
): () => void {
  let timer: NodeJS.Timeout | undefined;
  const cutOnce = (leftMs: SpanMs) => {
    cut(network, { kind: "blackhole", region }, Math.min(spans.down, leftMs));
    const periodMs = spans.down + spans.up;
    if (periodMs < leftMs) timer = setTimeout(cutOnce, periodMs, leftMs - periodMs);
  };
  cutOnce(spans.for);
  return () => clearTimeout(timer);
}

/** The directions from all other places to the region. */
function around(network: Network, region: string): Direction[] {
  const to = placeOf(network, region);
  return [...network.regions, network.clients].filter((place) => place !== to).map((from) => ({ from, to }));
}

function both(directions: readonly Direction[]): Direction[] {
  return [...directions, ...directions.map(turned)];
}

function turned({ from, to }: Direction): Direction {
  return { from: to, to: from };
}

function placeOf(network: Network, region: string): NetworkSite {
  const found = network.regions.find(({ name }) => name === region);
  if (!found)
    throw new Error(
      `no region ${region}; known regions: ${network.regions.map(({ name }) => name).join(", ")}`,
    );
  return found;
}
