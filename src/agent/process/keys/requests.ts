/** Requests to database hosts, by a host without the CA's key. Its renewal key authenticates it, so its certificate may have expired. */
import { generateKeyPairSync } from "node:crypto";
import { join } from "node:path";
import {
  AgentClient,
  anonymousCredentials,
  type LeafRequest,
  leafFileOf,
  readToken,
  trustDirectoryOf,
} from "../../../adapters/adapters.ts";
import { hostsOf } from "../../../core/model/hosts.ts";
import type { Topology } from "../../../core/model/topology.ts";
import { replaceFile } from "../../../host/files/atomic-file.ts";
import { readTextFile } from "../../../host/files/text-file.ts";
import { connectorTo } from "../../../host/trust/connector.ts";
import { uriOf } from "../../../host/trust/identity.ts";
import type { ClientCredentials } from "../../../host/trust/known-servers.ts";
import { isWitness, renewalKeyFile } from "../../../host/witness-secrets.ts";
import { proofOf } from "./entitlements.ts";

const connectWithinMs = 2000;

/** Tries each database host in turn, never in plain text. Rejects with the reason of each. */
export async function callDatabaseHost<T>(
  topology: Topology,
  secretsDir: string,
  credentials: ClientCredentials,
  call: (client: AgentClient) => Promise<T>,
): Promise<T> {
  const token = readToken(join(secretsDir, "token")) ?? "";
  const trust = { credentials, isRequired: true, onChange: () => undefined };
  const failures: Error[] = [];
  for (const { name, agent: address } of hostsOf(topology)) {
    if (isWitness(topology, name)) continue;
    const expected = { topology: topology.name, roles: ["agent"], regions: [name] } as const;
    const connector = connectorTo(trust, connectWithinMs, () => expected);
    try {
      return await AgentClient.ask({ address, token, connector }, call);
    } catch (error) {
      failures.push(error as Error);
    }
  }
  throw new AggregateError(failures, failures.map(({ message }) => message).join("; "));
}

export async function requestCertificate(
  topology: Topology,
  secretsDir: string,
  { identity }: LeafRequest,
  publicKey: string,
): Promise<string> {
  const request = { uri: uriOf(identity), publicKey };
  const proof = proofOf(readTextFile(join(secretsDir, renewalKeyFile)), request);
  const credentials = anonymousCredentials(trustDirectoryOf(secretsDir));
  const { certificate } = await callDatabaseHost(topology, secretsDir, credentials, (client) =>
    client.issueCertificate({ ...request, proof }),
  );
  return certificate;
}

/** Replaces a process's key and certificate. The new key never leaves this host. */
export async function renewByRequest(
  topology: Topology,
  secretsDir: string,
  wanted: LeafRequest,
): Promise<void> {
  const { publicKey, privateKey } = generateKeyPairSync("ec", {
    namedCurve: "P-256",
    publicKeyEncoding: { type: "spki", format: "pem" },
    privateKeyEncoding: { type: "pkcs8", format: "pem" },
  });
  const certificate = await requestCertificate(topology, secretsDir, wanted, publicKey);
  replaceFile(join(trustDirectoryOf(secretsDir), leafFileOf(wanted.identity)), privateKey + certificate);
}
