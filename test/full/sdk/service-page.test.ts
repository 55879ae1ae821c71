/** The services of examples/minimal, with the guide's tables: compiled, started, sent retries, and shut down. */
import assert from "node:assert/strict";
import { execFile, spawn, spawnSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import {
  copyFileSync,
  existsSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import pg from "pg";
import { freePort } from "../../../src/adapters/system/free-port.ts";
import { startPostgres, type TestPostgres } from "../../examples/postgres.ts";

const run = promisify(execFile);
const root = fileURLToPath(new URL("../../..", import.meta.url));
const page = readFileSync(join(root, "docs/guide/application-requirements.md"), "utf8");
const [, tables = ""] = /```sql\n([\s\S]*?)```/.exec(page) ?? [];

let postgres: TestPostgres;
let folder = "";

before(async () => {
  folder = mkdtempSync(join(tmpdir(), "holdfast-services-"));
  symlinkSync(join(root, "node_modules"), join(folder, "node_modules"));
  writeFileSync(join(folder, "package.json"), JSON.stringify({ type: "module" }));
  postgres = await startPostgres();
  await postgres.sql(tables);
});

after(async () => {
  await postgres?.[Symbol.asyncDispose]();
  rmSync(folder, { recursive: true, force: true });
});

/** The path of Debian's Go packages. */
const goPath = "/usr/share/gocode";
/** Debian's interpreter, which has Debian's packages. Another one may come first on the PATH. */
const python = "/usr/bin/python3";
const hasPython = spawnSync(python, ["-c", "import psycopg2"]).status === 0;
const hasGo = spawnSync("go", ["version"]).status === 0 && existsSync(join(goPath, "src/github.com/lib/pq"));

/** A language -> its missing requirements, and how to run its file. */
const languages = {
  ts: {
    skip: false,
    async build(file: string) {
      const options = [
        "--strict",
        "--noEmit",
        "--module",
        "nodenext",
        "--target",
        "es2023",
        "--types",
        "node",
      ];
      await run(join(root, "node_modules/.bin/tsc"), ["--ignoreConfig", ...options, file], { cwd: folder });
      return [process.execPath, file];
    },
  },
  python: {
    skip: !hasPython && "there is no psycopg2 here",
    build: async (file: string) => [python, file],
  },
  go: {
    skip: !hasGo && "there is no go with github.com/lib/pq here",
    async build(file: string) {
      const env = { ...process.env, GO111MODULE: "off", GOPATH: goPath, GOCACHE: join(folder, "go") };
      await run("go", ["vet", file], { cwd: folder, env });
      await run("go", ["build", "-o", "service", file], { cwd: folder, env });
      return [join(folder, "service")];
    },
  },
} as const;

for (const [language, { skip, build }] of Object.entries(languages))
  test(`the service in ${language} executes each order once, and shuts down gracefully`, {
    skip,
  }, async () => {
    const name = `service.${language === "python" ? "py" : language}`;
    const file = join(folder, name);
    copyFileSync(join(root, "examples/minimal", name), file);
    const [program = "", ...given] = await build(file);
    const port = await freePort();
    const service = spawn(program, given, {
      cwd: folder,
      env: { ...process.env, PORT: String(port), DATABASE_URL: `${postgres.url}?sslmode=disable` },
      stdio: ["ignore", "pipe", "inherit"],
    });
    const ended = once(service, "exit");
    try {
      await once(service.stdout, "data");
      const url = `http://127.0.0.1:${port}`;
      await until(async () => (await fetch(`${url}/healthz`)).status === 200);
      const order = (item: string, key: string) =>
        fetch(`${url}/orders`, { method: "POST", body: item, headers: { "idempotency-key": key } });
      const key = randomUUID();

      const answers = await Promise.all(Array.from({ length: 5 }, () => order(language, key)));
      const reported = await Promise.all(
        answers.map(async (answer) => `${answer.status} ${await answer.text()}`),
      );
      assert.match(reported[0] ?? "", /^201 \{"id": ?"?\d+"?\}$/);
      assert.equal(new Set(reported).size, 1, reported.join("\n"));
      assert.equal((await order("another", key)).status, 422);
      const [row] = await postgres.sql("SELECT count(*)::int AS orders FROM orders WHERE item = $1", [
        language,
      ]);
      assert.equal(row?.orders, 1);
      const lean = await fetch(url, { headers: { "x-holdfast-level": "1" } });
      assert.deepEqual(
        [await lean.text(), await (await fetch(url)).text()],
        ["tea", "tea, and what others like"],
      );

      const lock = new pg.Client(postgres.url);
      lock.on("error", () => {});
      await lock.connect();
      await lock.query("BEGIN; LOCK TABLE orders");
      const waiting = order("waiting", randomUUID());
      await until(async () => {
        const [row] = await postgres.sql("SELECT count(*)::int AS waiting FROM pg_locks WHERE NOT granted");
        return row?.waiting === 1;
      });
      await postgres.kill();
      const under = await waiting;
      assert.deepEqual([under.status, under.headers.get("x-holdfast-retry")], [503, "nothing-done"]);
      const away = await order("later", randomUUID());
      assert.deepEqual([away.status, away.headers.get("x-holdfast-retry")], [503, "nothing-done"]);
      assert.equal((await fetch(`${url}/healthz`)).status, 200);
      await postgres.start();
      await until(async () => (await order(language, key)).status === 201);

      service.kill("SIGTERM");
      await until(async () => (await fetch(`${url}/healthz`)).status === 503);
      assert.equal((await order("last", randomUUID())).status, 201);
      assert.deepEqual(await ended, [0, null]);
    } finally {
      service.kill("SIGKILL");
      await ended;
    }
  });

async function until(holds: () => Promise<boolean>): Promise<void> {
  const deadline = performance.now() + 30_000;
  while (!(await holds().catch(() => false))) assert.ok(performance.now() < deadline, "never");
}
