/**
 * Doctor's DNS checks: authoritative servers and their serials, secondaries, the delegation, and resolver
 * caches.
 */

import { type DnsResult, findParentServer, queryDnsServer } from "../../adapters/adapters.ts";
import { formatAddress } from "../../core/config/decoding/units.ts";
import type { Diagnostic } from "../../core/model/diagnostic.ts";
import type { Address, DnsZone, Topology } from "../../core/model/topology.ts";
import { dnsServerAddresses } from "../listener-addresses.ts";
import { formatLatency, measurement } from "../output/measurement.ts";
import { zoneFileLines } from "../topology/zone-file-lines.ts";
import { delegationLines } from "./delegation-lines.ts";
import { providerLines } from "./provider-lines.ts";
import { resolverLines } from "./resolver-lines.ts";
import { codeName } from "./response-code.ts";
import { updateLines } from "./update-lines.ts";

export interface DnsCheckOptions {
  readonly topology: Topology;
  /** The resolvers whose caches are checked. */
  readonly resolvers: readonly Address[];
  /** A DNS server of the parent zone. If null, it is looked up through the first resolver. */
  readonly parent: Address | null;
}

export async function dnsLines({
  topology,
  resolvers,
  parent,
}: DnsCheckOptions): Promise<readonly Diagnostic[]> {
  const zones = await Promise.all(
    (topology.dnsZones ?? []).map(async (zone) => {
      const servers = await Promise.all(zone.servers.map((server) => probeServer(topology, zone, server)));
      const newest = newestOf(servers.map(({ serial }) => serial));
      const source = servers.find(({ serial }) => serial !== null && serial === newest)?.at ?? null;
      const [resolver] = resolvers;
      const parentServer =
        parent ?? (resolver && source ? await findParentServer(resolver, zone.domain) : null);
      const updated = zone.servers.length === 0 ? (zone.updates?.[0]?.address ?? null) : null;
      return [
        ...zoneFileLines(zone),
        ...servers.map((server) => serverLine(zone, server, newest)),
        ...(await Promise.all((zone.secondaries ?? []).map((each) => secondaryLine(zone, each, source)))),
        ...(await updateLines(zone)),
        ...(await providerLines(topology, zone)),
        ...(parentServer && zone.servers.length > 0 ? await delegationLines(zone, parentServer, source) : []),
        ...(
          await Promise.all(
            resolvers.map((resolver) => resolverLines(topology, zone, resolver, source ?? updated)),
          )
        ).flat(),
      ];
    }),
  );
  return zones.flat();
}

interface ServerProbe {
  readonly name: string;
  readonly edge: string;
  /** The first address that responded, or else the listen address. */
  readonly at: Address;
  readonly serial: number | null;
  readonly response: DnsResult;
  readonly overTcp: DnsResult;
  /** Published addresses at which the server does not respond. */
  readonly closed: readonly Address[];
}

async function probeServer(
  topology: Topology,
  { domain }: DnsZone,
  server: DnsZone["servers"][number],
): Promise<ServerProbe> {
  const edge = topology.edges.find((one) => one.name === server.edge);
  const listen = edge?.dns?.listen ?? { host: server.addresses[0] ?? "", port: 53 };
  const addresses = edge ? dnsServerAddresses(topology, edge, server, listen) : [listen];
  const results = await Promise.all(
    addresses.map(async (at) => ({
      at,
      told: await queryDnsServer({ server: at, name: domain, type: "SOA" }),
    })),
  );
  const silent = { kind: "silent", because: "it has no address" } as const;
  const { at, told: response } = results.find((each) => serialIn(each.told) !== null) ??
    results[0] ?? { at: listen, told: silent };
  const overTcp = await queryDnsServer({ server: at, name: domain, type: "SOA", overTcp: true });
  const closed = results
    .filter((each) => each.at !== at && serialIn(each.told) === null)
    .map((each) => each.at);
  const isPublished = ({ host, port }: Address) => port === 53 && server.addresses.includes(host);
  return {
    name: server.name,
    edge: server.edge,
    at,
    serial: serialIn(response),
    response,
    overTcp,
    closed: closed.filter(isPublished),
  };
}

function serialIn(response: DnsResult): number | null {
  const soa = response.kind === "answer" && response.isAuthoritative ? response.answers[0] : undefined;
  return soa?.type === "SOA" ? Number(soa.text) : null;
}

function whyNoSerial(response: DnsResult): string {
  if (response.kind === "silent") return response.because;
  return response.code === 0
    ? "it does not serve this domain"
    : `the server responded with ${codeName(response.code)}`;
}

