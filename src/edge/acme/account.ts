/**
 * The ACME account that all edges of a topology share, and the responses to its http-01 challenges.
 * - ACME-1. The response to a challenge is its token and the thumbprint of the account key (RFC 8555, 8.1). So the CA may
 *   validate any edge's order at any other edge, and the edges need to store or exchange nothing for that.
 * - The edge responds only for configured names, and only over plain HTTP. All other requests go to the service.
 */
import { createHash, createPrivateKey, createPublicKey } from "node:crypto";
import type { EdgeConfig } from "../config.ts";

const challengePrefix = "/.well-known/acme-challenge/";
/** 128 bits or more in base64url (RFC 8555, 8.3). */
const tokenPattern = /^[\w-]{22,256}$/;

/** The account's public key as a JWK, with its members in the order of RFC 7638. */
export function publicJwk(account: string): { readonly [name: string]: string | undefined } {
  const { crv, kty, x, y } = createPublicKey(createPrivateKey(account)).export({ format: "jwk" });
  return { crv, kty, x, y };
}

export class Challenges {
  readonly #names: ReadonlySet<string>;
  readonly #thumbprint: string;

  private constructor(names: readonly string[], account: string) {
    this.#names = new Set(names.map((name) => name.toLowerCase()));
    this.#thumbprint = createHash("sha256")
      .update(JSON.stringify(publicJwk(account)))
      .digest("base64url");
  }

  /** Returns null if this edge orders no certificates. */
  static of({
    tls,
    tcpTls,
    acmeAccount,
  }: Pick<EdgeConfig, "tls" | "tcpTls" | "acmeAccount">): Challenges | null {
    const names = [tls, tcpTls].flatMap((listener) => listener?.acme?.names ?? []);
    return names.length === 0 || acmeAccount === undefined ? null : new Challenges(names, acmeAccount);
  }

  /** Returns the key authorization, or null if the request is not a challenge for this edge. `host` may include a port. */
  keyAuthorization(host: string, requestPath: string): string | null {
    if (!requestPath.startsWith(challengePrefix)) return null;
    const token = requestPath.slice(challengePrefix.length);
    const name = host.replace(/:\d*$/, "").toLowerCase();
    return tokenPattern.test(token) && this.#names.has(name) ? `${token}.${this.#thumbprint}` : null;
  }
}
