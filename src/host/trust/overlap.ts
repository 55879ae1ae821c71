/**
 * A grace period after a trust change, in which a client can still deliver new certificates to processes that
 * the change locked out. These have a revoked certificate, or were down and know only the previous CAs.
 */
import { Credentials, certificatesIn } from "./credentials.ts";
import type { ClientTrust } from "./known-servers.ts";
import type { LiveTrust } from "./live-trust.ts";

export function overlapOf(trust: LiveTrust, forMs: number): ClientTrust {
  const listeners = new Set<() => void>();
  const tell = () => {
    for (const listener of listeners) listener();
  };
  let last = trust.credentials;
  /** The current credentials without CRLs, or the previous credentials. */
  let lenient: Credentials | null = null;
  trust.onChange(() => {
    const now = trust.credentials;
    const isCutOff = now !== null && last !== null && !isAnyShared(now, last);
    if (now !== null && last !== null && (isCutOff || now.texts.revoked !== last.texts.revoked)) {
      const own = isCutOff ? last : new Credentials({ ...now.texts, revoked: "" });
      lenient = own;
      setTimeout(() => {
        if (lenient === own) lenient = null;
        tell();
      }, forMs).unref();
    }
    last = now;
    tell();
  });
  return {
    get credentials() {
      return lenient ?? trust.credentials;
    },
    get isRequired() {
      return trust.isRequired;
    },
    onChange: (listener) => void listeners.add(listener),
  };
}

/** A process that was running when the CA was replaced has trusted both for a while. */
function isAnyShared(now: Credentials, before: Credentials): boolean {
  return certificatesIn(before.texts.authorities).some((one) => now.texts.authorities.includes(one));
}
