/**
 * Drops packets in the network, by source, destination and time.
 *
 * - A packet is dropped where it arrives, because the sender's kernel would notice a drop at its own end, and does not
 *   notice a real loss.
 * - The kernel ends each entry after its timeout, even if the lab, its reaper and this command are dead.
 */
import { groupBy } from "../../core/model/primitives/group-by.ts";
import type { NetworkSite } from "./site.ts";
import { runTool } from "./tool.ts";

/** One direction between two places. */
export interface Direction {
  readonly from: NetworkSite;
  readonly to: NetworkSite;
}

/** A `port` matches only packets to or from this TCP port at either end. Null matches all packets. */
export type DropRule =
  | { readonly kind: "all"; readonly port: number | null }
  /** More than 0 and at most 100. */
  | { readonly kind: "loss"; readonly percent: number };

const table = "inet holdfast";

export function installFilter(place: NetworkSite): void {
  nft(
    place,
    `add table ${table}
add set ${table} cut { type ipv4_addr; flags timeout; }
add set ${table} cut_port { type ipv4_addr . inet_service; flags timeout; }
add chain ${table} arriving { type filter hook prerouting priority -300; policy accept; }
add rule ${table} arriving ip saddr @cut counter drop
add rule ${table} arriving ip saddr . tcp dport @cut_port counter drop
add rule ${table} arriving ip saddr . tcp sport @cut_port counter drop
`,
  );
}

/** Takes effect before it returns, and ends after `forMs`. Replaces an existing entry for the same direction. */
export function dropPackets(directions: readonly Direction[], what: DropRule, forMs: number): void {
  const timeout = `timeout ${Math.max(1, Math.round(forMs))}ms`;
  for (const [to, own] of groupBy(directions, (direction) => direction.to)) {
    const lines: string[] = [];
    for (const { from } of own) {
      // Added, deleted and added again, because an existing element would keep its old timeout.
      const put = (set: string, key: string) =>
        lines.push(
          `add element ${table} ${set} { ${key} timeout 1h }`,
          `delete element ${table} ${set} { ${key} }`,
          `add element ${table} ${set} { ${key} ${timeout} }`,
        );
      if (what.kind === "all" && what.port === null) put("cut", from.address);
      else if (what.kind === "all") put("cut_port", `${from.address} . ${what.port}`);
      else {
        // Each share has its own set and chain, so that two shares on one direction add up.
        const permille = Math.round(what.percent * 10);
        const [set, chain] = [`lossy_${permille}`, `${table} loss_${permille}`];
        lines.push(
          `add set ${table} ${set} { type ipv4_addr; flags timeout; }`,
          `add chain ${chain} { type filter hook prerouting priority -300; policy accept; }`,
          `flush chain ${chain}`,
          `add rule ${chain} ip saddr @${set} numgen random mod 1000 < ${permille} counter drop`,
        );
        put(set, from.address);
      }
    }
    nft(to, `${lines.join("\n")}\n`);
  }
}

/** Removes all entries at once. */
export function heal(places: readonly NetworkSite[]): void {
  for (const place of places)
    nft(
      place,
      setsOf(place)
        .map(({ name }) => `flush set ${table} ${name}\n`)
        .join(""),
    );
}

/** Number of entries in effect at the place. */
export function countDropRules(place: NetworkSite): number {
  return setsOf(place).reduce((sum, { elem }) => sum + (elem?.length ?? 0), 0);
}

interface FilterSet {
  readonly name: string;
  readonly elem?: readonly unknown[];
}

function setsOf(place: NetworkSite): readonly FilterSet[] {
  const list = runTool("nsenter", [...place.prefix.slice(1), "nft", "-j", "list", "ruleset"]);
  const { nftables } = JSON.parse(list) as { nftables: readonly { readonly set?: FilterSet }[] };
  return nftables.flatMap(({ set }) => set ?? []);
}

function nft(place: NetworkSite, script: string): void {
  runTool("nsenter", [...place.prefix.slice(1), "nft", "-f", "-"], { input: script });
}
