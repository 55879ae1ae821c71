/** Lists a topology's TLS endpoints, and describes the state of their certificates. */

import type { ProcessCertificate } from "../adapters/adapters.ts";
import { hostsOf } from "../core/model/hosts.ts";
import { describeSpan } from "../core/model/primitives/describe.ts";
import type { Address, Topology } from "../core/model/topology.ts";
import { renewalOverdueMs } from "../host/trust/credentials.ts";

export function certificateEndpoints({
  edges,
  ...topology
}: Topology): readonly { readonly name: string; readonly address: Address }[] {
  return [
    ...hostsOf(topology).map(({ name, agent }) => ({ name: `agent ${name}`, address: agent })),
    ...edges.map(({ name, admin }) => ({ name: `edge ${name}`, address: admin })),
  ];
}

export function isCertificateHealthy({ shows }: ProcessCertificate): boolean {
  return shows !== null && Date.now() + renewalOverdueMs < shows.endsAt;
}

export function describeCertificate({ state, shows, because }: ProcessCertificate): string {
  if (state === "silent") return `does not answer: ${because}`;
  if (shows === null) return 'uses plain text: "holdfast security tls upgrade" issues it a certificate';
  const leftMs = shows.endsAt - Date.now();
  if (leftMs < 0) return `EXPIRED ${describeSpan(-leftMs)} ago; the process is still running`;
  const until = `until ${new Date(shows.endsAt).toISOString().slice(0, 10)}`;
  return leftMs < renewalOverdueMs ? `${until}: its renewal is overdue; see the log of its agent` : until;
}
