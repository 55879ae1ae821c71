/**
 * Response rate limiting per source network, for clients without a valid cookie. It prevents reflection
 * attacks.
 *
 * Above the limit, every second query gets an empty, truncated response that is no larger than the query. A
 * real client retries over TCP, and a spoofed victim receives no more than the attacker sent.
 */
import type { InstantMs } from "../model/time.ts";

export type Admission = "answer" | "truncate" | "drop";

/** Networks that share a bucket share its rate; each bucket is 12 bytes. */
const buckets = 65_536;

export class RateLimit {
  readonly #perSecond: number;
  readonly #tokens = new Float32Array(buckets);
  readonly #refilledAt = new Float64Array(buckets);
  #refused = 0;

  /** A rate of 0 disables the limit. */
  constructor(perSecond: number) {
    this.#perSecond = perSecond;
    this.#tokens.fill(perSecond);
  }

  admit(address: string, now: InstantMs): Admission {
    const perSecond = this.#perSecond;
    if (perSecond === 0) return "answer";
    const bucket = bucketOf(address);
    const elapsed = now - (this.#refilledAt[bucket] as number);
    const tokens = Math.min(perSecond, (this.#tokens[bucket] as number) + (elapsed * perSecond) / 1000);
    this.#refilledAt[bucket] = now;
    this.#tokens[bucket] = tokens < 1 ? tokens : tokens - 1;
    if (1 <= tokens) return "answer";
    this.#refused++;
    return this.#refused % 2 === 0 ? "drop" : "truncate";
  }
}

/**
 * Hashes the network part of the address's text with FNV-1a: three octets of IPv4, or four groups of IPv6.
 */
function bucketOf(address: string): number {
  const isIpv6 = address.includes(":");
  let separators = isIpv6 ? 4 : 3;
  let hash = 0x811c9dc5;
  for (let at = 0; at < address.length; at++) {
    const code = address.charCodeAt(at);
    if (code === (isIpv6 ? 58 : 46) && --separators === 0) break;
    hash = Math.imul(hash ^ code, 0x01000193);
  }
  return (hash ^ (hash >>> 16)) & (buckets - 1);
}
