/** Warns before a CA or an etcd certificate expires. A certificate is refused once any CA of its chain has expired (RFC 5280, 6.1.3). */
import { X509Certificate } from "node:crypto";
import { readEtcdSecrets } from "../../../adapters/adapters.ts";
import type { HostProblem } from "../../../core/model/host-requirements.ts";
import type { WallMs } from "../../../core/model/time.ts";
import { certificatesIn, type TrustTexts } from "../../../host/trust/credentials.ts";

const warnMaxMs = 90 * 86_400_000;
const endOf = ({ validTo }: X509Certificate) => Date.parse(validTo);

export async function checkExpiry(
  host: string,
  secretsDir: string,
  trust: Pick<TrustTexts, "leaf" | "authorities"> | undefined,
  now: WallMs,
): Promise<readonly HostProblem[]> {
  // The etcd client reports files that it cannot use.
  const etcd = (await readEtcdSecrets(secretsDir).catch(() => null))?.tls;
  const etcdAdvice = "renew it: see docs/guide/manual-installation.md#certificates-of-etcd";
  const groups = [
    {
      name: "trust",
      title: "the CA of Holdfast's processes",
      certificates: issuersOf(parse(trust?.leaf), parse(trust?.authorities)),
      advice: 'run "holdfast security tls rotate" and "holdfast security tls retire", or renew your own CA',
    },
    {
      name: "etcd-ca",
      title: "the CA of etcd",
      certificates: issuersOf(parse(etcd?.certificate), parse(etcd?.ca)),
      advice: etcdAdvice,
    },
    {
      name: "etcd-cert",
      title: "the certificate for etcd",
      certificates: parse(etcd?.certificate).slice(0, 1),
      advice: etcdAdvice,
    },
  ];
  return groups.flatMap(({ name, title, certificates, advice }): readonly HostProblem[] => {
    const due = certificates.find((one) => endOf(one) - now < warnMsOf(one));
    if (!due) return [];
    const leftMs = endOf(due) - now;
    const text = `${title} on ${host} ${leftMs < 0 ? "expired" : "expires"} at ${new Date(endOf(due)).toISOString()}`;
    const severity = leftMs < warnMsOf(due) / 10 ? "error" : "warning";
    return [{ code: "certificate-expiry", subject: `${host}/${name}`, severity, text, advice }];
  });
}

/** At most a tenth of its lifetime, so that a short-lived certificate that is renewed on time raises no alert. */
function warnMsOf(certificate: X509Certificate): number {
  return Math.min(warnMaxMs, (endOf(certificate) - Date.parse(certificate.validFrom)) / 10);
}

/** The CAs above a leaf. If they are unknown, the trusted CA that lasts longest: a bundle may contain expired CAs that nothing uses. */
function issuersOf(
  [leaf, ...intermediates]: readonly X509Certificate[],
  trusted: readonly X509Certificate[],
): readonly X509Certificate[] {
  const candidates = [...intermediates, ...trusted].sort((a, b) => endOf(b) - endOf(a));
  const issuerOf = (subject?: X509Certificate) => candidates.find((one) => subject?.checkIssued(one));
  const chain: X509Certificate[] = [];
  for (let next = issuerOf(leaf); next && !chain.includes(next); next = issuerOf(next)) chain.push(next);
  return chain.length > 0 ? chain : candidates.slice(0, 1);
}

function parse(pem = ""): readonly X509Certificate[] {
  return certificatesIn(pem).map((one) => new X509Certificate(one));
}
