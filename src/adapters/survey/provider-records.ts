/** Reports what edges would change at a DNS provider, without writing to it. */
import { diffRecords, providerApi } from "../../core/dns/provider-records.ts";
import { compileZone, plainView, serviceNamesOf, type ZonePlan } from "../../core/dns/service-zone.ts";
import type { TableVersionMarker } from "../../core/dns/update.ts";
import type { RoutingTable } from "../../core/model/routing.ts";
import type { DnsProvider } from "../../core/model/topology.ts";
import { runExchange } from "../../host/network/dns-provider.ts";

export type ProviderSurvey = { readonly title: string } & (
  | {
      readonly kind: "found";
      /** The routing table behind the current records, or null if no edge has written any. */
      readonly writtenBy: TableVersionMarker | null;
      /** One line per name and address family. */
      readonly changes: readonly string[];
    }
  | { readonly kind: "failed"; readonly because: string }
);

/** Never rejects. */
export async function surveyProvider(
  plan: ZonePlan,
  table: RoutingTable,
  provider: DnsProvider,
): Promise<ProviderSurvey> {
  const api = providerApi(provider.kind, provider.zoneId);
  const { title } = api;
  const from = compileZone({ plan, records: [], table, serialOffset: 0 }, plainView);
  try {
    const diff = await runExchange(provider, diffRecords(api, { names: serviceNamesOf(plan), from }));
    if (diff.kind === "failed") return { title, ...diff };
    const changes = diff.changes.map(({ name, type, before, addresses, ttlSeconds }) => {
      const old = formatAddresses(
        before.map(({ text }) => text),
        before[0]?.ttlSeconds,
      );
      return `${name} ${type}: ${old} -> ${formatAddresses(addresses, ttlSeconds)}`;
    });
    return { title, kind: "found", writtenBy: diff.newest, changes };
  } catch (error) {
    return { title, kind: "failed", because: (error as Error).message };
  }
}

function formatAddresses(addresses: readonly string[], ttlSeconds = 0): string {
  return addresses.length === 0 ? "none" : `${addresses.join(", ")} (TTL ${ttlSeconds} s)`;
}
