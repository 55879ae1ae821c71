/** Doctor's checks of a domain's delegation: the NS, glue and DS records in the parent zone. */

import { type DnsRecord, queryDnsServer, queryZoneKeys } from "../../adapters/adapters.ts";
import { formatAddress } from "../../core/config/decoding/units.ts";
import type { Diagnostic } from "../../core/model/diagnostic.ts";
import { describeSpan } from "../../core/model/primitives/describe.ts";
import type { Address, DnsZone } from "../../core/model/topology.ts";
import { isSameIp } from "../../core/model/traffic/network.ts";
import { measurement } from "../output/measurement.ts";
import { signingLine } from "./signing-line.ts";

/** `source` is a responding Holdfast DNS server, or null if none responds. */
export async function delegationLines(
  zone: DnsZone,
  parent: Address,
  source: Address | null,
): Promise<readonly Diagnostic[]> {
  const { domain, dnssec } = zone;
  const [told, own] = await Promise.all([
    queryDnsServer({ server: parent, name: domain, type: "NS" }),
    source && queryDnsServer({ server: source, name: domain, type: "NS" }),
  ]);
  if (told.kind === "silent")
    return [
      measurement("dns-delegation", `${domain}: delegation`, `${formatAddress(parent)}: ${told.because}`, {
        fit: "problem",
        fits: "an answer",
        advice: "name a DNS server of the parent zone with --parent",
      }),
    ];
  const serversIn = (records: readonly DnsRecord[]) =>
    records.filter(({ type, name }) => type === "NS" && name === domain);
  const found = serversIn([...told.answers, ...told.authority]);
  const delegation: Delegation = {
    zone,
    found: found.map(({ text }) => text),
    ttlSeconds: Math.max(0, ...found.map(({ ttlSeconds }) => ttlSeconds)),
    own: serversIn(own?.kind === "answer" ? own.answers : []).map(({ text }) => text),
    glue: told.additional,
  };
  const lines = [serversLine(delegation), ...(found.length > 0 ? [glueLine(delegation)] : [])];
  if (source === null) return lines;
  const [keys, parents] = await Promise.all([
    queryZoneKeys(source, domain),
    delegationKeysAt(domain, parent),
  ]);
  const signing = signingLine({ domain, isWanted: dnssec !== undefined, keys, parents });
  return signing ? [...lines, signing] : lines;
}

export interface Delegation {
  readonly zone: Pick<DnsZone, "domain" | "servers" | "secondaries">;
  /** `found` lists the NS records in the parent zone, and `own` those in the zone itself. */
  readonly found: readonly string[];
  readonly own: readonly string[];
  readonly ttlSeconds: number;
  readonly glue: readonly Pick<DnsRecord, "name" | "text">[];
}

export function serversLine({ zone, found, own, ttlSeconds }: Delegation): Diagnostic {
  const { domain, servers, secondaries = [] } = zone;
  const ours = [
    ...servers.map(({ name }) => `${name}.${domain}`),
    ...secondaries.flatMap(({ name }) => (name === undefined ? [] : [name])),
  ];
  const expected = [...new Set([...ours, ...own])].sort();
  const what = `${domain}: delegation`;
  const fits = `NS ${expected.filter((name) => ours.includes(name) || found.includes(name)).join(", ")}`;
  const measured = found.length === 0 ? "there is none" : `NS ${found.toSorted().join(", ")}`;
  const missing = expected.filter((name) => !found.includes(name));
  const strange = found.filter((name) => !expected.includes(name));
  const numbers = { ttlSeconds };
  if (missing.length === 0 && strange.length === 0) {
    const kept = `${measured}; resolvers cache it for ${describeSpan(1000 * ttlSeconds)}`;
    return measurement("dns-delegation", what, kept, { fit: "ok", fits, advice: "" }, numbers);
  }
  const recordsOf = (names: readonly string[]) => names.map((name) => `${domain}. NS ${name}.`).join("; ");
  const fromFile = missing.filter((name) => !ours.includes(name));
  const lacking = missing.filter((name) => ours.includes(name));
  const glue = found.length === 0 ? `; ${glueOf(servers, domain)}` : "";
  const advice = [
    ...(lacking.length > 0 ? [`add to the parent zone: ${recordsOf(lacking)}${glue}`] : []),
    ...(fromFile.length > 0
      ? [
          `remove the NS record of ${fromFile.join(", ")} from the zone file; if that server has a copy of this zone, add ${recordsOf(fromFile)} to the parent zone instead`,
        ]
      : []),
    ...(strange.length > 0
      ? [`remove from the parent zone: ${recordsOf(strange)}, since this zone has no such server`]
      : []),
  ].join("; ");
  const isReached = found.some((name) => expected.includes(name));
  return measurement(
    "dns-delegation",
    what,
    measured,
    { fit: isReached ? "warning" : "problem", fits, advice },
    numbers,
  );
}

export function glueLine({ zone, glue }: Delegation): Diagnostic {
  const { domain, servers } = zone;
  const what = `${domain}: glue`;
  const fits = "the addresses of the topology";
  const compared = servers.map(({ name, addresses }) => {
    const host = `${name}.${domain}`;
    const told = glue.filter((record) => record.name === host).map(({ text }) => text);
    const isIn = (all: readonly string[], one: string) => all.some((each) => isSameIp(each, one));
    return {
      host,
      told,
      wrong: told.filter((address) => !isIn(addresses, address)),
      missing: addresses.filter((address) => !isIn(told, address)),
    };
  });
  const advice = `the parent zone must have: ${glueOf(servers, domain)}`;
  const wrong = compared.filter((each) => each.told.length === 0 || each.wrong.length > 0);
  const measured = wrong.map(
    ({ host, told }) => `${host} ${told.length === 0 ? "has no address" : `is ${told.join(", ")}`}`,
  );
  if (wrong.length > 0)
    return measurement("dns-glue", what, measured.join("; "), { fit: "problem", fits, advice });
  const partly = compared.filter(({ missing }) => missing.length > 0);
  if (partly.length > 0) {
    const text = partly.map(({ host, missing }) => `${host} lacks ${missing.join(", ")}`).join("; ");
    return measurement("dns-glue", what, text, { fit: "warning", fits, advice });
  }
  return measurement("dns-glue", what, "the addresses of all servers", { fit: "ok", fits, advice: "" });
}

function glueOf(servers: DnsZone["servers"], domain: string): string {
  const records = servers.flatMap(({ name, addresses }) =>
    addresses.map((ip) => `${name}.${domain}. ${ip.includes(":") ? "AAAA" : "A"} ${ip}`),
  );
  return records.join("; ");
}

async function delegationKeysAt(domain: string, parent: Address): Promise<readonly DnsRecord[]> {
  const told = await queryDnsServer({ server: parent, name: domain, type: "DS" });
  return told.kind === "answer" ? told.answers.filter(({ type }) => type === "DS") : [];
}
