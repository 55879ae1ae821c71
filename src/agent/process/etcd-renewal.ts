/**
 * Renews the CA and the certificate of the etcd that `holdfast init` set up. Both keep their key and name, so old and renewed
 * certificates accept each other, and each host renews its own files without coordination.
 */
import { createPrivateKey, X509Certificate } from "node:crypto";
import { join } from "node:path";
import { extendCertificate } from "../../adapters/adapters.ts";
import type { WallMs } from "../../core/model/time.ts";
import { replaceFile } from "../../host/files/atomic-file.ts";
import { readTextIfAny } from "../../host/files/text-file.ts";
import { certificatesIn } from "../../host/trust/credentials.ts";

export const etcdCertificateMs = 10 * 365 * 86_400_000;

/** Renews at half of the lifetime, because etcd reads its CA only when it starts. Resolves with the names of the renewed files. */
export async function renewEtcdCertificates(secretsDir: string, now: WallMs): Promise<readonly string[]> {
  const read = (name: string) => readTextIfAny(join(secretsDir, name)) ?? "";
  const authority = { certificate: read("etcd-ca.pem"), key: read("etcd-ca.key") };
  if (authority.key === "") return [];
  const ca = new X509Certificate(authority.certificate);
  if (!ca.subject.includes("CN=Holdfast authority") || !ca.checkPrivateKey(createPrivateKey(authority.key)))
    return [];
  const renewed: string[] = [];
  for (const name of ["etcd-ca.pem", "etcd-cert.pem"]) {
    const [pem, ...others] = certificatesIn(read(name));
    if (pem === undefined) continue;
    const certificate = new X509Certificate(pem);
    if (etcdCertificateMs / 2 < Date.parse(certificate.validTo) - now || !certificate.verify(ca.publicKey))
      continue;
    const extended = await extendCertificate(authority, pem, now, etcdCertificateMs);
    replaceFile(join(secretsDir, name), [extended, ...others].join(""), 0o644);
    renewed.push(name);
  }
  return renewed;
}
