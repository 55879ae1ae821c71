/** The client certificate with which a host's CLI connects to agents. */
import { X509Certificate } from "node:crypto";
import { existsSync, readdirSync } from "node:fs";
import { hostname } from "node:os";
import { dirname, join } from "node:path";
import { createSecureContext } from "node:tls";
import { type Connector, connectorTo } from "../../host/trust/connector.ts";
import { certificatesIn } from "../../host/trust/credentials.ts";
import { agentOf } from "../../host/trust/identity.ts";
import type { ClientCredentials } from "../../host/trust/known-servers.ts";
import { listsIn } from "../../host/trust/revocations.ts";
import { isRestricted } from "../../host/witness-secrets.ts";
import { openCredentials, readCa, readTrust, requiredFile, trustDirectoryOf } from "./trust-directory.ts";

const connectWithinMs = 2000;

/**
 * Uses the first `trust` directory that exists beside a token file. Reloads it when the CAs or CRLs change,
 * because a command may be waiting for that change.
 */
export function operatorConnector(tokenFiles: readonly string[]): Connector {
  const directories = tokenFiles.map((file) => trustDirectoryOf(dirname(file)));
  let opened: { readonly for: string; readonly connector: Promise<Connector> } | null = null;
  return (target, onSocket) => {
    // Check for each connection, because the command may be waiting for the first CA.
    const directory = directories.find((one) => existsSync(one)) ?? null;
    const trustState = directory === null ? "" : JSON.stringify(readTrust(directory));
    if (opened?.for !== trustState) opened = { for: trustState, connector: open(directory) };
    opened.connector.then(
      (connect) => connect(target, onSocket),
      (error: Error) => onSocket(error, null),
    );
  };
}

/** Without a trust directory, connects without TLS. */
async function open(directory: string | null): Promise<Connector> {
  const credentials = directory === null ? null : await clientCredentials(directory);
  const isRequired = directory !== null && existsSync(join(directory, requiredFile));
  return connectorTo({ credentials, isRequired, onChange: () => undefined }, connectWithinMs, () => ({
    roles: ["agent"],
  }));
}

/** Returns null if the host trusts no CA. Without a client certificate, the result still verifies servers. */
async function clientCredentials(directory: string): Promise<ClientCredentials | null> {
  const { authorities } = readTrust(directory);
  if (authorities === null) return null;
  const topology = topologyOf(authorities);
  const name = hostname();
  const identity = { topology, region: "any", role: "operator", name } as const;
  try {
    const isIssuedHere = topology !== "" && readCa(directory) !== null;
    if (isIssuedHere || readdirSync(directory).includes(`operator-${name}.pem`))
      return await openCredentials(directory, { identity, hosts: [] });
    // A witness has no operator certificate. That of its agent allows all but administration.
    const [, host] = readdirSync(directory).flatMap((file) => /^agent-(.+)\.pem$/.exec(file) ?? []);
    if (host !== undefined && isRestricted(dirname(directory)) && readCa(directory) === null)
      return await openCredentials(directory, {
        identity: agentOf(topology, decodeURIComponent(host)),
        hosts: [],
      });
  } catch (error) {
    // A user who may not read the keys authenticates with a personal token.
    if (!/EACCES|EPERM|permission/.test(String(error))) throw error;
  }
  return anonymousCredentials(directory);
}

/** Verifies servers, and presents no certificate. */
export function anonymousCredentials(directory: string): ClientCredentials {
  const { authorities, revoked } = readTrust(directory);
  const crl = listsIn(revoked);
  return {
    context: createSecureContext({
      ca: authorities ?? [],
      minVersion: "TLSv1.3",
      ...(crl.length > 0 && { crl: [...crl] }),
    }),
  };
}

/** Returns the topology's name from a Holdfast CA, or "" for an external CA. */
function topologyOf(authorities: string): string {
  const [first = ""] = certificatesIn(authorities);
  const { subjectAltName = "" } = new X509Certificate(first);
  return decodeURIComponent(/URI:spiffe:\/\/([^/,]+)(?=$|,)/.exec(subjectAltName)?.[1] ?? "");
}
