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
  const [response, own] = await Promise.all([
    queryDnsServer({ server: parent, name: domain, type: "NS" }),
    source && queryDnsServer({ server: source, name: domain, type: "NS" }),
  ]);
  if (response.kind === "silent")
    return [
      measurement(
        "dns-delegation",
        `${domain}: delegation`,
        `${formatAddress(parent)}: ${response.because}`,
        {
          fit: "problem",
          fits: "an answer",
          advice: "name a DNS server of the parent zone with --parent",
        },
      ),
    ];
  const serversIn = (records: readonly DnsRecord[]) =>
    records.filter(({ type, name }) => type === "NS" && name === domain);
  const found = serversIn([...response.answers, ...response.authority]);
  const delegation: Delegation = {
    zone,
    found: found.map(({ text }) => text),
    ttlSeconds: Math.max(0, ...found.map(({ ttlSeconds }) => ttlSeconds)),
    own: serversIn(own?.kind === "answer" ? own.answers : []).map(({ text }) => text),
    glue: response.additional,
  };
  const lines = [serversLine(delegation), ...(found.length > 0 ? [glueLine(delegation)] : [])];
  if (source === null) return lines;
  const [keys, dsRecords] = await Promise.all([
    queryZoneKeys(source, domain),
    delegationKeysAt(domain, parent),
  ]);
  const signing = signingLine({ domain, isWanted: dnssec !== undefined, keys, parents: dsRecords });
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
  const configured = [
    ...servers.map(({ name }) => `${name}.${domain}`),
    ...secondaries.flatMap(({ name }) => (name === undefined ? [] : [name])),
  ];
  const expected = [...new Set([...configured, ...own])].sort();
  const subject = `${domain}: delegation`;
  const fits = `NS ${expected.filter((name) => configured.includes(name) || found.includes(name)).join(", ")}`;
  const measured = found.length === 0 ? "there is none" : `NS ${found.toSorted().join(", ")}`;
  const missing = expected.filter((name) => !found.includes(name));
  const unexpected = found.filter((name) => !expected.includes(name));
  const numbers = { ttlSeconds };
  if (missing.length === 0 && unexpected.length === 0) {
    const summary = `${measured}; resolvers cache it for ${describeSpan(1000 * ttlSeconds)}`;
    return measurement("dns-delegation", subject, summary, { fit: "ok", fits, advice: "" }, numbers);
  }
  const recordsOf = (names: readonly string[]) => names.map((name) => `${domain}. NS ${name}.`).join("; ");
  const fromFile = missing.filter((name) => !configured.includes(name));
  const lacking = missing.filter((name) => configured.includes(name));
  const glue = found.length === 0 ? `; ${glueOf(servers, domain)}` : "";
  const advice = [
    ...(lacking.length > 0 ? [`add to the parent zone: ${recordsOf(lacking)}${glue}`] : []),
    ...(fromFile.length > 0
      ? [
          `remove the NS record of ${fromFile.join(", ")} from the zone file; if that server has a copy of this zone, add ${recordsOf(fromFile)} to the parent zone instead`,
        ]
      : []),
    ...(unexpected.length > 0
      ? [`remove from the parent zone: ${recordsOf(unexpected)}, since this zone has no such server`]
      : []),
  ].join("; ");
  const isReached = found.some((name) => expected.includes(name));
  return measurement(
    "dns-delegation",
    subject,
    measured,
    { fit: isReached ? "warning" : "problem", fits, advice },
    numbers,
  );
}

export function glueLine({ zone, glue }: Delegation): Diagnostic {
  const { domain, servers } = zone;
  const subject = `${domain}: glue`;
  const fits = "the addresses of the topology";
  const compared = servers.map(({ name, addresses }) => {
    const host = `${name}.${domain}`;
    const published = glue.filter((record) => record.name === host).map(({ text }) => text);
    const isIn = (all: readonly string[], one: string) => all.some((each) => isSameIp(each, one));
    return {
      host,
      told: published,
      wrong: published.filter((address) => !isIn(addresses, address)),
      missing: addresses.filter((address) => !isIn(published, address)),
    };
  });
  const advice = `the parent zone must have: ${glueOf(servers, domain)}`;
  const wrong = compared.filter((each) => each.told.length === 0 || each.wrong.length > 0);
  const measured = wrong.map(
    ({ host, told: published }) =>
      `${host} ${published.length === 0 ? "has no address" : `is ${published.join(", ")}`}`,
  );
  if (wrong.length > 0)
    return measurement("dns-glue", subject, measured.join("; "), { fit: "problem", fits, advice });
  const incomplete = compared.filter(({ missing }) => missing.length > 0);
  if (incomplete.length > 0) {
    const text = incomplete.map(({ host, missing }) => `${host} lacks ${missing.join(", ")}`).join("; ");
    return measurement("dns-glue", subject, text, { fit: "warning", fits, advice });
  }
  return measurement("dns-glue", subject, "the addresses of all servers", { fit: "ok", fits, advice: "" });
}

function glueOf(servers: DnsZone["servers"], domain: string): string {
  const records = servers.flatMap(({ name, addresses }) =>
    addresses.map((ip) => `${name}.${domain}. ${ip.includes(":") ? "AAAA" : "A"} ${ip}`),
  );
  return records.join("; ");
}

async function delegationKeysAt(domain: string, parent: Address): Promise<readonly DnsRecord[]> {
  const response = await queryDnsServer({ server: parent, name: domain, type: "DS" });
  return response.kind === "answer" ? response.answers.filter(({ type }) => type === "DS") : [];
}
