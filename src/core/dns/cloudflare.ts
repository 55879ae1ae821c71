/**
 * The Cloudflare DNS API, version 4.
 *
 * A batch is one transaction, which fails if it deletes a missing record. Deleting the old version marker
 * therefore rejects a stale writer. Records propagate to Cloudflare's DNS servers individually, so addresses
 * are updated in place where possible, and a name is never empty.
 */
import { isSameIp } from "../model/traffic/network.ts";
import {
  isBelow,
  type Listing,
  type ProviderApi,
  type ProviderExchange,
  type ProviderRecord,
  type ProviderResponse,
  pagesMax,
  type SetChange,
  tooLong,
} from "./provider-api.ts";

const perPage = 1000;
/** The free plan's limit per request, minus a reserve for version markers. */
const changesMax = 190;
/** "Automatic": the only TTL of a record that is proxied. */
const automaticTtl = 1;

export function cloudflare(zoneId: string): ProviderApi {
  const path = `/client/v4/zones/${zoneId}/dns_records`;
  return {
    title: `Cloudflare ${zoneId}`,
    leastTtlSeconds: 60,
    list: (domain) => list(path, domain),
    shareOf: (set) => {
      const { deletes, patches, posts } = changesOf(set);
      return (deletes.length + patches.length + posts.length) / changesMax;
    },
    write: ({ name, text, ttlSeconds, before }, sets) => {
      const changes = sets.map(changesOf);
      const batch = {
        deletes: [...before, ...changes.flatMap(({ deletes }) => deletes)].map(({ id }) => ({ id })),
        patches: changes.flatMap(({ patches }) => patches),
        posts: [
          { name, type: "TXT", content: text, ttl: ttlSeconds },
          ...changes.flatMap(({ posts }) => posts),
        ],
      };
      const nonEmpty = Object.fromEntries(Object.entries(batch).filter(([, each]) => each.length > 0));
      return { method: "POST", path: `${path}/batch`, body: JSON.stringify(nonEmpty) };
    },
    refusalIn: (response) => (readReply(response).success ? "" : messageIn(response)),
  };
}

function* list(path: string, domain: string): ProviderExchange<Listing> {
  const records: ProviderRecord[] = [];
  for (let page = 1; page <= pagesMax; page++) {
    const query = `name.endswith=${encodeURIComponent(domain)}&per_page=${perPage}&page=${page}`;
    const response = yield { method: "GET", path: `${path}?${query}`, body: "" };
    const { success, result, result_info } = readReply(response);
    if (!success || !Array.isArray(result)) return { kind: "failed", because: messageIn(response) };
    records.push(...result.map(recordOf).filter(({ name }) => isBelow(name, domain)));
    if ((result_info?.total_pages ?? 1) <= page) return { kind: "found", records };
  }
  return tooLong;
}

interface CloudflareRecord {
  readonly id: string;
  readonly name: string;
  readonly type: string;
  readonly content: string;
  readonly ttl: number;
  readonly proxied?: boolean;
}

interface CloudflareReply {
  readonly success?: boolean;
  readonly errors?: readonly { readonly code?: number; readonly message?: string }[];
  readonly result?: readonly CloudflareRecord[] | null;
  readonly result_info?: { readonly total_pages?: number };
}

function recordOf({ id, name, type, content, ttl, proxied = false }: CloudflareRecord): ProviderRecord {
  return {
    name: name.toLowerCase(),
    type,
    ttlSeconds: ttl,
    text: content,
    id,
    isSpecial: false,
    isProxied: proxied,
  };
}

function changesOf({ name, type, ttlSeconds, addresses, before }: SetChange) {
  const isWanted = ({ text }: ProviderRecord) => addresses.some((address) => isSameIp(address, text));
  const kept = before.filter(isWanted);
  const obsolete = before.filter((record) => !isWanted(record));
  const missing = addresses.filter((address) => !kept.some(({ text }) => isSameIp(address, text)));
  const proxied = before.some(({ isProxied }) => isProxied);
  const ttl = proxied ? automaticTtl : ttlSeconds;
  return {
    deletes: obsolete.slice(missing.length),
    patches: [
      ...kept.filter((record) => record.ttlSeconds !== ttl).map(({ id }) => ({ id, ttl })),
      ...obsolete.slice(0, missing.length).map(({ id }, at) => ({ id, content: missing[at], ttl })),
    ],
    posts: missing.slice(obsolete.length).map((content) => ({ name, type, content, ttl, proxied })),
  };
}

function readReply({ body }: ProviderResponse): CloudflareReply {
  try {
    return (JSON.parse(body) as CloudflareReply | null) ?? {};
  } catch {
    return {};
  }
}

function messageIn(response: ProviderResponse): string {
  const { code, message } = readReply(response).errors?.[0] ?? {};
  return message === undefined ? `status ${response.status}` : `${message} (code ${code})`;
}
