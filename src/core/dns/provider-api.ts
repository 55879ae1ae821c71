/**
 * What the HTTP interfaces of DNS providers have in common: records, changes, and requests as values.
 *
 * A talk is a generator that yields requests and receives their answers, so this code needs no socket and no credentials.
 */

export interface ProviderRequest {
  readonly method: "GET" | "POST";
  /** With its query. */
  readonly path: string;
  /** Empty: none. */
  readonly body: string;
}

export interface ProviderResponse {
  readonly status: number;
  readonly body: string;
}

export type ProviderExchange<T> = Generator<ProviderRequest, T, ProviderResponse>;

/** A record as the provider lists it. */
export interface ProviderRecord {
  /** Lower case, without a dot at its end. */
  readonly name: string;
  readonly type: string;
  readonly ttlSeconds: number;
  readonly text: string;
  /** Empty at Route 53, whose records have none. */
  readonly id: string;
  /** Route 53: an alias, or chosen by a routing policy. Only people change such records. */
  readonly isSpecial: boolean;
  /** Cloudflare: clients get addresses of Cloudflare, which sets the TTL itself. */
  readonly isProxied: boolean;
}

export type Listing =
  | { readonly kind: "found"; readonly records: readonly ProviderRecord[] }
  | { readonly kind: "failed"; readonly because: string };

/** All addresses of one name and family, as they are to be. */
export interface AddressSet {
  readonly name: string;
  readonly type: "A" | "AAAA";
  readonly ttlSeconds: number;
  /** Empty: the name has none of this family. */
  readonly addresses: readonly string[];
}

export interface SetChange extends AddressSet {
  readonly before: readonly ProviderRecord[];
}

/** The TXT record that names the routing table. */
export interface MarkChange {
  readonly name: string;
  readonly ttlSeconds: number;
  readonly text: string;
  /** Must still be there, or the provider refuses the whole change. */
  readonly before: readonly ProviderRecord[];
}

export interface ProviderApi {
  readonly title: string;
  /** Shortest TTL that it accepts. */
  readonly leastTtlSeconds: number;
  /** Lists the domain's own records and all below it. */
  list(domain: string): ProviderExchange<Listing>;
  /** How much of one request a change takes, beside the mark: 1 is all that the provider allows. */
  shareOf(set: SetChange): number;
  /** One request, of which the provider does all or nothing. */
  write(mark: MarkChange, sets: readonly SetChange[]): ProviderRequest;
  /** Why the provider refused a change; empty: it is done. */
  refusalIn(answer: ProviderResponse): string;
}

/** Pages of a listing, of 300 records and more. */
export const pagesMax = 50;
export const tooLong = {
  kind: "failed",
  because: `the provider lists more than ${pagesMax} pages of records`,
} as const;

export function isBelow(name: string, domain: string): boolean {
  return name === domain || name.endsWith(`.${domain}`);
}
