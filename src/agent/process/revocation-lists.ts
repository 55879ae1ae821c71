/**
 * Certificate revocation lists on this host and in other regions. With an external CA, a timer delivers them
 * to each host. If it stops on one host, that host's processes reject all peers, and cannot report this
 * themselves.
 */
import { AgentClient } from "../../adapters/adapters.ts";
import type { RevocationListView } from "../../core/model/status.ts";
import type { WallMs } from "../../core/model/time.ts";
import type { Address } from "../../core/model/topology.ts";
import type { Connector } from "../../host/trust/connector.ts";
import { renewalOverdueMs } from "../../host/trust/credentials.ts";
import { readLists } from "../../host/trust/revocations.ts";

/** The revocation lists of each region's host, as last reported by its agent. */
export type RemoteRevocationLists = Map<string, readonly RevocationListView[]>;

const answersWithinMs = 3000;

/** Keeps the previous lists of a region that does not respond. */
export async function fetchRemoteLists(
  known: RemoteRevocationLists,
  regions: readonly { readonly name: string; readonly agent: Address }[],
  token: string,
  connector: Connector,
): Promise<void> {
  const ask = async ({ name, agent: address }: (typeof regions)[number]) => {
    const way = { address, token, timeoutMs: answersWithinMs, connector };
    const { revocationLists = [] } = await AgentClient.ask(way, (client) => client.status());
    // The response also contains the lists of other regions.
    known.set(
      name,
      revocationLists.filter(({ region }) => region === undefined),
    );
  };
  // Unresponsive regions are reported separately.
  await Promise.allSettled(regions.map(ask));
}

/** Returns the lists that are overdue, or have expired since they were fetched. */
export function overdueRemoteLists(known: RemoteRevocationLists, now: WallMs): readonly RevocationListView[] {
  return [...known].flatMap(([region, lists]) =>
    lists.flatMap(({ authority, endsAt, lateMs }) =>
      lateMs === undefined && now < endsAt ? [] : [{ authority, region, endsAt, lateMs: endsAt - now }],
    ),
  );
}

/**
 * Returns the lists in `revoked.pem` that have an expiry date. CAs issue them for a day or for months, so the
 * next one is due after two thirds of the lifetime.
 */
export function revocationListsIn(revoked: string, now: WallMs): readonly RevocationListView[] {
  return readLists(revoked).flatMap(({ authority, madeAt, endsAt }) => {
    if (endsAt === null) return [];
    const leftMs = endsAt - now;
    const isLate = leftMs < Math.min(renewalOverdueMs, (endsAt - madeAt) / 3);
    return [{ authority, endsAt, ...(isLate && { lateMs: leftMs }) }];
  });
}
