/** The signed cookie with the position of a user's last write: `EPOCH.LSN.SIGNATURE`, or `unknown`. */
import { createHmac, timingSafeEqual } from "node:crypto";
import type { WalPosition } from "../../core/model/database/lsn.ts";
import type { StoreName } from "../../core/model/id.ts";
import type { SpanMs } from "../../core/model/time.ts";
import { fieldOf } from "../../core/traffic/affinity.ts";

const format = /^(\d{1,15})\.([0-9a-f]{1,13})\.([\w-]{22})$/;

interface CookieTerms {
  readonly maxAgeMs: SpanMs;
  readonly isStreaming: boolean;
  /** See `sharedCookieScope`. */
  readonly sharedScope: string | null;
}

export class PositionCookies {
  #key: Buffer | null = null;

  /** All edges have the same `Trust.linkKey`. It rotates with the token, and older cookies then count as `unknown`. */
  setLinkKey(linkKey: string): void {
    this.#key = linkKey === "" ? null : createHmac("sha256", linkKey).update("position cookies").digest();
  }

  /** Alternating names and values of response headers. The services of a data store share the cookies. */
  format(store: StoreName, position: WalPosition | null, terms: CookieTerms): readonly string[] {
    const value = this.encode(store, position);
    // A stream has its own name, so that a write that finishes meanwhile does not replace its cookie.
    const name = `${nameOf(store)}${terms.isStreaming ? ".stream" : ""}`;
    const rest = `${value}; Path=/; Max-Age=${Math.ceil(terms.maxAgeMs / 1000)}; HttpOnly`;
    const shared =
      terms.sharedScope === null ? [] : ["set-cookie", `${name}.shared=${rest}; ${terms.sharedScope}`];
    return ["set-cookie", `${name}=${rest}; SameSite=Lax`, ...shared];
  }

  /** The latest position among the request's cookies, or null if it has none. Any value without a valid signature makes it `unknown`. */
  parse(store: StoreName, headers: readonly string[]): WalPosition | "unknown" | null {
    const name = nameOf(store);
    const cookies = fieldOf(headers, "cookie");
    if (!cookies?.includes(name)) return null;
    const pairs = cookies.split(";").map((pair) => pair.trim().split("="));
    return this.latestOf(
      store,
      pairs.flatMap(([key = "", value = ""]) => (key === name || key.startsWith(`${name}.`) ? value : [])),
    );
  }

  encode(store: StoreName, position: WalPosition | null): string {
    const text = position && `${position.epoch}.${position.lsn.toString(16)}`;
    return text && this.#key ? `${text}.${sign(this.#key, store, text)}` : "unknown";
  }

  latestOf(store: StoreName, values: readonly string[]): WalPosition | "unknown" | null {
    let latest: WalPosition | null = null;
    for (const value of values) {
      const position = this.#verify(store, value);
      if (position === "unknown") return position;
      if (latest === null || 0 < (position.epoch - latest.epoch || position.lsn - latest.lsn))
        latest = position;
    }
    return latest;
  }

  #verify(store: StoreName, value: string): WalPosition | "unknown" {
    const [, epoch, lsn, signature] = format.exec(value) ?? [];
    if (!this.#key || !lsn || !signature) return "unknown";
    const isSigned = timingSafeEqual(
      Buffer.from(signature),
      Buffer.from(sign(this.#key, store, `${epoch}.${lsn}`)),
    );
    return isSigned ? { epoch: Number(epoch), lsn: Number.parseInt(lsn, 16) } : "unknown";
  }
}

const nameOf = (store: StoreName) => `holdfast-position-${store}`;

function sign(key: Buffer, store: StoreName, text: string): string {
  return createHmac("sha256", key).update(`${store} ${text}`).digest().toString("base64url", 0, 16);
}
