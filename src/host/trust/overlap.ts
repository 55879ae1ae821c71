/**
 * A grace period after a trust change, in which a client can still deliver new certificates to processes that
 * the change locked out. These have a revoked certificate, or were down and know only the previous CAs.
 */
import { Credentials, certificatesIn } from "./credentials.ts";
import type { ClientTrust } from "./known-servers.ts";
import type { LiveTrust } from "./live-trust.ts";

export function overlapOf(trust: LiveTrust, forMs: number): ClientTrust {
  const listeners = new Set<() => void>();
  const notify = () => {
    for (const listener of listeners) listener();
  };
  let last = trust.credentials;
  /** The current credentials without CRLs, or the previous credentials. */
  let lenient: Credentials | null = null;
  trust.onChange(() => {
    const current = trust.credentials;
    const isCutOff = current !== null && last !== null && !sharesCa(current, last);
    if (current !== null && last !== null && (isCutOff || current.texts.revoked !== last.texts.revoked)) {
      const graceCredentials = isCutOff ? last : new Credentials({ ...current.texts, revoked: "" });
      lenient = graceCredentials;
      setTimeout(() => {
        if (lenient === graceCredentials) lenient = null;
        notify();
      }, forMs).unref();
    }
    last = current;
    notify();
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
function sharesCa(current: Credentials, before: Credentials): boolean {
  return certificatesIn(before.texts.authorities).some((one) => current.texts.authorities.includes(one));
}
