/** The signed cookie with the position of a user's last write: `EPOCH.LSN.SIGNATURE`, or `unknown`. */
import { createHmac, timingSafeEqual } from "node:crypto";
import type { WalPosition } from "../../core/model/database/lsn.ts";
import type { StoreName } from "../../core/model/id.ts";
import type { SpanMs } from "../../core/model/time.ts";
import { affinityKey } from "../../core/traffic/affinity.ts";

const format = /^(\d{1,15})\.([0-9a-f]{1,13})\.([\w-]{22})$/;

export class PositionCookies {
  #key: Buffer | null = null;

  /** All edges have the same `Trust.linkKey`. It rotates with the token, and older cookies then count as `unknown`. */
  setLinkKey(linkKey: string): void {
    this.#key = linkKey === "" ? null : createHmac("sha256", linkKey).update("position cookies").digest();
  }

  /** The value of `Set-Cookie`. The services of a data store share the cookie. */
  format(store: StoreName, position: WalPosition | null, maxAgeMs: SpanMs): string {
    const text = position && `${position.epoch}.${position.lsn.toString(16)}`;
    const value = text && this.#key ? `${text}.${sign(this.#key, store, text)}` : "unknown";
    return `${nameOf(store)}=${value}; Path=/; Max-Age=${Math.ceil(maxAgeMs / 1000)}; HttpOnly; SameSite=Lax`;
  }

  /** Returns null if the request has no such cookie. Any value without a valid signature is `unknown`. */
  parse(store: StoreName, headers: readonly string[]): WalPosition | "unknown" | null {
    const value = affinityKey({ kind: "cookie", name: nameOf(store) }, { headers, client: "" });
    if (value === null) return null;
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
