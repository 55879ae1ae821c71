/** The certificates that a host without the CA's key may have. Their names and addresses come from the topology, never from a request. */
import { createHmac } from "node:crypto";
import type { LeafRequest } from "../../../adapters/adapters.ts";
import { hostNamed, hostOf } from "../../../core/model/hosts.ts";
import type { CertificateRequest } from "../../../core/model/secrets.ts";
import type { Edge, Topology } from "../../../core/model/topology.ts";
import { agentOf } from "../../../host/trust/identity.ts";
import { walCopiesIn } from "../../units.ts";

/** A requester owns a renewal key. It is a host, or one edge that runs apart from the host under which it is listed. */
export const edgeRequester = (edge: string) => `edge/${edge}`;

export function certificatesOf(topology: Topology, requester: string): readonly LeafRequest[] {
  const agent = hostNamed(topology, requester)?.agent;
  return [
    ...(agent ? [{ identity: agentOf(topology.name, requester), hosts: [agent.host] }] : []),
    ...walCopiesIn(topology, requester).map(({ walCopy: { name, host } }) => ({
      identity: { topology: topology.name, region: requester, role: "member", name } as const,
      hosts: [host],
    })),
    ...topology.edges
      .filter((edge) => hostOf(edge) === requester || edgeRequester(edge.name) === requester)
      .map((edge) => edgeCertificate(topology, edge)),
  ];
}

export function edgeCertificate(topology: Topology, { region, name, admin }: Edge): LeafRequest {
  return { identity: { topology: topology.name, region, role: "edge", name }, hosts: [admin.host] };
}

/** Covers the public key, so a copied request yields only a certificate for the requester's own key. */
export function proofOf(renewalKey: string, { uri, publicKey }: Omit<CertificateRequest, "proof">): string {
  return createHmac("sha256", renewalKey.trim()).update(`${uri}\n${publicKey}`).digest("hex");
}
