/** Doctor's checks of the service addresses that resolvers have cached, and their remaining TTLs. */

import { type DnsRecord, type DnsResult, queryDnsServer } from "../../adapters/adapters.ts";
import type { Diagnostic } from "../../core/model/diagnostic.ts";
import { describeSpan } from "../../core/model/primitives/describe.ts";
import type { Address, DnsZone, Topology } from "../../core/model/topology.ts";
import { isSameIp } from "../../core/model/traffic/network.ts";
import { measurement } from "../output/measurement.ts";
import { codeName } from "./response-code.ts";

/** `source` is an authoritative server with the current records, or null if none responds. */
export async function resolverLines(
  { services }: Topology,
  zone: DnsZone,
  resolver: Address,
  source: Address | null,
): Promise<readonly Diagnostic[]> {
  return Promise.all(
    Object.entries(zone.names)
      .filter(([label]) => !label.includes("*"))
      .map(async ([label, { service }]) => {
        const name = label === "@" ? zone.domain : `${label}.${zone.domain}`;
        const [cached, now] = await Promise.all([
          addressesAt(resolver, name, true),
          source ? addressesAt(source, name, false) : [],
        ]);
        const { endpoints = [], rules } = services.find((one) => one.name === service) ?? {};
        const isShared = zone.near !== undefined || new Set(endpoints.map(({ weight }) => weight)).size > 1;
        return resolverLine(name, resolver.host, cached, {
          now: isLookupFailure(now) ? [] : now,
          elsewhere: isShared ? Object.values(zone.regions).flat() : [],
          ttlSeconds: Math.ceil(Math.max(rules?.ttlMs ?? 0, zone.failingTtlMs) / 1000),
        });
      }),
  );
}

/** Why there is no address. */
type LookupFailure =
  (DnsResult & { readonly kind: "silent" }) | { readonly kind: "code"; readonly code: number };

function isLookupFailure(found: readonly DnsRecord[] | LookupFailure): found is LookupFailure {
  return "kind" in found;
}

async function addressesAt(
  server: Address,
  name: string,
  recursionDesired: boolean,
): Promise<readonly DnsRecord[] | LookupFailure> {
  const families = await Promise.all(
    (["A", "AAAA"] as const).map((type) =>
      queryDnsServer({ server, name, type, wish: { recursionDesired } }),
    ),
  );
  const found = families.flatMap((response) =>
    response.kind === "answer" ? response.answers.filter(({ type }) => type === "A" || type === "AAAA") : [],
  );
  const [first] = families as [DnsResult, DnsResult];
  if (found.length > 0) return found;
  return first.kind === "silent" ? first : { kind: "code", code: first.code };
}

/** Advice by DNS response code. */
const codeAdvice: ReadonlyMap<number, string> = new Map([
  [
    2,
    "the resolver finds no server that answers: the delegation, the glue or a DS record may be wrong, --parent shows them",
  ],
  [
    3,
    "the resolver finds no such name: the delegation may be missing, --parent shows it. If it exists, the resolver has cached an earlier response",
  ],
  [5, "the resolver does not respond to this host: run this from a network that it serves, or name another"],
]);

type CachedRecord = Pick<DnsRecord, "type" | "text" | "ttlSeconds">;

export interface Expected {
  /** The records that the authoritative servers return to this host. Empty if none responds. */
  readonly now: readonly CachedRecord[];
  /** Addresses that clients in other networks may receive. */
  readonly elsewhere: readonly string[];
  /** The longest TTL that our servers give. */
  readonly ttlSeconds: number;
}

export function resolverLine(
  name: string,
  resolver: string,
  cached: readonly CachedRecord[] | LookupFailure,
  { now, elsewhere, ttlSeconds }: Expected,
): Diagnostic {
  const texts = (records: readonly CachedRecord[]) => records.map(({ text }) => text).sort();
  const fits = now.length > 0 ? texts(now).join(", ") : "an address";
  const subject = `${name} at ${resolver}`;
  if ("kind" in cached) {
    const [measured, advice] =
      cached.kind === "silent"
        ? [
            cached.because,
            "if the resolver responds to this host for other names, it is still waiting for a server of this domain",
          ]
        : [
            `no address, ${codeName(cached.code)}`,
            codeAdvice.get(cached.code) ?? "--parent shows the delegation",
          ];
    return measurement("dns-resolver", subject, measured, { fit: "problem", fits, advice });
  }
  const leftSeconds = Math.min(...cached.map((record) => record.ttlSeconds));
  const left = describeSpan(1000 * leftSeconds);
  const measured = `${texts(cached).join(", ")} for another ${left}`;
  const isKnown = (address: string) => [...texts(now), ...elsewhere].some((each) => isSameIp(each, address));
  const isStale = now.length > 0 && !texts(cached).every(isKnown);
  const exceedsTtl = ttlSeconds < leftSeconds;
  const flush = `: \`unbound-control flush ${name}\` or \`rndc flushname ${name}\` on the resolver removes it at once`;
  const advice = [
    ...(isStale ? [`this cached response is stale, and expires in ${left}${exceedsTtl ? flush : ""}`] : []),
    ...(exceedsTtl
      ? [
          `the resolver caches responses for longer than their TTL of ${describeSpan(1000 * ttlSeconds)}, so its clients are sent to a lost region for that long: lower the shortest TTL of the resolver (unbound: cache-min-ttl, BIND: min-cache-ttl)`,
        ]
      : []),
  ].join("; ");
  return measurement(
    "dns-resolver",
    subject,
    measured,
    { fit: advice === "" ? "ok" : "warning", fits, advice },
    { leftSeconds },
  );
}
