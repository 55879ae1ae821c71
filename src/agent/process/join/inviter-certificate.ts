/** The server certificate that a host presents to invited hosts. */
import { join } from "node:path";
import { createCa, issueLeaf } from "../../../adapters/adapters.ts";
import { replaceFile } from "../../../host/files/atomic-file.ts";
import { readTextIfAny } from "../../../host/files/text-file.ts";
import { agentOf } from "../../../host/trust/identity.ts";
import { invitationsIn } from "./invitations.ts";

const certificateFile = (stateDir: string) => join(invitationsIn(stateDir), "inviter.pem");
const validForMs = 10 * 365 * 24 * 3_600_000;

/**
 * Reads or creates the PEM key and certificate. They serve only for joining, which must work without a client
 * certificate and whether or not the installation uses TLS.
 */
export async function inviterCertificate(
  stateDir: string,
  topology: string,
  region: string,
): Promise<string> {
  const path = certificateFile(stateDir);
  const existing = readTextIfAny(path);
  if (existing !== null) return existing;
  const authority = await createCa(topology);
  const { key, certificate } = await issueLeaf(authority, {
    identity: agentOf(topology, region),
    hosts: [],
    forMs: validForMs,
  });
  replaceFile(path, `${key}${certificate}`);
  return `${key}${certificate}`;
}