/** Uses serial number arithmetic (RFC 1982), because serials wrap around. */
function newestOf(serials: readonly (number | null)[]): number | null {
  return serials.reduce<number | null>(
    (newest, serial) => (serial !== null && (newest === null || isLater(serial, newest)) ? serial : newest),
    null,
  );
}

function isLater(one: number, other: number): boolean {
  return one !== other && (one - other + 2 ** 32) % 2 ** 32 < 2 ** 31;
}

function serverLine(
  { domain }: DnsZone,
  { name, edge, at, serial, response, overTcp, closed }: ServerProbe,
  newest: number | null,
): Diagnostic {
  const subject = `${domain}: ${name}`;
  const fits = "an authoritative response over UDP and TCP, based on the newest routing table";
  const address = formatAddress(at);
  if (response.kind === "silent" || serial === null) {
    const because = whyNoSerial(response);
    const advice =
      response.kind === "silent"
        ? `does ${edge} run, and is UDP port ${at.port} open?`
        : `GET /v1/state of ${edge} says why it does not serve the zone`;
    return measurement("dns-server", subject, `${address}: ${because}`, { fit: "problem", fits, advice });
  }
  const numbers = { serial, tookMs: Number(response.tookMs.toPrecision(3)) };
  if (overTcp.kind === "silent") {
    const advice = `open TCP port ${at.port}: large responses and rate-limited resolvers use TCP`;
    return measurement(
      "dns-server",
      subject,
      `${address}: ${overTcp.because}`,
      { fit: "problem", fits, advice },
      numbers,
    );
  }
  const warning = (measured: string, advice: string) =>
    measurement("dns-server", subject, measured, { fit: "warning", fits, advice }, numbers);
  if (serial !== newest)
    return warning(
      `serial ${serial}, the newest is ${newest}`,
      `${edge} uses an older table (see holdfast traffic routers), or its clock is slow`,
    );
  if (closed.length > 0)
    return warning(
      `serial ${serial} at ${address}, but no answer at ${closed.map(formatAddress).join(", ")}`,
      "resolvers query that address: open UDP and TCP port 53, and forward it to the edge. Behind the same NAT as the edge that address may not work: in that case, run this command from another network",
    );
  return measurement(
    "dns-server",
    subject,
    `serial ${serial} in ${formatLatency(response.tookMs)}`,
    { fit: "ok", fits, advice: "" },
    numbers,
  );
}

/** `source` is a Holdfast DNS server with the newest routing table, or null if none responds. */
async function secondaryLine(
  { domain }: DnsZone,
  { name, address }: NonNullable<DnsZone["secondaries"]>[number],
  source: Address | null,
): Promise<Diagnostic> {
  const response = await queryDnsServer({ server: address, name: domain, type: "SOA" });
  const subject = `${domain}: ${name ?? formatAddress(address)}`;
  if (response.kind === "silent") {
    const verdict = {
      fit: "problem",
      fits: "an answer",
      advice: "check that the server runs, and accepts queries from this host",
    } as const;
    return measurement("dns-secondary", subject, `${formatAddress(address)}: ${response.because}`, verdict);
  }
  // Query the source last, because a new routing table may arrive between the two queries.
  const own = source && (await queryDnsServer({ server: source, name: domain, type: "SOA" }));
  return secondarySerialLine(
    subject,
    domain,
    serialIn(response) ?? whyNoSerial(response),
    own && serialIn(own),
  );
}

/** `serial` is the secondary's serial number, or an error message. */
export function secondarySerialLine(
  subject: string,
  domain: string,
  serial: number | string,
  newest: number | null,
): Diagnostic {
  const fits = "the serial number of our edges within a second or two";
  if (typeof serial === "string") {
    const advice =
      "look for the zone transfer in the secondary's log, and check its key and that it lists the edges as primaries. REFUSED means that its configuration lacks this domain";
    return measurement("dns-secondary", subject, `no copy: ${serial}`, { fit: "problem", fits, advice });
  }
  const numbers = { serial };
  const measured = `zone with serial ${serial}`;
  if (newest === null || newest === serial)
    return measurement("dns-secondary", subject, measured, { fit: "ok", fits, advice: "" }, numbers);
  const compared = `${measured}, the newest is ${newest}`;
  if (isLater(newest, serial)) {
    const advice =
      "until its next refresh, the secondary sends clients to outdated addresses: let it accept NOTIFY from our edges (BIND: primaries or allow-notify, Knot: acl)";
    return measurement("dns-secondary", subject, compared, { fit: "warning", fits, advice }, numbers);
  }
  const advice = `the secondary accepts no zone whose serial is lower than its own: on that server run \`rndc retransfer ${domain}\` (BIND) or \`knotc zone-retransfer ${domain}\` (Knot)`;
  return measurement("dns-secondary", subject, compared, { fit: "problem", fits, advice }, numbers);
}
