/** A plain service with a driver's default pool: any database error is a 500. Usage: application.ts DATABASE_URL */
import { createServer } from "node:http";
import { openPool } from "./engines.ts";

const pool = openPool(process.argv[2] ?? "");
createServer(({ method, url = "" }, response) => {
  if (url === "/healthz") return void response.end();
  const id = Number(url.split("/").at(-1));
  pool
    .ids(method === "POST" ? `insert into orders values (${id})` : `select id from orders where id = ${id}`)
    .then(
      () => response.end(),
      (error: Error) => response.writeHead(500).end(error.message),
    );
}).listen(8080);
