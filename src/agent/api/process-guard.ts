/**
 * Which processes an agent answers, by their certificates. It stands before the bearer token, and does not replace it.
 *
 * - The token that all processes share counts only beside the certificate of an agent or of a host's command line. People have
 *   tokens of their own, and need no certificate.
 * - An agent speaks for its own region only.
 * - Health, figures and the description are open, in plain text too: they hold no secret.
 * - A request for a certificate carries its own proof, because the requester's last one may have expired.
 */
import type { IncomingMessage } from "node:http";
import type { Socket } from "node:net";
import type { Context, Hono } from "hono";
import { isLatePlainText, tlsPeerOf } from "../../host/trust/dual-protocol.ts";
import type { LiveTrust } from "../../host/trust/live-trust.ts";
import { identityMismatch } from "../../host/trust/peer.ts";
import { refusal } from "../../runtime/problem.ts";
import { routes } from "./routes.ts";

export interface ProcessTrust {
  readonly live: LiveTrust;
  /** Name of the topology. */
  readonly topology: string;
}

const open: ReadonlySet<string> = new Set(
  [routes.live, routes.ready, routes.metrics, routes.openapi, routes.issueCertificate].map(
    ({ path }) => path,
  ),
);
const ofAgents: ReadonlySet<string> = new Set([
  routes.peer.path,
  routes.seal.path,
  routes.wal.path,
  routes.outcomeReport.path,
  routes.upgradePiece.path,
]);

/** `isShared`: whether a token is the one of all processes. */
export function guardProcesses(app: Hono, trust: ProcessTrust, isShared: (c: Context) => boolean): void {
  app.use(async (c, next) => {
    const { incoming } = (c.env ?? {}) as { readonly incoming?: IncomingMessage };
    // Without a connection the API asks itself.
    if (incoming === undefined || trust.live.credentials === null || open.has(c.req.path)) return next();
    const because = await whyRefused(c, trust, incoming.socket, isShared);
    if (because === "") return next();
    // A browser on its way to the console.
    const isPage = c.req.method === "GET" && !c.req.path.startsWith("/v1/");
    if (isPage && tlsPeerOf(incoming.socket) === null) {
      // As it was sent: an identity provider answers in the query, and `c.req.path` is decoded.
      const { pathname, search } = new URL(c.req.url);
      return c.redirect(`https://${c.req.header("host")}${pathname}${search}`, 308);
    }
    return refusal("HOLDFAST_REQUEST_PROCESS", `${c.req.path}: ${because}`);
  });
}

/** Empty: it may go on. */
async function whyRefused(
  c: Context,
  { topology }: ProcessTrust,
  socket: Socket,
  isShared: (c: Context) => boolean,
): Promise<string> {
  const peer = tlsPeerOf(socket);
  if (peer === null)
    return isLatePlainText(socket) ? "this request was sent in plain text, but TLS is required" : "";
  if (peer.kind === "refused") return peer.isMissing && !isShared(c) ? "" : peer.because;
  if (!ofAgents.has(c.req.path))
    return identityMismatch(peer.identity, { topology, roles: ["agent", "operator"] });
  const other = identityMismatch(peer.identity, { topology, roles: ["agent"] });
  if (other !== "" || c.req.path !== routes.peer.path) return other;
  // Hono keeps the body for the handler, which finds what is wrong with it.
  const { from } = ((await c.req.json().catch(() => null)) ?? {}) as { readonly from?: unknown };
  return typeof from === "string" ? identityMismatch(peer.identity, { topology, regions: [from] }) : "";
}
