/** Identifies the peer of a TLS connection, or explains why it is not trusted. */
import type { X509Certificate } from "node:crypto";
import type { TLSSocket } from "node:tls";
import { describe, type Identity, identityIn, type Role } from "./identity.ts";

export type Peer = { readonly kind: "known"; readonly identity: Identity } | Refused;

export interface Refused {
  readonly kind: "refused";
  /** A user-facing message. */
  readonly because: string;
  /** Whether expiry is the certificate's only problem. */
  readonly isExpired: boolean;
  /** Whether the peer presented no certificate. */
  readonly isMissing: boolean;
}

/** The identity that a peer must have. An omitted or empty field matches anything. */
export interface ExpectedPeer {
  readonly topology?: string;
  readonly roles?: readonly Role[];
  readonly regions?: readonly string[];
  readonly name?: string;
  /** The connection only renews the peer's certificate, so on this host that may have wrong dates (`isLocalAndOnlyMisdated`). */
  readonly isForRenewal?: boolean;
}

/**
 * Call this after the handshake. Pass `certificate` if it was already read, because Node returns a server's
 * only once.
 */
export function peerOf(socket: TLSSocket, certificate = socket.getPeerX509Certificate()): Peer {
  if (certificate === undefined) return { ...refused("the peer presented no certificate"), isMissing: true };
  if (!socket.authorized) return whyUnauthorized(String(socket.authorizationError), certificate.validTo);
  return peerNamedIn(certificate);
}

/** For a certificate that has been verified. */
export function peerNamedIn(certificate: X509Certificate): Peer {
  const identity = identityIn(certificate);
  return identity === null
    ? refused(
        `its certificate names no process of Holdfast, but ${certificate.subjectAltName ?? certificate.subject}`,
      )
    : { kind: "known", identity };
}

/** Returns why the identity does not match, or "" if it does. */
export function identityMismatch(identity: Identity, expected: ExpectedPeer): string {
  const { topology, roles = [], regions = [], name } = expected;
  const isSameTopology = topology === undefined || identity.topology === topology;
  const matches =
    isSameTopology &&
    (roles.length === 0 || roles.includes(identity.role)) &&
    (regions.length === 0 || regions.includes(identity.region)) &&
    (name === undefined || identity.name === name);
  if (matches) return "";
  const wanted = [
    name ?? (roles.length > 0 ? roles.join(" or ") : "any process"),
    ...(regions.length > 0 ? [`of ${regions.join(" or ")}`] : []),
  ].join(" ");
  const other = isSameTopology ? "" : ` of the topology ${identity.topology}`;
  return `its certificate belongs to ${describe(identity)}${other}, and ${wanted} is expected here`;
}

/** `code` is OpenSSL's verification error. */
export function whyUnauthorized(code: string, validTo: string): Refused {
  if (/CERT_HAS_EXPIRED/.test(code))
    return { ...refused(`its certificate has expired, on ${validTo}`), isExpired: true };
  return refused(reasons[/[A-Z_]{6,}/.exec(code)?.[0] ?? ""] ?? `its certificate is not valid (${code})`);
}

const unknownAuthority = "its certificate is signed by a CA that is not trusted here";

const reasons: Readonly<Record<string, string>> = {
  CERT_REVOKED: "its certificate was revoked",
  UNABLE_TO_GET_CRL: "revoked.pem has no list of the CA that signed its certificate",
  CRL_HAS_EXPIRED:
    "the list of revoked certificates here (revoked.pem) has expired: replace it with the CA's current list",
  CRL_NOT_YET_VALID:
    "the list of revoked certificates here (revoked.pem) is not valid yet: compare this host's clock with others",
  CERT_NOT_YET_VALID: "its certificate is not valid yet: compare the clocks of both hosts",
  SELF_SIGNED_CERT_IN_CHAIN: unknownAuthority,
  DEPTH_ZERO_SELF_SIGNED_CERT: unknownAuthority,
  UNABLE_TO_GET_ISSUER_CERT: unknownAuthority,
  UNABLE_TO_GET_ISSUER_CERT_LOCALLY: unknownAuthority,
  UNABLE_TO_VERIFY_LEAF_SIGNATURE: unknownAuthority,
  CERT_SIGNATURE_FAILURE: unknownAuthority,
};

function refused(because: string): Refused {
  return { kind: "refused", because, isExpired: false, isMissing: false };
}
