/**
 * The worker thread for one member's active-active replication, so that it cannot block the agent
 * (`shared-tables.ts`).
 */
import { parentPort, workerData } from "node:worker_threads";
import type { ClientConfig } from "pg";
import type { TableRule } from "../../../core/model/database/active-active.ts";
import type { RegionName, StoreName } from "../../../core/model/id.ts";
import { Credentials, type TrustTexts } from "../../../host/trust/credentials.ts";
import { Sharing } from "./sharing.ts";
import { Source } from "./source.ts";

export interface SharingOrder {
  readonly dataStore: StoreName;
  readonly region: RegionName;
  readonly place: number;
  readonly tables: Readonly<Record<string, TableRule>>;
  readonly own: ClientConfig;
  readonly admin: ClientConfig;
  /** The other regions, with connection settings for each of their members. */
  readonly sources: readonly { readonly region: RegionName; readonly ways: readonly ClientConfig[] }[];
  /** Omitted if members connect without TLS. */
  readonly trust?: TrustTexts;
}

const reportEveryMs = 500;

if (parentPort) {
  const { own, admin, sources, trust, ...order } = workerData as SharingOrder;
  const credentials = trust && new Credentials(trust);
  // Verify only the CA, as standbys do, because peers may know a member by different names.
  const ssl = credentials && { secureContext: credentials.context, checkServerIdentity: () => undefined };
  const sharing = new Sharing({
    ...order,
    connection: () => own,
    admin: () => admin,
    sources: sources.map(
      ({ region, ways }) =>
        new Source(
          region,
          ways.map((connection) => ({ ...connection, ...(ssl && { ssl }) })),
        ),
    ),
  });
  const stopping = new AbortController();
  const port = parentPort;
  port.once("message", () => stopping.abort());
  const reportTimer = setInterval(() => port.postMessage(sharing.view), reportEveryMs);
  await sharing.run(stopping.signal);
  clearInterval(reportTimer);
  port.close();
}
