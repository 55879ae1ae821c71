/** What the three services share: an HTTP server with the SDK's context and error handling, and a pool of SQL sessions. */
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import pg from "pg";
import { nodeContext, nodeErrors } from "../../src/sdk/sdk.ts";

export interface Reply {
  readonly status: number;
  readonly body: unknown;
  readonly headers?: Readonly<Record<string, string>>;
}

export const notFound: Reply = { status: 404, body: { error: "no such page" } };

export function serve(handle: (request: IncomingMessage, url: URL) => Reply | Promise<Reply>): void {
  const listener = nodeErrors(async (request: IncomingMessage, response: ServerResponse) => {
    // The health check calls no other service, so that one fault does not take all of them out of the routing table.
    if (request.url === "/healthz") return response.end();
    const { status, body, headers } = await handle(request, new URL(request.url ?? "/", "http://shop"));
    response.statusCode = status;
    response.setHeaders(new Headers({ "content-type": "application/json", ...headers }));
    return response.end(`${JSON.stringify(body)}\n`);
  });
  createServer({ keepAliveTimeout: 75_000 }, (request, response) =>
    nodeContext(request, response, () => listener(request, response)),
  ).listen(Number(process.env.PORT), process.env.HOST, () => console.log("listening"));
}

/** `DATABASE_URL` is the SQL address of the local edge, which always leads to the primary. */
export function openPool(): pg.Pool {
  const ignore = () => undefined;
  // A failover closes sessions. The pool replaces them, and a query that was running fails by itself.
  return new pg.Pool({ connectionString: process.env.DATABASE_URL, idleTimeoutMillis: 0 })
    .on("error", ignore)
    .on("connect", (session) => session.on("error", ignore));
}

export function sessionOf({ headers }: IncomingMessage): string {
  return /\bsession=([\w-]+)/.exec(headers.cookie ?? "")?.[1] ?? "none";
}
