/** The certificate with which a host answers those whom it invited. */
import { join } from "node:path";
import { issueLeaf, makeAuthority } from "../../../adapters/adapters.ts";
import { replaceFile } from "../../../host/files/atomic-file.ts";
import { readTextIfAny } from "../../../host/files/text-file.ts";
import { agentOf } from "../../../host/trust/identity.ts";
import { invitationsIn } from "./invitations.ts";

const certificateFile = (stateDir: string) => join(invitationsIn(stateDir), "inviter.pem");
const validForMs = 10 * 365 * 24 * 3_600_000;

/**
 * Key and certificate with which this host answers those whom it invited, PEM; created if they are missing. They are for nothing
 * else, since a host without any certificate must be able to ask, whatever the processes speak among themselves.
 */
export async function inviterCertificate(
  stateDir: string,
  topology: string,
  region: string,
): Promise<string> {
  const path = certificateFile(stateDir);
  const kept = readTextIfAny(path);
  if (kept !== null) return kept;
  const authority = await makeAuthority(topology);
  const { key, certificate } = await issueLeaf(authority, {
    identity: agentOf(topology, region),
    hosts: [],
    forMs: validForMs,
  });
  replaceFile(path, `${key}${certificate}`);
  return `${key}${certificate}`;
}
