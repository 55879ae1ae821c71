/**
 * A fake of Cloudflare's API, following its reference: a batch deletes, patches and posts in this order,
 * atomically, but its DNS servers receive each record separately.
 */
import { type ProviderServer, type Received, type Reply, startProvider } from "./provider-server.ts";

export const cloudflareToken = "a-token-of-tests\n";

interface CloudflareRecord {
  readonly id: string;
  readonly name: string;
  readonly type: string;
  readonly content: string;
  readonly ttl: number;
  readonly proxied?: boolean;
}

interface Batch {
  readonly deletes?: readonly { readonly id: string }[];
  readonly patches?: readonly (Partial<CloudflareRecord> & { readonly id: string })[];
  readonly posts?: readonly Omit<CloudflareRecord, "id">[];
}

/** The limit of the free plan. */
const changesMax = 200;

export function startCloudflare(
  zoneId: string,
  first: readonly Omit<CloudflareRecord, "id">[],
  perPage = 3,
): Promise<ProviderServer> {
  let made = 0;
  const withId = (record: Omit<CloudflareRecord, "id">): CloudflareRecord => ({
    ...record,
    id: `r${++made}`,
  });
  let kept: readonly CloudflareRecord[] = first.map(withId);
  const path = `/client/v4/zones/${zoneId}/dns_records`;
  const shown = (records: readonly CloudflareRecord[]) =>
    records.map(({ name, type, content }) => `${name} ${type} ${content}`).sort();
  const steps: (readonly string[])[] = [shown(kept)];

  const apply = ({ deletes = [], patches = [], posts = [] }: Batch): Reply => {
    if (changesMax < deletes.length + patches.length + posts.length)
      return refusal(400, 81_000, "The batch has more than 200 changes.");
    let next = kept;
    const passed: (readonly string[])[] = [];
    const become = (records: readonly CloudflareRecord[]) => {
      next = records;
      passed.push(shown(next));
    };
    const isThere = (id: string) => next.some((record) => record.id === id);
    for (const { id } of deletes) {
      if (!isThere(id)) return refusal(404, 81044, "Record does not exist.");
      become(next.filter((record) => record.id !== id));
    }
    for (const patch of patches) {
      if (!isThere(patch.id)) return refusal(404, 81044, "Record does not exist.");
      become(next.map((record) => (record.id === patch.id ? { ...record, ...patch } : record)));
    }
    for (const post of posts) become([...next, withId(post)]);
    if (new Set(shown(next)).size < next.length)
      return refusal(400, 81058, "An identical record already exists.");
    if (next.some(({ ttl }) => ttl !== 1 && (ttl < 60 || 86_400 < ttl)))
      return refusal(400, 9021, "Invalid TTL. Must be between 60 and 86400 seconds, or 1 for Automatic.");
    kept = next;
    steps.push(...passed);
    return success({});
  };

  const answer = ({ method, url, authorization, body }: Received): Reply => {
    if (authorization !== `Bearer ${cloudflareToken.trim()}`)
      return refusal(403, 10000, "Authentication error");
    if (method === "POST" && url.pathname === `${path}/batch`) return apply(JSON.parse(body) as Batch);
    if (method !== "GET" || url.pathname !== path)
      return refusal(404, 7003, "Could not route to the address");
    const page = Number(url.searchParams.get("page"));
    const found = kept.filter(({ name }) => name.endsWith(url.searchParams.get("name.endswith") ?? ""));
    const total_pages = Math.ceil(found.length / perPage);
    return success({
      result: found.slice((page - 1) * perPage, page * perPage),
      result_info: { page, per_page: perPage, total_pages, total_count: found.length },
    });
  };
  return startProvider({ answer, records: () => shown(kept), steps });
}

function success(more: object): Reply {
  return {
    status: 200,
    body: JSON.stringify({ success: true, errors: [], messages: [], result: {}, ...more }),
  };
}

function refusal(status: number, code: number, message: string): Reply {
  const errors = [{ code, message }];
  return { status, body: JSON.stringify({ success: false, errors, messages: [], result: null }) };
}
