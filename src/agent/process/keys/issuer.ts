/** What a database host issues to hosts without its keys: when they are set up, and later on request. */
import { timingSafeEqual, X509Certificate } from "node:crypto";
import { join } from "node:path";
import {
  issueLeaf,
  leafFileOf,
  readCa,
  renewalKeyFor,
  type SecretsDirectory,
  trustDirectoryOf,
} from "../../../adapters/adapters.ts";
import { hostNamed, hostOf, hostsOf } from "../../../core/model/hosts.ts";
import type { CertificateRequest } from "../../../core/model/secrets.ts";
import type { Topology } from "../../../core/model/topology.ts";
import { digest } from "../../../host/digest.ts";
import { readTextFile } from "../../../host/files/text-file.ts";
import { identityIn, uriOf } from "../../../host/trust/identity.ts";
import {
  databaseKeyFiles,
  hasPasswordsKey,
  isRestricted,
  isWitness,
  passwordsKeyFile,
  pickFiles,
  requestedFiles,
} from "../../../host/witness-secrets.ts";
import { refuse } from "../../../runtime/problem.ts";
import type { HostKeys } from "../../api/host-keys.ts";
import { extendEtcdCertificate, issueEtcdCertificate } from "../etcd-renewal.ts";
import { archiveFilesIn, readSecretsBundle, readSecretsBundleFor } from "../secrets-bundle.ts";
import { certificatesOf, edgeRequester, proofOf } from "./entitlements.ts";

/** The files that complete the bundle of a witness or an edge. `addresses`: those from which its etcd member may connect. */
export async function issueFirstCertificates(
  topology: Topology,
  host: string,
  secretsDir: string,
  addresses: readonly string[] = [],
): Promise<Readonly<Record<string, string>>> {
  const hasAgent = hostNamed(topology, host) !== undefined;
  if (hasAgent && !(isWitness(topology, host) && isRestricted(secretsDir))) return {};
  const others = hostsOf(topology).map(({ agent }) => agent.host);
  const own = addresses.filter((address) => !others.includes(address));
  const files = hasAgent ? { ...(await issueEtcdCertificate(secretsDir, topology, host, own)) } : {};
  const authority = readCa(trustDirectoryOf(secretsDir));
  if (authority === null) return files;
  for (const wanted of certificatesOf(topology, host)) {
    const { key, certificate } = await issueLeaf(authority, wanted);
    files[`trust/${leafFileOf(wanted.identity)}`] = key + certificate;
  }
  return files;
}

export function createHostKeys(topology: Topology, secrets: SecretsDirectory): HostKeys {
  const { directory } = secrets;
  const isDatabaseHost = (host: string) =>
    hostNamed(topology, host) !== undefined && !isWitness(topology, host);
  const lacksKeys = () => refuse("HOLDFAST_REQUEST_NO_KEY", "this host issues no certificates or keys");
  /** Each certificate takes a thread of some 20 MB, so only one is issued at a time. */
  let isIssuing = false;
  const exclusively = async <T>(issue: () => Promise<T>) => {
    if (isIssuing) return refuse("HOLDFAST_REQUEST_UNAVAILABLE", "another certificate is being issued");
    isIssuing = true;
    try {
      return { response: await issue() };
    } finally {
      isIssuing = false;
    }
  };
  return {
    isRestricted: () => secrets.isRestricted,
    canSign: () => !secrets.isRestricted || hasPasswordsKey(directory),
    isDatabaseHost,
    async issueCertificate(request) {
      const authority = readCa(trustDirectoryOf(directory));
      if (authority === null || !hasPasswordsKey(directory)) return lacksKeys();
      const wanted = entitlementFor(topology, directory, request);
      if (wanted === undefined)
        return refuse("HOLDFAST_REQUEST_FORBIDDEN", `this renewal key is not valid for ${request.uri}`);
      return exclusively(async () => ({
        certificate: (await issueLeaf(authority, { ...wanted, publicKey: request.publicKey })).certificate,
      }));
    },
    async secretsFor(host, etcdCertificate) {
      if (!secrets.isRestricted || !hasPasswordsKey(directory)) return lacksKeys();
      const { number } = secrets;
      if (isDatabaseHost(host) && secrets.sharesPasswordsKey) {
        const files = { [passwordsKeyFile]: readTextFile(join(directory, passwordsKeyFile)) };
        return { response: { number, files, withheld: {} } };
      }
      if (!isWitness(topology, host)) return refuse("HOLDFAST_REQUEST_FORBIDDEN", `${host} is not a witness`);
      const bundle = readSecretsBundleFor(topology, host, directory);
      const keys = pickFiles(readSecretsBundle(directory), [
        ...databaseKeyFiles,
        ...archiveFilesIn(topology, [directory]),
      ]);
      const withheld = Object.fromEntries(Object.entries(keys).map(([name, text]) => [name, digest(text)]));
      return exclusively(async () => {
        const extended =
          hostNamedBy(etcdCertificate) === host &&
          (await extendEtcdCertificate(directory, etcdCertificate, Date.now()));
        const etcd = extended && { ...pickFiles(bundle, ["etcd-ca.pem"]), "etcd-cert.pem": extended };
        return { number, files: { ...pickFiles(bundle, requestedFiles), ...etcd }, withheld };
      });
    },
  };
}

function entitlementFor(topology: Topology, secretsDir: string, request: CertificateRequest) {
  const requesters = [
    ...hostsOf(topology).map(({ name }) => name),
    ...topology.edges.flatMap((edge) => [hostOf(edge), edgeRequester(edge.name)]),
  ];
  const requester = requesters.find((name) =>
    timingSafeEqual(
      Buffer.from(digest(proofOf(renewalKeyFor(secretsDir, name), request))),
      Buffer.from(digest(request.proof)),
    ),
  );
  if (requester === undefined) return undefined;
  return certificatesOf(topology, requester).find(({ identity }) => uriOf(identity) === request.uri);
}

function hostNamedBy(certificate: string): string | undefined {
  try {
    return identityIn(new X509Certificate(certificate))?.name;
  } catch {
    return undefined;
  }
}
