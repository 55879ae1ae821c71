/**
 * Lists of revoked certificates, on this host and on those of other regions. Where somebody else's authority makes them, a timer brings them to each host, and
 * may have stopped on one: its processes then refuse everybody, and cannot say so themselves.
 */
import { AgentClient } from "../../adapters/adapters.ts";
import type { RevocationListView } from "../../core/model/status.ts";
import type { WallMs } from "../../core/model/time.ts";
import type { Address } from "../../core/model/topology.ts";
import type { Connector } from "../../host/trust/connector.ts";
import { lateMs } from "../../host/trust/credentials.ts";
import { readLists } from "../../host/trust/revocations.ts";

/** Region -> the lists of its host, as its agent said last. */
export type RemoteRevocationLists = Map<string, readonly RevocationListView[]>;

const answersWithinMs = 3000;

/** Keeps what was known of a region that does not answer. */
export async function fetchRemoteLists(
  known: RemoteRevocationLists,
  regions: readonly { readonly name: string; readonly agent: Address }[],
  token: string,
  connector: Connector,
): Promise<void> {
  const ask = async ({ name, agent: address }: (typeof regions)[number]) => {
    const way = { address, token, timeoutMs: answersWithinMs, connector };
    const { revocationLists = [] } = await AgentClient.ask(way, (client) => client.status());
    // It knows those of others too.
    known.set(
      name,
      revocationLists.filter(({ region }) => region === undefined),
    );
  };
  // Another line names regions that are silent.
  await Promise.allSettled(regions.map(ask));
}

/** Those that are late, or have ended since. */
export function overdueRemoteLists(known: RemoteRevocationLists, now: WallMs): readonly RevocationListView[] {
  return [...known].flatMap(([region, lists]) =>
    lists.flatMap(({ authority, endsAt, lateMs }) =>
      lateMs === undefined && now < endsAt ? [] : [{ authority, region, endsAt, lateMs: endsAt - now }],
    ),
  );
}

/** The lists of `revoked.pem` that end. Authorities make them for a day, or for months: the next one is due after two thirds. */
export function revocationListsIn(revoked: string, now: WallMs): readonly RevocationListView[] {
  return readLists(revoked).flatMap(({ authority, madeAt, endsAt }) => {
    if (endsAt === null) return [];
    const leftMs = endsAt - now;
    const isLate = leftMs < Math.min(lateMs, (endsAt - madeAt) / 3);
    return [{ authority, endsAt, ...(isLate && { lateMs: leftMs }) }];
  });
}
