/**
 * Runs the code examples in the docs. Those in `application-requirements.md` and `sdk.md` have their own
 * tests, `service-page` and `package-users`, and `external/recipes` runs the SQL for MariaDB.
 */
import assert from "node:assert/strict";
import { execFile, spawnSync } from "node:child_process";
import { once } from "node:events";
import { globSync, mkdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { after, before, type TestContext, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { captureSetupSql } from "../../../src/adapters/postgres/active-active/capture.ts";
import { makeRole } from "../../../src/adapters/postgres/active-active/privileges.ts";
import { startPostgres, type TestPostgres } from "../../examples/postgres.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const run = promisify(execFile);
const root = fileURLToPath(new URL("../../..", import.meta.url));

const python = "/usr/bin/python3";
const replicasPage = "docs/guide/read-replicas.md";
const callsPage = "docs/guide/service-calls.md";
const mariadbPage = "docs/guide/external-databases.md";
const outboxPage = "docs/guide/application-requirements.md";

const examples = globSync("{README.md,{contributing,docs}/**/*.md}", { cwd: root })
  .sort()
  .flatMap((page) => {
    const blocks = readFileSync(join(root, page), "utf8").matchAll(/^ *```(\w+)\n([\s\S]*?)^ *```/gm);
    return [...blocks].map(([, language = "", text = ""]) => ({ page, language, text }));
  })
  // Other tests run the SDK's examples, and the tables of the example services.
  .filter(
    ({ page, language }) => page !== "docs/guide/sdk.md" && !(page === outboxPage && language === "sql"),
  );

const exampleIn = (page: string, language: string) =>
  (examples.find((one) => one.page === page && one.language === language) ?? assert.fail(page)).text;

const lacks = (program: string, ...args: readonly string[]) => spawnSync(program, args).status !== 0;

let postgres: TestPostgres;

before(async () => {
  postgres = await startPostgres();
  await postgres.sql("ALTER SYSTEM SET wal_level = logical");
  await postgres.kill();
  await postgres.start();
});

after(async () => {
  await postgres?.[Symbol.asyncDispose]();
});

test("every program in the docs is run by a test", () => {
  const programs = examples.filter(({ language }) => !/^(sh|yaml|json|ini|text|sql)$/.test(language));
  assert.deepEqual(
    programs.map(({ page, language }) => [page, language]),
    [
      ["contributing/history.md", "ts"],
      [outboxPage, "js"],
      [replicasPage, "python"],
      [replicasPage, "python"],
      [replicasPage, "ruby"],
      [callsPage, "js"],
      [callsPage, "python"],
    ],
  );
});

test("PostgreSQL accepts each SQL example, and the subscriptions deliver rows", async () => {
  await using subscriber = await startPostgres();
  const tables =
    "CREATE TABLE orders (id int PRIMARY KEY); CREATE SCHEMA other; CREATE TABLE other.stock (id int)";
  await postgres.sql(`${tables}; CREATE PUBLICATION stock FOR TABLE other.stock`);
  await postgres.sql("INSERT INTO orders VALUES (7); INSERT INTO other.stock VALUES (8)");
  await subscriber.sql(tables);
  await postgres.sql("CREATE DATABASE orders");
  await postgres.sql(`${makeRole("unused")} ${captureSetupSql};
    INSERT INTO holdfast_shared.tables VALUES ('cart_items', '', '[]'), ('wishes', '', '[]');
    CREATE TABLE wishes (id int PRIMARY KEY, list text[])`);
  await subscriber.sql("CREATE TABLE wishes (id int PRIMARY KEY, list text[])");
  for (const { page, language, text } of examples) {
    if (language !== "sql" || page === mariadbPage) continue;
    const role = /user=(\w+)/.exec(text)?.[1] ?? "holdfast";
    const here = `connection 'host=127.0.0.1 port=${postgres.port} dbname=postgres user=${role}'`;
    const isSubscription = /create subscription/i.test(text);
    // A subscriber needs each table that is published.
    const servers = isSubscription
      ? [subscriber]
      : /^create table/i.test(text)
        ? [postgres, subscriber]
        : [postgres];
    for (const server of servers)
      await assert.doesNotReject(server.sql(text.replace(/connection\s+'[^']*'/gi, here)), page);
  }
  const arrived = () => subscriber.sql("SELECT id FROM orders UNION SELECT id FROM other.stock ORDER BY id");
  const deadline = performance.now() + 120_000;
  while ((await arrived()).length < 2 && performance.now() < deadline) await sleep(100);
  assert.deepEqual(await arrived(), [{ id: 7 }, { id: 8 }]);
});

test("the history checker's example compiles, and finds no anomaly on a single PostgreSQL server", async (t) => {
  const folder = temporaryDirectory(t);
  symlinkSync(join(root, "node_modules"), join(folder, "node_modules"));
  const { text = "" } = examples.find(({ language }) => language === "ts") ?? {};
  const here = `places: ["${postgres.url}"], operationsMax: 300, forMs: 60_000`;
  const source = text.replaceAll("../", root).replace(/places: \[.*?\]/, here);
  assert.ok(source.includes(here));
  writeFileSync(join(folder, "history.mts"), source);
  const options = ["--strict", "--noEmit", "--module", "nodenext", "--types", "node", "--skipLibCheck"];
  const more = ["--target", "es2024", "--lib", "es2024,esnext.disposable", "--allowImportingTsExtensions"];
  await run(join(root, "node_modules/.bin/tsc"), ["--ignoreConfig", ...options, ...more, "history.mts"], {
    cwd: folder,
  });
  await postgres.beginEpoch(1, "pg-west");
  const { stdout } = await run(process.execPath, ["history.mts"], { cwd: folder });
  assert.equal(stdout, "valid [] []\n");
});

test("the outbox recipe queues one job for a repeated order, and retries a failed delivery", async () => {
  await using database = await startPostgres();
  const id = "11111111-1111-4111-8111-111111111111";
  const source = `${exampleIn(outboxPage, "js")}
    let attempts = 0;
    const receiver = (await import("node:http")).createServer((request, response) => {
      console.log(request.headers["idempotency-key"]);
      response.writeHead(++attempts === 1 ? 503 : 204).end();
    });
    await new Promise((resolve) => receiver.listen(0, "127.0.0.1", resolve));
    process.env.RECEIVER_URL = "http://127.0.0.1:" + receiver.address().port;
    await placeOrder("${id}", "tea");
    await placeOrder("${id}", "tea");
    setInterval(async () => {
      const { rowCount } = await pool.query("select from pgboss.job where state = 'completed'");
      if (rowCount > 0) process.exit();
    }, 200);`;
  const env = { ...process.env, DATABASE_URL: database.url };
  const options = { cwd: root, env, timeout: 60_000 };
  const { stdout } = await run(process.execPath, ["--input-type=module", "--eval", source], options);
  assert.equal(stdout, `${id}\n${id}\n`);
  assert.deepEqual(await database.sql("SELECT state, data FROM pgboss.job WHERE name = 'order-placed'"), [
    { state: "completed", data: { id, item: "tea" } },
  ]);
});

const context = {
  "x-holdfast-chain": "/web",
  "x-holdfast-deadline-ms": "60000",
  "x-holdfast-positions": "a=1.1.x",
};

/** Stands in for the edge: it records the context of each call, and reports a write. */
async function startCallee(t: TestContext) {
  const calls: unknown[] = [];
  const server = createServer(({ headers }, response) => {
    const leftMs = Number(headers["x-holdfast-deadline-ms"]);
    calls.push([
      headers["x-holdfast-chain"],
      0 < leftMs && leftMs <= 60_000,
      headers["x-holdfast-positions"],
    ]);
    response.writeHead(200, { "x-holdfast-positions": "b=1.2.x" }).end("42");
  });
  t.after(() => void server.close().closeAllConnections());
  await once(server.listen(0, "127.0.0.1"), "listening");
  return { calls, address: `127.0.0.1:${(server.address() as AddressInfo).port}` };
}

test("the Node example of a call passes the context on, and returns the callee's positions", async (t) => {
  const { calls, address } = await startCallee(t);
  const source = `
    import express from "express";
    import { nodeContext, tracedFetch } from "./src/sdk/sdk.ts";
    const app = express();
    ${exampleIn(callsPage, "js")}
    const server = app.listen(0, "127.0.0.1", async () => {
      const response = await fetch("http://127.0.0.1:" + server.address().port, { headers: ${JSON.stringify(context)} });
      console.log(await response.text(), response.headers.get("x-holdfast-positions"));
      process.exit();
    });`;
  const options = { cwd: root, env: { ...process.env, EDGE_URL: `http://${address}` }, timeout: 60_000 };
  const { stdout } = await run(process.execPath, ["--input-type=module", "--eval", source], options);
  assert.deepEqual([stdout, calls], ["42 b=1.2.x\n", [["/web", true, "a=1.1.x"]]]);
});

test("the Python example of a call passes the context on, with the positions of earlier calls", {
  skip: lacks(python, "--version") && "needs python3",
}, async (t) => {
  const { calls, address } = await startCallee(t);
  const program = `${exampleIn(callsPage, "python")}
calls = Calls(${JSON.stringify(context)})
calls.send("${address}", "POST", "/").read()
print(",".join(calls.written), calls.send("${address}", "GET", "/").read().decode())`;
  const { stdout } = await run(python, ["-B", "-c", program]);
  assert.equal(stdout, "b=1.2.x 42\n");
  assert.deepEqual(calls, [
    ["/web", true, "a=1.1.x"],
    ["/web", true, "a=1.1.x,b=1.2.x"],
  ]);
});

/** The blocks of the guide to read replicas, each found by its first comment. */
function replicaExample(comment: string, replicaPort: number): string {
  const block = examples.find(({ page, text }) => page === replicasPage && text.startsWith(`# ${comment}`));
  return (block ?? assert.fail(comment)).text
    .replace("10.2.0.5, port: 7432, database: shop", `127.0.0.1, port: ${postgres.port}, database: postgres`)
    .replace("7435", `${replicaPort}`);
}

/** Starts a second server. On each, the view `servers` tells its role. */
async function startReplica(): Promise<TestPostgres> {
  const replica = await startPostgres();
  const create = (role: string) => `CREATE OR REPLACE VIEW servers AS SELECT 1 AS id, '${role}' AS role`;
  await Promise.all([postgres.sql(create("primary")), replica.sql(create("replica"))]);
  return replica;
}

test("the Django example reads from the replica only in safe requests", {
  skip: lacks(python, "-c", "import django, psycopg2") && "needs python3-django",
}, async (t) => {
  await using replica = await startReplica();
  const folder = temporaryDirectory(t);
  writeFileSync(join(folder, "replicas.py"), replicaExample("replicas.py", replica.port));
  const settings = `
SECRET_KEY, ROOT_URLCONF, ALLOWED_HOSTS, MIDDLEWARE = "test", "__main__", ["*"], []
DATABASES = {"default": {"ENGINE": "django.db.backends.postgresql", "NAME": "postgres", "USER": "holdfast",
                         "HOST": "127.0.0.1", "PORT": ${postgres.port}}}
${replicaExample("settings.py", replica.port)}`;
  writeFileSync(join(folder, "settings.py"), settings);
  const program = `
import django
django.setup()
from django import http, test, urls
from django.db import models
class Server(models.Model):
    role = models.TextField()
    class Meta: app_label, db_table = "shop", "servers"
urlpatterns = [urls.path("", lambda request: http.HttpResponse(Server.objects.get().role))]
client = test.Client()
print(*(send("/").content.decode() for send in (client.get, client.post, client.get)), Server.objects.get().role)`;
  const env = { ...process.env, DJANGO_SETTINGS_MODULE: "settings" };
  const { stdout } = await run(python, ["-B", "-c", program], { cwd: folder, env });
  assert.equal(stdout, "replica primary replica primary\n");
});

test("the Rails example reads from the replica only in safe requests, even right after a write", {
  skip: lacks("ruby", "-e", "gem 'railties'; gem 'activerecord'; gem 'pg'") && "needs ruby-railties",
}, async (t) => {
  await using replica = await startReplica();
  const folder = temporaryDirectory(t);
  mkdirSync(join(folder, "config"));
  writeFileSync(join(folder, "config/database.yml"), replicaExample("database.yml", replica.port));
  const [inRecord, inApplication] = replicaExample("app/models", replica.port).split("\n\n");
  const program = `
%w[rails active_record/railtie action_controller/railtie].each { require _1 }
class Shop < Rails::Application
  config.root, config.eager_load, config.secret_key_base, config.logger = Dir.pwd, false, "test", Logger.new(nil)
  ${inApplication}
end
Shop.initialize!
class ApplicationRecord < ActiveRecord::Base
  self.abstract_class = true
  ${inRecord}
end
class Server < ApplicationRecord; end
Shop.routes.draw { match "/", via: :all, to: ->(_) { [200, {}, [Server.take.role]] } }
client = ActionDispatch::Integration::Session.new(Rails.application)
puts %i[get post get].map { client.send(_1, "/"); client.response.body }.join(" ")`;
  const env = { ...process.env, PGUSER: "holdfast", RAILS_ENV: "production" };
  const { stdout } = await run("ruby", ["-e", program], { cwd: folder, env });
  assert.equal(stdout, "replica primary replica\n");
});
