/** The login service. Users reach `/login` and `/logout`; only other services may look a session up. */
import { randomUUID } from "node:crypto";
import { notFound, openPool, serve, sessionOf } from "./server.ts";

const pool = openPool();

serve(async (request, { pathname, searchParams }) => {
  // A real service would verify the code of an identity provider here.
  if (pathname === "/login") {
    const [id, customer] = [randomUUID(), searchParams.get("name") ?? "guest"];
    await pool.query("insert into sessions values ($1, $2)", [id, customer]);
    return {
      status: 303,
      body: { customer },
      headers: { location: "/", "set-cookie": `session=${id}; HttpOnly` },
    };
  }
  if (pathname === "/logout" && request.method === "POST") {
    await pool.query("delete from sessions where id = $1", [sessionOf(request)]);
    return { status: 200, body: {} };
  }
  if (!pathname.startsWith("/sessions/")) return notFound;
  const { rows } = await pool.query("select customer from sessions where id = $1", [pathname.split("/")[2]]);
  return rows[0] ? { status: 200, body: rows[0] } : { status: 401, body: { error: "no such session" } };
});
