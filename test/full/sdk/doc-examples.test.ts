/**
 * Runs the code examples in the docs. Those in `application-requirements.md` and `sdk.md` have their own
 * tests: `service-page` and `package-users`.
 */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { globSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { captureSetupSql } from "../../../src/adapters/postgres/active-active/capture.ts";
import { makeRole } from "../../../src/adapters/postgres/active-active/privileges.ts";
import { startPostgres, type TestPostgres } from "../../examples/postgres.ts";

const run = promisify(execFile);
const root = fileURLToPath(new URL("../../..", import.meta.url));

const examples = globSync("{README.md,docs/**/*.md}", { cwd: root })
  .sort()
  .flatMap((page) => {
    const blocks = readFileSync(join(root, page), "utf8").matchAll(/^ *```(\w+)\n([\s\S]*?)^ *```/gm);
    return [...blocks].map(([, language = "", text = ""]) => ({ page, language, text }));
  })
  .filter(({ page }) => !["docs/guide/sdk.md", "docs/guide/application-requirements.md"].includes(page));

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

test("every TypeScript or JavaScript example in the docs is run by a test", () => {
  const programs = examples.filter(({ language }) => !/^(sh|yaml|json|ini|text|sql)$/.test(language));
  assert.deepEqual(
    programs.map(({ page, language }) => [page, language]),
    [
      ["docs/concepts/history.md", "ts"],
      ["docs/guide/transactional-outbox.md", "js"],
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
    if (language !== "sql") continue;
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
  const folder = mkdtempSync(join(tmpdir(), "holdfast-example-"));
  t.after(() => rmSync(folder, { recursive: true, force: true }));
  symlinkSync(join(root, "node_modules"), join(folder, "node_modules"));
  const { text = "" } = examples.find(({ language }) => language === "ts") ?? {};
  const here = `places: ["${postgres.url}"], operationsMax: 300, forMs: 60_000`;
  const source = text.replaceAll("../../", root).replace(/places: \[.*?\]/, here);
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
  const { text = "" } = examples.find(({ language }) => language === "js") ?? {};
  const source = `${text}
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
