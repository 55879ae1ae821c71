/** Sends single queries to DNS servers and resolvers, and formats the returned records as text. */
import { createHash, randomInt } from "node:crypto";
import { createSocket } from "node:dgram";
import { type QueryOptions, writeQuestion } from "../../core/dns/message.ts";
import { formatName, parseName } from "../../core/dns/name.ts";
import { formatData, readU16, types } from "../../core/dns/record.ts";
import { type Reply, readReply } from "../../core/dns/reply.ts";
import { delegationData, keyTagOf } from "../../core/dns/sign.ts";
import { parseMark, type TableVersionMarker } from "../../core/dns/update.ts";
import type { Address } from "../../core/model/topology.ts";
import { queryOverTcp } from "../../host/network/dns-stream.ts";
import { describeNetworkError } from "../../host/network/failure.ts";
import type { ResolveName } from "../../ports/resolver.ts";

export interface DnsRecord {
  /** Without the final dot. */
  readonly name: string;
  readonly type: string;
  readonly ttlSeconds: number;
  readonly text: string;
  /** The raw bytes, one character each. */
  readonly data: string;
}

export type DnsResult =
  | {
      readonly kind: "answer";
      /** The RCODE, such as 0 (NOERROR), 3 (NXDOMAIN) or 5 (REFUSED). */
      readonly code: number;
      readonly isAuthoritative: boolean;
      readonly answers: readonly DnsRecord[];
      readonly authority: readonly DnsRecord[];
      readonly additional: readonly DnsRecord[];
      readonly tookMs: number;
    }
  | { readonly kind: "silent"; readonly because: string };

export interface QueriedServer {
  readonly server: Address;
  readonly name: string;
  readonly type: keyof typeof types;
  readonly wish?: QueryOptions;
  readonly overTcp?: boolean;
}

/** The time limit. A datagram may get lost, so the query is retried after a third of it. */
const withinMs = 3000;

/** How many of the parent zone's servers to resolve. If none has an address, the resolver is faulty. */
const serversTried = 4;

/** Never rejects. Retries over TCP if the response is truncated. */
export async function queryDnsServer({
  server,
  name,
  type,
  wish,
  overTcp,
}: QueriedServer): Promise<DnsResult> {
  const wire = parseName(`${name}.`);
  if (wire === null) return { kind: "silent", because: `${name} is not a valid DNS name` };
  const id = randomInt(65_536);
  const query = writeQuestion(id, wire, types[type], wish);
  const beganAt = performance.now();
  try {
    let reply = readReply(
      await (overTcp ? queryOverTcp(server, query, withinMs) : overDatagrams(server, query)),
    );
    if (reply?.isTruncated && !overTcp) reply = readReply(await queryOverTcp(server, query, withinMs));
    if (reply === null || reply.id !== id) return { kind: "silent", because: "its answer cannot be read" };
    return { ...toResult(reply), tookMs: performance.now() - beganAt };
  } catch (error) {
    return { kind: "silent", because: describeNetworkError(error, null) };
  }
}

export const resolveName: ResolveName = async (server, name) => {
  const responses = await Promise.all(
    (["A", "AAAA"] as const).map((type) =>
      queryDnsServer({ server, name, type, wish: { recursionDesired: true } }),
    ),
  );
  const records = responses
    .flatMap((response) => (response.kind === "answer" ? response.answers : []))
    .filter(({ type }) => type === "A" || type === "AAAA");
  const ttlMs = 1000 * Math.max(...records.map(({ ttlSeconds }) => ttlSeconds));
  if (records.length > 0) return { kind: "addresses", addresses: records.map(({ text }) => text), ttlMs };
  const [first] = responses as [DnsResult, DnsResult];
  const because = first.kind === "silent" ? first.because : `no address for ${name} (RCODE ${first.code})`;
  return { kind: "failed", because };
};

