/** Renders the nftables rules of one host. They guard only Holdfast's own ports, so they cannot break SSH, ICMPv6 or DHCP. */
import { invitationPortOffset, type Listener } from "../../agent/process/listeners.ts";

/** IPv4 and IPv6 addresses and CIDR ranges. Without `clients`, the SQL and TCP listeners stay open. */
export type Sources = Readonly<Record<"hosts" | "operators" | "clients", readonly string[]>>;

export function firewallRules(listeners: readonly Listener[], sources: Sources): string {
  const isOpen = ({ audience }: Listener) =>
    audience === "public" || (audience === "clients" && sources.clients.length === 0);
  const portsOf = (isWanted: (listener: Listener) => boolean) =>
    listeners.filter(isWanted).map(({ port }) => port);
  const agent = portsOf(({ process }) => process === "the agent");
  const guarded = [...portsOf((one) => !isOpen(one)), ...agent.map((port) => port + invitationPortOffset)];
  const sets = (["hosts", "operators", "clients"] as const).flatMap((audience) =>
    (["ip", "ip6"] as const).flatMap((family) => {
      const members = sources[audience].filter((source) => source.includes(":") === (family === "ip6"));
      return members.length === 0 ? [] : { audience, family, name: family.replace("ip", audience), members };
    }),
  );
  const rule = (source: string, protocol: string, ports: readonly number[], verdict: string) =>
    ports.length === 0
      ? []
      : [`    ${source}${protocol} dport ${setOf(ports.toSorted((a, b) => a - b))} ${verdict}`];
  return [
    "table inet holdfast",
    "delete table inet holdfast",
    ...sets.map(({ name, members }) => `define ${name} = ${setOf(members)}`),
    "table inet holdfast {",
    "  chain input {",
    "    type filter hook input priority 0; policy accept;",
    "    iif lo accept",
    ...sets.flatMap(({ audience, family, name }) => {
      const source = `${family} saddr $${name} `;
      return audience === "hosts"
        ? [...rule(source, "tcp", guarded, "accept"), ...rule(source, "udp", agent, "accept")]
        : rule(
            source,
            "tcp",
            portsOf((one) => one.audience === audience),
            "accept",
          );
    }),
    ...rule("", "tcp", guarded, "drop"),
    ...rule("", "udp", agent, "drop"),
    "  }",
    "}",
    "",
  ].join("\n");
}

const setOf = (members: readonly (string | number)[]) => `{ ${[...new Set(members)].join(", ")} }`;
