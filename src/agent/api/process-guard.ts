/**
 * Middleware that checks the caller's certificate. It runs before the bearer token check, and does not
 * replace it.
 *
 * - The shared token is valid only with the certificate of an agent or of a host's CLI. Users have their own
 *   tokens, and need no certificate.
 * - An agent may act only for its own region.
 * - Health, metrics and OpenAPI contain no secrets, and are public even over plain HTTP.
 * - A certificate request carries its own proof, because the requester's last certificate may have expired.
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

const publicPaths: ReadonlySet<string> = new Set(
  [routes.live, routes.ready, routes.metrics, routes.openapi, routes.issueCertificate].map(
    ({ path }) => path,
  ),
);
const agentOnlyPaths: ReadonlySet<string> = new Set([
  routes.peer.path,
  routes.seal.path,
  routes.wal.path,
  routes.outcomeReport.path,
  routes.upgradePiece.path,
  routes.hotPages.path,
  routes.topUpCache.path,
  routes.refreshCopy.path,
]);

export function guardProcesses(
  app: Hono,
  trust: ProcessTrust,
  hasSharedToken: (c: Context) => boolean,
): void {
  app.use(async (c, next) => {
    const { incoming } = (c.env ?? {}) as { readonly incoming?: IncomingMessage };
    // An internal request has no connection.
    if (incoming === undefined || trust.live.credentials === null || publicPaths.has(c.req.path))
      return next();
    const because = await whyRefused(c, trust, incoming.socket, hasSharedToken);
    if (because === "") return next();
    // Redirect a browser that opens the console over plain HTTP.
    const isPage = c.req.method === "GET" && !c.req.path.startsWith("/v1/");
    if (isPage && tlsPeerOf(incoming.socket) === null) {
      // Use the raw URL: the query may hold an identity provider's response, and `c.req.path` is decoded.
      const { pathname, search } = new URL(c.req.url);
      return c.redirect(`https://${c.req.header("host")}${pathname}${search}`, 308);
    }
    return refusal("HOLDFAST_REQUEST_PROCESS", `${c.req.path}: ${because}`);
  });
}

/** Returns the reason for refusing the request, or "" if it may proceed. */
async function whyRefused(
  c: Context,
  { topology }: ProcessTrust,
  socket: Socket,
  hasSharedToken: (c: Context) => boolean,
): Promise<string> {
  const peer = tlsPeerOf(socket);
  if (peer === null)
    return isLatePlainText(socket) ? "this request was sent in plain text, but TLS is required" : "";
  if (peer.kind === "refused") return peer.isMissing && !hasSharedToken(c) ? "" : peer.because;
  if (!agentOnlyPaths.has(c.req.path))
    return identityMismatch(peer.identity, { topology, roles: ["agent", "operator"] });
  const mismatch = identityMismatch(peer.identity, { topology, roles: ["agent"] });
  if (mismatch !== "" || c.req.path !== routes.peer.path) return mismatch;
  // Hono caches the body for the handler, which validates it.
  const { from } = ((await c.req.json().catch(() => null)) ?? {}) as { readonly from?: unknown };
  return typeof from === "string" ? identityMismatch(peer.identity, { topology, regions: [from] }) : "";
}