/** Finds a DNS server of the domain's parent zone through a resolver. Returns null if there is none. */
export async function findParentServer(resolver: Address, domain: string): Promise<Address | null> {
  const lookUp = async (name: string, type: "NS" | "A" | "AAAA"): Promise<readonly string[]> => {
    const response = await queryDnsServer({ server: resolver, name, type, wish: { recursionDesired: true } });
    const answers = response.kind === "answer" ? response.answers : [];
    return answers.filter((answer) => answer.type === type).map(({ text }) => text);
  };
  const labels = domain.split(".");
  for (let at = 1; at < labels.length; at++) {
    const servers = await lookUp(labels.slice(at).join("."), "NS");
    for (const server of servers.slice(0, serversTried)) {
      const [host] = [...(await lookUp(server, "A")), ...(await lookUp(server, "AAAA"))];
      if (host !== undefined) return { host, port: 53 };
    }
    if (servers.length > 0) return null;
  }
  return null;
}

export interface ZoneKey {
  readonly tag: number;
  /** The DS record that the parent zone needs. */
  readonly ds: string;
  readonly signs: boolean;
}

/** The offset of the key tag in RRSIG RDATA (RFC 4034 section 3.1). */
const keyTagOffset = 16;

/** Returns a zone's DNSKEYs. The list is empty if the zone is unsigned, or the server does not respond. */
export async function queryZoneKeys(server: Address, domain: string): Promise<readonly ZoneKey[]> {
  const wish = { dnssecOk: true };
  const response = await queryDnsServer({ server, name: domain, type: "DNSKEY", wish });
  const answers = response.kind === "answer" ? response.answers : [];
  const signing = new Set(
    answers.filter(({ type }) => type === "RRSIG").map(({ data }) => readU16(data, keyTagOffset)),
  );
  return answers
    .filter(({ type }) => type === "DNSKEY")
    .map(({ data }) => {
      const tag = keyTagOf(data);
      return { tag, ds: dsOfKey(domain, data), signs: signing.has(tag) };
    });
}

function dsOfKey(domain: string, key: string): string {
  const origin = parseName(`${domain}.`) ?? "\0";
  const digest = (bytes: string) => createHash("sha256").update(bytes, "latin1").digest().toString("latin1");
  return formatData(types.DS, delegationData(origin, key, digest));
}

/** Reads the version marker from an external server. It is null if no edge has written there. */
export async function queryTableMark(
  server: Address,
  domain: string,
): Promise<
  { readonly kind: "mark"; readonly mark: TableVersionMarker | null } | (DnsResult & { kind: "silent" })
> {
  const response = await queryDnsServer({ server, name: `_holdfast.${domain}`, type: "TXT" });
  if (response.kind === "silent") return response;
  const texts = response.answers
    .filter(({ type }) => type === "TXT")
    .map(({ data }) => parseMark(data.slice(1)));
  return { kind: "mark", mark: texts[0] ?? null };
}

function toResult({ code, isAuthoritative, answers, authority, additional }: Reply) {
  const show = (records: Reply["answers"]): readonly DnsRecord[] =>
    records
      .filter(({ type }) => type !== types.OPT)
      .map(({ name, type, ttl, data }) => ({
        name: formatName(name).slice(0, -1),
        type: Object.entries(types).find(([, value]) => value === type)?.[0] ?? String(type),
        ttlSeconds: ttl,
        text: formatData(type, data),
        data,
      }));
  return {
    kind: "answer" as const,
    code,
    isAuthoritative,
    answers: show(answers),
    authority: show(authority),
    additional: show(additional),
  };
}

/** The socket is connected, so that only this server can answer, and a closed port is reported at once. */
function overDatagrams({ host, port }: Address, query: string): Promise<string> {
  const socket = createSocket(host.includes(":") ? "udp6" : "udp4");
  const bytes = Buffer.from(query, "latin1");
  const timers: NodeJS.Timeout[] = [];
  return new Promise<string>((resolve, reject) => {
    const send = () => socket.send(bytes, (error) => error && reject(error));
    socket.on("error", reject);
    socket.on("message", (answer) => {
      if (answer.subarray(0, 2).equals(bytes.subarray(0, 2))) resolve(answer.toString("latin1"));
    });
    socket.connect(port, host, (error?: Error) => {
      if (error) return reject(error);
      timers.push(
        setInterval(send, withinMs / 3),
        setTimeout(() => reject(new Error(`no answer within ${withinMs / 1000} s`)), withinMs),
      );
      send();
    });
  }).finally(() => {
    for (const timer of timers) clearTimeout(timer);
    socket.close();
  });
}
