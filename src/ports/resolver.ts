/** Port for queries to a recursive DNS server. */

import type { SpanMs } from "../core/model/time.ts";
import type { Address } from "../core/model/topology.ts";

export type ResolvedName =
  /** At least one address. `ttlMs` is the longest remaining TTL. */
  | { readonly kind: "addresses"; readonly addresses: readonly string[]; readonly ttlMs: SpanMs }
  | { readonly kind: "failed"; readonly because: string };

/** Asks for the IPv4 and IPv6 addresses of `name`, within a few seconds. Never rejects. */
export type ResolveName = (resolver: Address, name: string) => Promise<ResolvedName>;
