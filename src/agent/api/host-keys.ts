/** What the API refuses because of a host's role, in a restricted installation (ADR 0063). */
import type { IncomingMessage } from "node:http";
import type { Context } from "hono";
import type { Action } from "../../core/auth/rules.ts";
import type { CertificateRequest, HostSecrets } from "../../core/model/secrets.ts";
import { tlsPeerOf } from "../../host/trust/dual-protocol.ts";
import type { Identity } from "../../host/trust/identity.ts";
import type { Refused } from "../../runtime/problem.ts";
import type { RouteName } from "./routes.ts";

export interface HostKeys {
  isRestricted(): boolean;
  /** Whether this host can sign topologies, users, sessions and rotations. */
  canSign(): boolean;
  isDatabaseHost(host: string): boolean;
  issueCertificate(
    request: CertificateRequest,
  ): Promise<{ readonly response: { readonly certificate: string } } | Refused>;
  secretsFor(host: string, etcdCertificate: string): Promise<{ readonly response: HostSecrets } | Refused>;
}

/** Actions whose result is signed with the admin key. */
export const signedActions: ReadonlySet<Action> = new Set([
  "apply",
  "rotate-passwords",
  "manage-people",
  "change-trust",
  "break-glass",
  "confirm",
] as const);

export const loginRoutes: ReadonlySet<RouteName> = new Set(["login", "beginLogin", "endLogin"] as const);

/** Witnesses and edges have the shared token too, so the caller's certificate decides. Returns null if the request is allowed. */
export function sharedTokenRefusal(
  keys: HostKeys,
  caller: Identity | null,
  route: RouteName,
  act: Action,
): string | null {
  if (!keys.isRestricted()) return null;
  if (signedActions.has(act) && caller?.role !== "operator")
    return `rule "${act}": the shared token may do this only on a database host: run the command there, or log in with "holdfast auth login"`;
  const readsData = ["wal", "upgradePiece", "hotPages", "topUpCache", "refreshCopy"].includes(route);
  if (readsData && !(caller?.role === "agent" && keys.isDatabaseHost(caller.region)))
    return "only the agent of a database host may read WAL and data files";
  return null;
}

/** Returns null for plain text, and for a client without a valid certificate. */
export function callerOf(c: Context): Identity | null {
  const { incoming } = (c.env ?? {}) as { readonly incoming?: IncomingMessage };
  const peer = incoming && tlsPeerOf(incoming.socket);
  return peer?.kind === "known" ? peer.identity : null;
}
