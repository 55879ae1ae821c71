/** Updates DNS records at a provider that has only an HTTP API (`core/dns/provider-records.ts`). */
import type { WireName } from "../../core/dns/name.ts";
import { providerApi, syncRecords } from "../../core/dns/provider-records.ts";
import { runExchange } from "../../host/network/dns-provider.ts";
import type { ZoneConfig } from "./dns-config.ts";
import type { UpdateTarget } from "./updater.ts";

export function providerUpdateTarget(
  provider: ZoneConfig["providers"][number],
  names: readonly WireName[],
): UpdateTarget {
  const api = providerApi(provider.kind, provider.zoneId);
  return {
    server: api.title,
    sync: async (from, version) => {
      const because = await runExchange(provider, syncRecords(api, { names, from }, version));
      if (because !== "") throw new Error(`${api.title}: ${because}`);
    },
  };
}
