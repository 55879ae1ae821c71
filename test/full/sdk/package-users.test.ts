/**
 * `@holdfast/sdk` as services use it: packed, installed with real frameworks and ORMs, imported, required and
 * compiled against.
 */
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { cpSync, mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { fileURLToPath } from "node:url";
import { promisify } from "node:util";
import { captureSetupSql } from "../../../src/adapters/postgres/active-active/capture.ts";
import { makeRole } from "../../../src/adapters/postgres/active-active/privileges.ts";
import { freePort } from "../../../src/adapters/system/free-port.ts";
import { startPostgres, type TestPostgres } from "../../examples/postgres.ts";

const run = promisify(execFile);
const root = fileURLToPath(new URL("../../..", import.meta.url));
const sources = join(root, "test/sdk/users");
/** Cached between runs, which is safe because all its packages have exact versions. */
const project = join(
  root,
  "node_modules/.cache/sdk-users",
  createHash("sha256")
    .update(readFileSync(join(sources, "package.json")))
    .digest("hex")
    .slice(0, 12),
);
const inProject = { cwd: project, timeout: 300_000, maxBuffer: 64 * 1024 * 1024 };

let postgres: TestPostgres;

before(async () => {
  mkdirSync(project, { recursive: true });
  cpSync(sources, project, { recursive: true });
  const install = ["install", "--prefer-offline", "--no-audit", "--no-fund", "--ignore-scripts", "--no-save"];
  const { stdout } = await run(process.execPath, [join(root, "scripts/sdk.mjs")], inProject);
  const tarball = stdout.trim();
  assert.ok(statSync(join(project, tarball)).size < 40_000);
  await run("npm", [...install, `./${tarball}`], { ...inProject, timeout: 900_000 });
  rmSync(join(project, tarball));
  postgres = await startPostgres();
});

after(async () => {
  rmSync(join(project, "uploads"), { recursive: true, force: true });
  await postgres?.[Symbol.asyncDispose]();
});

/** The oldest Node that the SDK supports, and the current one. */
const nodes = { "Node 18": join(project, "node_modules/node-18/bin/node"), "this Node": process.execPath };

async function linesOf<Line>(node: string, program: string): Promise<readonly Line[]> {
  const env = { ...process.env, DATABASE_URL: postgres.url, NODE_OPTIONS: "" };
  const { stdout } = await run(node, [program], { ...inProject, env });
  return stdout
    .trim()
    .split("\n")
    .map((line) => JSON.parse(line) as Line);
}

test("an ORM's own transactions run once per key, and roll back with the handler", async () => {
  const lines = await linesOf<{ orm: string }>(process.execPath, "orms.mjs");
  assert.equal(lines.length, 6);
  for (const { orm, ...reported } of lines)
    assert.deepEqual(reported, { statuses: [201, 201, 201], thrown: "out of luck", rows: [2, 0] }, orm);
});

test("a session that closes mid-transaction breaks neither an ORM's pool nor the service", async () => {
  const lines = await linesOf<{ orm: string; answer: string }>(process.execPath, "lost-sessions.mjs");
  assert.equal(lines.length, 5);
  for (const { orm, answer } of lines) assert.equal(answer, "answers", orm);
});

for (const [name, node] of Object.entries(nodes))
  test(`each framework distinguishes different uploaded files, loaded by require, on ${name}`, async () => {
    const lines = await linesOf<{ service: string; answers: unknown }>(node, "frameworks.cjs");
    assert.equal(lines.length, 11);
    for (const { service, answers } of lines)
      assert.deepEqual(
        answers,
        [
          [201, null, "west"],
          [201, "true", "west"],
          [422, null, "HOLDFAST_IDEMPOTENCY_KEY_REUSED"],
        ],
        service,
      );
  });

/** Each of TypeScript's module resolution modes, with its module kind. */
const settings = {
  node10: { module: "commonjs", moduleResolution: "node10", esModuleInterop: true },
  "node16, CommonJS": { module: "node16", moduleResolution: "node16", esModuleInterop: true },
  "node16, ES modules": { module: "node16", moduleResolution: "node16" },
  bundler: { module: "esnext", moduleResolution: "bundler" },
};

test("the SDK's types resolve under each module setting, and match the frameworks' types", async () => {
  for (const [name, options] of Object.entries(settings)) {
    const isModule = name === "node16, ES modules";
    const file = isModule ? "shop.mts" : "shop.ts";
    if (isModule) cpSync(join(project, "shop.ts"), join(project, file));
    const compilerOptions = {
      ...options,
      strict: true,
      noEmit: true,
      target: "es2022",
      types: ["node"],
      skipLibCheck: true,
    };
    writeFileSync(join(project, "tsconfig.json"), JSON.stringify({ compilerOptions, files: [file] }));
    const checked = await run(process.execPath, ["node_modules/typescript/bin/tsc"], inProject).catch(
      (error: { stdout: string }) => error,
    );
    assert.equal(checked.stdout, "", name);
  }
});

test("the examples of the guide compile together, and each does what the guide says", async () => {
  const guide = readFileSync(join(root, "docs/guide/sdk.md"), "utf8");
  const folder = join(project, "guide");
  mkdirSync(folder, { recursive: true });
  const examples = [...guide.matchAll(/```ts\n\/\/ (\S+)\n([\s\S]*?)```/g)];
  assert.equal(examples.length, guide.split("```ts").length - 1, "each names its file");
  for (const [, file = "", source = ""] of examples) writeFileSync(join(folder, file), source);
  writeFileSync(join(folder, "package.json"), JSON.stringify({ type: "module" }));
  const compilerOptions = {
    module: "nodenext",
    target: "es2022",
    strict: true,
    types: ["node"],
    skipLibCheck: true,
  };
  writeFileSync(join(folder, "tsconfig.json"), JSON.stringify({ compilerOptions }));
  const compiled = await run(
    process.execPath,
    ["node_modules/typescript/bin/tsc", "-p", "guide"],
    inProject,
  ).catch((error: { stdout: string }) => error);
  assert.equal(compiled.stdout, "");

  await postgres.sql(/```sql\n([\s\S]*?)```/.exec(guide)?.[1] ?? "");
  await postgres.sql("CREATE TABLE orders (id int GENERATED ALWAYS AS IDENTITY, item text NOT NULL)");
  const port = await freePort();
  const env = { ...process.env, DATABASE_URL: postgres.url, PORT: String(port) };
  const service = spawn(process.execPath, [join(folder, "orders.js")], { env, stdio: "inherit" });
  const ended = once(service, "exit");
  try {
    const order = () =>
      fetch(`http://127.0.0.1:${port}/orders`, {
        method: "POST",
        headers: { "content-type": "application/json", "idempotency-key": "one", "x-account": "ann" },
        body: JSON.stringify({ item: "tea" }),
      }).then(
        async (answer) => [answer.status, answer.headers.get("location"), await answer.text()],
        () => null,
      );
    const deadline = performance.now() + 60_000;
    let first = await order();
    while (first === null && performance.now() < deadline) first = await order();
    assert.deepEqual(first, [201, "/orders/1", '{"id":1}']);
    assert.deepEqual(await order(), first);
  } finally {
    service.kill();
    await ended;
  }

  await postgres.sql(makeRole("unused") + captureSetupSql);
  await postgres.sql("INSERT INTO holdfast_shared.sources VALUES ('east', now() - interval '1 min')");
  assert.deepEqual(await linesOf(process.execPath, "guide.mjs"), [
    {
      drizzle: "tea",
      kysely: "tea",
      isOn: true,
      hint: "Your last changes from elsewhere may be missing.",
      unit: '{"id":7}',
    },
  ]);
});

test("unit tests keep keys in memory, with Jest and with Vitest", async () => {
  // Jest ignores everything below a directory of that name, and this project is in one.
  const inModules = ["--haste", '{"retainAllFiles":true}', "--testPathIgnorePatterns", "none"];
  const jest = [
    "node_modules/jest/bin/jest.js",
    "--cacheDirectory=node_modules/.cache/jest",
    "--rootDir",
    ".",
    "--testMatch",
    "**/unit.jest.cjs",
    ...inModules,
  ];
  // An old Node cannot require ES modules, and neither can Jest on it.
  assert.match((await run(nodes["Node 18"], jest, inProject)).stderr, /1 passed/);
  const vitest = [
    "node_modules/vitest/vitest.mjs",
    "run",
    "unit.vitest.mjs",
    "--config",
    "vitest.config.mjs",
  ];
  writeFileSync(
    join(project, "vitest.config.mjs"),
    `export default { test: { include: ["unit.vitest.mjs"] } };\n`,
  );
  assert.match((await run(process.execPath, vitest, inProject)).stdout, /1 passed/);
});
