/**
 * Types that the HTTP APIs of DNS providers share.
 *
 * An exchange is a generator that yields requests and receives responses, so this code needs no socket or
 * credentials.
 */

export interface ProviderRequest {
  readonly method: "GET" | "POST";
  /** The path, including the query string. */
  readonly path: string;
  /** Empty for a request without a body. */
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
  /** A Route 53 alias or routing policy record. Holdfast never changes these. */
  readonly isSpecial: boolean;
  /** A record that Cloudflare proxies. Cloudflare then serves its own addresses and TTL. */
  readonly isProxied: boolean;
}

export type Listing =
  | { readonly kind: "found"; readonly records: readonly ProviderRecord[] }
  | { readonly kind: "failed"; readonly because: string };

/** The desired addresses of one name and address family. */
export interface AddressSet {
  readonly name: string;
  readonly type: "A" | "AAAA";
  readonly ttlSeconds: number;
  /** Empty if the name has no address of this family. */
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
  /** The current marker records. The provider refuses the whole change if they no longer exist. */
  readonly before: readonly ProviderRecord[];
}

export interface ProviderApi {
  readonly title: string;
  /** Shortest TTL that it accepts. */
  readonly leastTtlSeconds: number;
  /** Lists the domain's own records and all below it. */
  list(domain: string): ProviderExchange<Listing>;
  /** The fraction of the provider's per-request limit that this change uses. */
  shareOf(set: SetChange): number;
  /** Builds one atomic request. */
  write(mark: MarkChange, sets: readonly SetChange[]): ProviderRequest;
  /** Returns the provider's error message, or "" on success. */
  refusalIn(response: ProviderResponse): string;
}

/** Each page of a listing has at least 300 records. */
export const pagesMax = 50;
export const tooLong = {
  kind: "failed",
  because: `the provider lists more than ${pagesMax} pages of records`,
} as const;

export function isBelow(name: string, domain: string): boolean {
  return name === domain || name.endsWith(`.${domain}`);
}
