/**
 * Decides where a user can read their own writes (`balance.readYourWrites`).
 *
 * - OWNWRITES-1. After an unsafe request, the client gets a position of the primary that was read after the service had responded.
 *   If the response is still being produced, the position is unknown.
 * - OWNWRITES-2. A later read goes to the primary's region, or to a region all of whose standbys have replayed that position. Replay only
 *   advances, so every query of the request sees the write.
 * - OWNWRITES-3. A read whose position is unknown needs the primary's current one.
 * - OWNWRITES-4. Read-only SQL sessions use the primary, or a standby of their own region if the primary is elsewhere. Otherwise
 *   OWNWRITES-2 would check the wrong members.
 * - OWNWRITES-5. The position reaches the frames and hosts that the service's own session cookie reaches.
 * - OWNWRITES-6. Positions travel with calls between services. The position of a call that lacks one is unknown, and an unsafe request
 *   counts as a write to the data stores of all its service's callees.
 */
import type { WalPosition } from "../../model/database/lsn.ts";
import type { StoreName } from "../../model/id.ts";
import type { LocalReads } from "../../model/routing.ts";
import type { DataStore, Topology } from "../../model/topology.ts";
import { fieldOf } from "../affinity.ts";
import { credentialsOf } from "../cache/credentials.ts";
import { readLagMaxMs } from "../standby-lag.ts";

const walPageBytes = 8192;
/** If the last record ends with its page, the primary's insert position is past the next page's header: 24 bytes, or 40 in a new segment. */
const pageHeaderMaxBytes = 40;

/** A member in a later epoch has every write of the earlier one that has survived, and positions of two epochs are not comparable. */
export function hasReplayed(member: WalPosition, write: WalPosition): boolean {
  if (member.epoch !== write.epoch) return write.epoch < member.epoch;
  return write.lsn <= member.lsn + (member.lsn % walPageBytes === 0 ? pageHeaderMaxBytes : 0);
}

/** Whether the client can be expected to store a cookie from this request, and to have sent an earlier one with it. */
export function carriesCookies(headers: readonly string[]): boolean {
  if (fieldOf(headers, "authorization") !== null) return false;
  const [site, destination] = [fieldOf(headers, "sec-fetch-site"), fieldOf(headers, "sec-fetch-dest")];
  // Browsers omit the cookie when another site embeds or fetches a page.
  if (site === "cross-site" && destination !== "document") return false;
  if (fieldOf(headers, "cookie") !== null) return true;
  // By default, a script's request to another subdomain neither stores nor sends cookies.
  return !(site === "same-site" && destination === "empty") && credentialsOf(headers).length === 0;
}

/**
 * OWNWRITES-5: the attributes of a second cookie, or null if the first reaches far enough. It does not replace the first, because a
 * client may reject these attributes.
 */
export function sharedCookieScope(request: readonly string[], response: readonly string[]): string | null {
  const [domain] = response
    .filter((_, at) => at % 2 === 1 && response[at - 1]?.toLowerCase() === "set-cookie")
    .flatMap((cookie) => /;\s*domain=([\w.-]+)/i.exec(cookie)?.[1] ?? [])
    .sort((a, b) => a.length - b.length);
  // A frame's own requests look like those of a top-level page. Browsers send `Sec-Fetch-Site` only over HTTPS, and to localhost.
  const mayBeFramed =
    fieldOf(request, "sec-fetch-site") !== null && !fieldOf(request, "origin")?.startsWith("http://");
  if (domain === undefined && !mayBeFramed) return null;
  return `${domain ? `Domain=${domain}; ` : ""}SameSite=${mayBeFramed ? "None; Secure; Partitioned" : "Lax"}`;
}

/** The data stores of the services with `readYourWrites`. */
export function storesWithLocalReads({ services }: Pick<Topology, "services">): ReadonlySet<StoreName> {
  return new Set(
    services.flatMap(({ traffic, dataStores }) => (traffic?.balance?.readYourWrites ? dataStores : [])),
  );
}

/**
 * Once the cookie has expired, every standby that serves reads has the write (COPYLAG-2). The margin is for the delay with which a
 * standby's agent learns the primary's position.
 */
export function localReadsOf(store: DataStore): LocalReads {
  return {
    members: store.members.map(({ name: member, region, gate }) => ({ member, region, gate })),
    cookieMaxAgeMs: (store.readLagMaxMs ?? readLagMaxMs) + 45_000,
  };
}
