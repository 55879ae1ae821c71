/** `holdfast dev` as a user runs it: the verdict on a service blames the route that fails, and nothing is left. */
import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import type { Verdict } from "../../../../src/lab/dev/verdict.ts";
import { userNamespaceProblem } from "../../../../src/lab/net/user-namespace.ts";
import { holdfast } from "../../../cli/run.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

/**
 * Orders use the database, and the order count does not. The service has its own names for the database,
 * and a dump. Like `next dev`, it listens first, and then finds that another instance has locked its directory.
 */
const service = `
  const { createServer } = require("node:http");
  const { appendFileSync, existsSync, mkdirSync, readFileSync, writeFileSync } = require("node:fs");
  const { Pool } = require(process.argv[2]);
  const tell = (what) => appendFileSync("order.log", what + " " + process.env.REGION + "\\n");
  tell("started");
  const lock = ".cache/server.pid";
  const lives = (pid) => { try { return process.kill(pid, 0); } catch { return false; } };
  function takeFolder() {
    if (process.argv[3] === "shared") return;
    if (existsSync(lock) && lives(Number(readFileSync(lock)))) {
      console.error("Another server is already running here.");
      process.exit(1);
    }
    mkdirSync(".cache", { recursive: true });
    writeFileSync(lock, String(process.pid));
  }
  const pool = new Pool({ host: process.env.SHOP_DB_HOST, port: process.env.SHOP_DB_PORT, user: "shop", password: "secret", database: "shop" });
  pool.on("error", () => undefined);
  const page = '<a href="/count">all</a><form method="post" action="/orders"><input name="item"></form>';
  createServer(async (request, response) => {
    tell("asked");
    try {
      if (request.url === "/") return response.setHeader("content-type", "text/html").end(page);
      if (request.url === "/count") {
        const { rows } = await pool.query("select count(*) from orders");
        return response.end(rows[0].count);
      }
      let body = "";
      for await (const chunk of request) body += chunk;
      const item = new URLSearchParams(body).get("item");
      if (request.method !== "POST" || !item) return response.writeHead(404).end();
      await pool.query("insert into orders (item) values ($1)", [item]);
      response.writeHead(201).end();
    } catch (error) {
      if (request.url === "/count") return response.writeHead(500).end(error.message);
      response.writeHead(503, { "x-holdfast-retry": "writer-changing" }).end();
    }
  }).listen(process.env.PORT, () => setTimeout(takeFolder, 1000));`;
const compose = `
services:
  db:
    image: postgres
    environment: [POSTGRES_DB=shop, POSTGRES_USER=shop, POSTGRES_PASSWORD=secret]
    volumes: ["./shop.sql:/docker-entrypoint-initdb.d/shop.sql"]
  web: { build: ., environment: { SHOP_DB_HOST: db, SHOP_DB_PORT: 5432 } }
`;

test("holdfast dev reports the effect of a region's loss per HTTP route, and removes its PostgreSQL directory", {
  timeout: 600_000,
}, async (t) => {
  const folder = temporaryDirectory(t);
  writeFileSync(join(folder, "server.js"), service);
  writeFileSync(join(folder, "docker-compose.yml"), compose);
  writeFileSync(
    join(folder, "shop.sql"),
    "create table orders (item text);\ncopy orders (item) from stdin;\ntea\n\\.\n",
  );
  const driver = fileURLToPath(new URL("../../../../node_modules/pg", import.meta.url));
  const folders = userNamespaceProblem() === null ? "own" : "shared";
  const run = await holdfast(
    ["dev", "--once", "--json", "v.json", "--", process.execPath, "server.js", driver, folders],
    {
      cwd: folder,
      timeoutMs: 500_000,
    },
  );
  const reported = `${run.stdout}\n${run.stderr}`;
  assert.ok(existsSync(join(folder, "v.json")), reported);
  const verdict = JSON.parse(readFileSync(join(folder, "v.json"), "utf8")) as Verdict;
  assert.match(run.stderr, /requests for a drill: POST \/orders, GET \/, GET \/count/);
  const hurt = new Set(verdict.findings.filter(({ kind }) => kind === "hurt").map(({ route }) => route));
  assert.deepEqual([run.code, [...hurt]], verdict.survived ? [0, []] : [7, ["GET /count"]], reported);
  assert.match(run.stdout, /no database write was lost or done twice \(\d+ acknowledged\)/);
  // Its startup and first request, which may run migrations, must run without other instances.
  assert.match(readFileSync(join(folder, "order.log"), "utf8"), /^started (\S+)\nasked \1\n/);
  assert.match(run.stderr, /its database is at postgresql:\/\/shop:secret@127\.0\.0\.1:\d+\/shop\n/);
  const root = /PostgreSQL in (\S+)/.exec(run.stderr)?.[1] ?? "";
  assert.deepEqual([root.startsWith(tmpdir()), existsSync(root)], [true, false]);
});

test("an unworkable setup is reported with its fix before anything starts", async (t) => {
  const taken = createServer().listen(0, "127.0.0.1");
  t.after(() => taken.close());
  await new Promise((resolve) => taken.once("listening", resolve));
  const { port } = taken.address() as { port: number };
  const cases = [
    [[], 2, /name the command that starts your service: holdfast dev -- npm start/],
    [["--", "no-such-program"], 1, /there is no command "no-such-program" here/],
    [["--port", String(port), "--", "node"], 5, /is in use: .* choose another one with --port/],
    [
      ["--request", "todos", "--", "node"],
      2,
      /"todos" is not a valid request: use a form such as GET \/todos/,
    ],
    [["--dump", "no.sql", "--", "node"], 3, /there is no file .*no\.sql/],
  ] as const;
  for (const [args, code, reported] of cases) {
    const run = await holdfast(["dev", ...args], { cwd: tmpdir() });
    assert.match(run.stderr, reported);
    assert.equal(run.code, code);
  }
});
