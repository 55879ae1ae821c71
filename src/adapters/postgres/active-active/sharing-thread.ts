/** Shares the tables of one member, beside the agent, which must not wait for rows (`shared-tables.ts`). */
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
  /** The other regions, with a way to each of their members. */
  readonly sources: readonly { readonly region: RegionName; readonly ways: readonly ClientConfig[] }[];
  /** Absent: members speak in plain text. */
  readonly trust?: TrustTexts;
}

const tellEveryMs = 500;

if (parentPort) {
  const { own, admin, sources, trust, ...order } = workerData as SharingOrder;
  const credentials = trust && new Credentials(trust);
  // By the authority alone, as standbys do: a member may have another name for each of its peers.
  const ssl = credentials && { secureContext: credentials.context, checkServerIdentity: () => undefined };
  const sharing = new Sharing({
    ...order,
    way: () => own,
    admin: () => admin,
    sources: sources.map(
      ({ region, ways }) =>
        new Source(
          region,
          ways.map((way) => ({ ...way, ...(ssl && { ssl }) })),
        ),
    ),
  });
  const stopping = new AbortController();
  const port = parentPort;
  port.once("message", () => stopping.abort());
  const telling = setInterval(() => port.postMessage(sharing.view), tellEveryMs);
  await sharing.run(stopping.signal);
  clearInterval(telling);
  port.close();
}
