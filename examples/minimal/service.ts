/** A service that follows docs/guide/application-requirements.md, which has its tables. */
import { createServer, type IncomingMessage, type ServerResponse } from "node:http";
import { text } from "node:stream/consumers";
import pg from "pg";

const pool = new pg.Pool({ connectionString: process.env.DATABASE_URL, connectionTimeoutMillis: 1000 });
pool.on("error", () => {});
pool.on("connect", (session) => session.on("error", () => {})); // it may end while it is in use
let leaving = false;

// A lost session, or the SQLSTATE of a server that is starting, stopping, full or read-only, or that asks for a retry.
const isOutage = (error: unknown) =>
  !(error instanceof pg.DatabaseError) || /^(08|57P|53300|25006|40001)/.test(error.code ?? "");

async function takeOrder(request: IncomingMessage, response: ServerResponse) {
  const [key, item] = [request.headers["idempotency-key"], await text(request)];
  if (key === undefined) return void response.writeHead(400).end("send an Idempotency-Key");
  let retry = "nothing-done"; // until COMMIT is sent
  let session: pg.PoolClient | undefined;
  let isUnavailable = false; // only an error of the database sets it, not a bug or a failed call to another service
  const sql = async (statement: string, values?: unknown[]) => {
    try {
      session ??= await pool.connect();
      return await session.query(statement, values);
    } catch (error) {
      isUnavailable = isOutage(error);
      throw error;
    }
  };
  try {
    await sql("BEGIN");
    const { rows } = await sql(
      `INSERT INTO request_keys AS k (key, request) VALUES ($1, $2)
       ON CONFLICT (key) DO UPDATE SET asked = k.asked + 1 RETURNING request, answer`,
      [key, item],
    );
    let { answer } = rows[0];
    if (rows[0].request !== item) {
      await sql("ROLLBACK");
      session?.release();
      return void response.writeHead(422).end("this key belongs to another request");
    }
    if (answer === null) {
      const made = await sql("INSERT INTO orders (item) VALUES ($1) RETURNING id", [item]);
      answer = JSON.stringify(made.rows[0]);
      await sql("UPDATE request_keys SET answer = $2 WHERE key = $1", [key, answer]);
    }
    retry = "writer-changing";
    await sql("COMMIT");
    session?.release();
    response.writeHead(201, { "content-type": "application/json" }).end(answer);
  } catch {
    session?.release(true);
    if (!isUnavailable) return void response.writeHead(500).end();
    response.writeHead(503, { "x-holdfast-retry": retry, "retry-after": "1" }).end();
  }
}

const server = createServer((request, response) => {
  if (request.url === "/healthz") response.writeHead(leaving ? 503 : 200).end();
  else if (request.method === "POST") void takeOrder(request, response);
  else
    response.end(Number(request.headers["x-holdfast-level"] ?? 0) < 1 ? "tea, and what others like" : "tea");
});
server.listen(Number(process.env.PORT), () => console.log("ready"));

process.on("SIGTERM", () => {
  leaving = true;
  setTimeout(() => server.close(() => process.exit()), 5000);
});
