/** The storefront. Every page requires the login service, and shows recommendations if it gets them. */
import { randomUUID } from "node:crypto";
import { tracedFetch } from "../../src/sdk/sdk.ts";
import { notFound, openPool, serve, sessionOf } from "./server.ts";

const pool = openPool();

serve(async (request, { pathname, searchParams }) => {
  const session = await call<{ customer: string }>(`/sessions/${sessionOf(request)}`, 3000);
  if (session === null) return { status: 401, body: { error: "log in at /login?name=NAME" } };
  const { customer } = session;
  if (pathname === "/orders" && request.method === "POST") {
    // A retry finds its key. It updates the row, because only a commit with a write waits for a standby.
    const { rows } = await pool.query(
      `insert into orders (customer, key, item) values ($1, $2, $3)
       on conflict (customer, key) do update set key = excluded.key returning id, item`,
      [customer, request.headers["idempotency-key"] ?? randomUUID(), searchParams.get("item") ?? "tea"],
    );
    return { status: 201, body: rows[0] };
  }
  if (pathname !== "/") return notFound;
  const [{ rows: orders }, recommended] = await Promise.all([
    pool.query("select id, item from orders where customer = $1 order by id desc limit 5", [customer]),
    call<string[]>("/recommendations", 1000).catch(() => []),
  ]);
  return { status: 200, body: { customer, orders, recommended } };
});

/** Calls another service through the local edge. `tracedFetch` passes the request's context on. Returns null for status 401. */
async function call<Body>(path: string, timeoutMs: number): Promise<Body | null> {
  const response = await tracedFetch(`${process.env.EDGE_URL}${path}`, {
    signal: AbortSignal.timeout(timeoutMs),
  });
  const text = await response.text();
  if (response.status === 401) return null;
  if (!response.ok) throw new Error(`${path.split("/")[1]}: status ${response.status} ${text}`);
  return JSON.parse(text) as Body;
}
