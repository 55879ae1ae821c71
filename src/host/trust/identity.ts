/**
 * A process's identity: its region and role, from a SPIFFE-style URI in its certificate. Host names are not
 * used.
 */
import type { X509Certificate } from "node:crypto";

/** `member` is a PostgreSQL server. `operator` is the CLI on a host with the secrets directory. */
export const roles = ["agent", "edge", "member", "operator"] as const;
export type Role = (typeof roles)[number];

export interface Identity {
  readonly topology: string;
  readonly region: string;
  readonly role: Role;
  /** The name of the edge or member. For an agent, the name of its region. */
  readonly name: string;
}

export function agentOf(topology: string, region: string): Identity {
  return { topology, region, role: "agent", name: region };
}

/** `spiffe://orders/region/eu-west/edge/edge-west` */
export function uriOf({ topology, region, role, name }: Identity): string {
  const [trustDomain, regionPart, namePart] = [topology, region, name].map(encodeURIComponent);
  return `spiffe://${trustDomain}/region/${regionPart}/${role}/${namePart}`;
}

/** Returns null unless the certificate has exactly one Holdfast identity. */
export function identityIn({
  subjectAltName = "",
}: Pick<X509Certificate, "subjectAltName">): Identity | null {
  const named = [
    ...subjectAltName.matchAll(
      /(?:^|, )URI:spiffe:\/\/([^/,]+)\/region\/([^/,]+)\/([a-z]+)\/([^/,]+)(?=$|, )/g,
    ),
  ];
  const [, topology, region, role, name] = named.length === 1 ? (named[0] as RegExpExecArray) : [];
  const known = roles.find((one) => one === role);
  if (!topology || !region || !name || !known) return null;
  try {
    const [trustDomain = "", regionPart = "", namePart = ""] = [topology, region, name].map(
      decodeURIComponent,
    );
    return { topology: trustDomain, region: regionPart, role: known, name: namePart };
  } catch {
    return null;
  }
}

/** `the edge edge-west in eu-west`. */
export function describe({ region, role, name }: Identity): string {
  return role === "agent" ? `the agent of ${region}` : `the ${role} ${name} in ${region}`;
}
