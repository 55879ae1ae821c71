/**
 * Drops packets between lab sites for a limited time, using nftables.
 *
 * - Packets are dropped at the receiver. The sender's kernel would notice a local drop, unlike a real loss.
 * - The kernel expires each entry after its timeout, even if the lab, its reaper and this command have died.
 */
import type { NetworkSite } from "./site.ts";
import { runTool } from "./tool.ts";

/** One direction of the link between two sites. */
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

export function installFilter(site: NetworkSite): void {
  nft(
    site,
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

/** Takes effect before it returns, and expires after `forMs`. Replaces an existing entry for the same direction. */
export function dropPackets(directions: readonly Direction[], rule: DropRule, forMs: number): void {
  const timeout = `timeout ${Math.max(1, Math.round(forMs))}ms`;
  for (const [to, inbound] of Map.groupBy(directions, (direction) => direction.to)) {
    const lines: string[] = [];
    for (const { from } of inbound) {
      // Added, deleted and added again, because an existing element would keep its old timeout.
      const upsertElement = (set: string, key: string) =>
        lines.push(
          `add element ${table} ${set} { ${key} timeout 1h }`,
          `delete element ${table} ${set} { ${key} }`,
          `add element ${table} ${set} { ${key} ${timeout} }`,
        );
      if (rule.kind === "all" && rule.port === null) upsertElement("cut", from.address);
      else if (rule.kind === "all") upsertElement("cut_port", `${from.address} . ${rule.port}`);
      else {
        // Each loss rate has its own set and chain, so that two different rates on one direction both apply.
        const permille = Math.round(rule.percent * 10);
        const [set, chain] = [`lossy_${permille}`, `${table} loss_${permille}`];
        lines.push(
          `add set ${table} ${set} { type ipv4_addr; flags timeout; }`,
          `add chain ${chain} { type filter hook prerouting priority -300; policy accept; }`,
          `flush chain ${chain}`,
          `add rule ${chain} ip saddr @${set} numgen random mod 1000 < ${permille} counter drop`,
        );
        upsertElement(set, from.address);
      }
    }
    nft(to, `${lines.join("\n")}\n`);
  }
}

/** Removes all entries at once. */
export function heal(sites: readonly NetworkSite[]): void {
  for (const site of sites)
    nft(
      site,
      setsOf(site)
        .map(({ name }) => `flush set ${table} ${name}\n`)
        .join(""),
    );
}

/** Returns the number of entries in effect at the site. */
export function countDropRules(site: NetworkSite): number {
  return setsOf(site).reduce((sum, { elem }) => sum + (elem?.length ?? 0), 0);
}

interface FilterSet {
  readonly name: string;
  readonly elem?: readonly unknown[];
}

function setsOf(site: NetworkSite): readonly FilterSet[] {
  const list = runTool("nsenter", [...site.prefix.slice(1), "nft", "-j", "list", "ruleset"]);
  const { nftables } = JSON.parse(list) as { nftables: readonly { readonly set?: FilterSet }[] };
  return nftables.flatMap(({ set }) => set ?? []);
}

function nft(site: NetworkSite, script: string): void {
  runTool("nsenter", [...site.prefix.slice(1), "nft", "-f", "-"], { input: script });
}
