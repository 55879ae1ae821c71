/**
 * Renews the CA and the certificate of the etcd that `holdfast init` set up. Both keep their key and name, so old and renewed
 * certificates accept each other, and each database host renews its own files without coordination. A witness requests that.
 */
import { createPrivateKey, X509Certificate } from "node:crypto";
import { join } from "node:path";
import { extendCertificate, issueLeaf } from "../../adapters/adapters.ts";
import { hostNamed } from "../../core/model/hosts.ts";
import type { WallMs } from "../../core/model/time.ts";
import type { Topology } from "../../core/model/topology.ts";
import { replaceFile } from "../../host/files/atomic-file.ts";
import { readTextFile, readTextIfAny } from "../../host/files/text-file.ts";
import { certificatesIn } from "../../host/trust/credentials.ts";
import { agentOf } from "../../host/trust/identity.ts";

export const etcdCertificateMs = 10 * 365 * 86_400_000;

/** Resolves with the names of the renewed files. */
export async function renewEtcdCertificates(secretsDir: string, now: WallMs): Promise<readonly string[]> {
  const renewed: string[] = [];
  if (caIn(secretsDir) === null) return renewed;
  for (const name of ["etcd-ca.pem", "etcd-cert.pem"]) {
    const [pem, ...others] = certificatesIn(readTextIfAny(join(secretsDir, name)) ?? "");
    const extended = pem && (await extendEtcdCertificate(secretsDir, pem, now));
    if (!extended) continue;
    replaceFile(join(secretsDir, name), [extended, ...others].join(""), 0o644);
    renewed.push(name);
  }
  return renewed;
}

/** Extends at half of the lifetime, because etcd reads its CA only when it starts. Null if it is not due, or has another issuer. */
export async function extendEtcdCertificate(
  secretsDir: string,
  pem: string,
  now: WallMs,
): Promise<string | null> {
  const authority = caIn(secretsDir);
  if (authority === null) return null;
  const ca = new X509Certificate(authority.certificate);
  if (!ca.subject.includes("CN=Holdfast authority") || !ca.checkPrivateKey(createPrivateKey(authority.key)))
    return null;
  const certificate = new X509Certificate(pem);
  if (etcdCertificateMs / 2 < Date.parse(certificate.validTo) - now || !certificate.verify(ca.publicKey))
    return null;
  // Exactly what was verified: another parser might find a different certificate in a requester's text.
  return extendCertificate(authority, certificate.toString(), now, etcdCertificateMs);
}

/** The key and certificate of a host's member and agent, by file name. Empty without the CA's key. */
export async function issueEtcdCertificate(
  secretsDir: string,
  topology: Topology,
  host: string,
  addresses: readonly string[],
): Promise<Readonly<Record<string, string>>> {
  const authority = caIn(secretsDir);
  if (authority === null) return {};
  const { certificate, key } = await issueLeaf(authority, {
    identity: agentOf(topology.name, host),
    // A member compares the address that another one connects from, which may be any of its host.
    hosts: [...new Set([hostNamed(topology, host)?.agent.host ?? "", "127.0.0.1", ...addresses])],
    forMs: etcdCertificateMs,
  });
  return { "etcd-key.pem": key, "etcd-cert.pem": certificate };
}

function caIn(secretsDir: string) {
  const key = readTextIfAny(join(secretsDir, "etcd-ca.key"));
  return key ? { key, certificate: readTextFile(join(secretsDir, "etcd-ca.pem")) } : null;
}
