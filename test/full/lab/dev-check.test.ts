/** `holdfast dev --check` through a switchover, with a service whose files, logins and job Holdfast does not protect. */
import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import type { Verdict } from "../../../src/lab/dev/verdict.ts";
import { holdfast } from "../../cli/run.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const service = `
  const { createServer } = require("node:http");
  const { writeFileSync } = require("node:fs");
  const pool = new (require(process.argv[2]).Pool)().on("error", () => undefined);
  pool.query("create table if not exists invoices (at timestamptz)").then(() => {
    setInterval(() => pool.query("insert into invoices values (now())").catch(() => undefined), 1000);
    createServer((request, response) => {
      if (!request.headers.cookie) response.setHeader("set-cookie", "session=" + crypto.randomUUID());
      writeFileSync("upload.txt", "tea");
      response.end("guest");
    }).listen(process.env.PORT, "127.0.0.1");
  });`;

test("dev --check runs a switchover, and reports the service's local files, session cookies and duplicated background job", {
  timeout: 600_000,
}, async (t) => {
  const directory = temporaryDirectory(t);
  writeFileSync(join(directory, "server.js"), service);
  const driver = fileURLToPath(new URL("../../../node_modules/pg", import.meta.url));
  const options = [
    "--check",
    "--fault",
    "switchover",
    "--rate",
    "3",
    "--json",
    "v.json",
    "--request",
    "GET /",
  ];
  const run = await holdfast(["dev", ...options, "--", process.execPath, "server.js", driver], {
    cwd: directory,
    timeoutMs: 500_000,
  });
  const output = `${run.stdout}\n${run.stderr}`;
  assert.ok(existsSync(join(directory, "v.json")), output);
  const { findings } = JSON.parse(readFileSync(join(directory, "v.json"), "utf8")) as Verdict;
  const kindsOf = (pattern: RegExp) =>
    findings.filter(({ text }) => pattern.test(text)).map(({ kind }) => kind);
  assert.deepEqual(kindsOf(/upload\.txt/), ["hurt"]);
  assert.deepEqual(kindsOf(/cookie/), ["note"]);
  assert.deepEqual(kindsOf(/insert into invoices/), ["note"]);
  // Without a holdfast.yaml, session continuity is off, as in a new installation.
  assert.deepEqual(kindsOf(/sessionContinuity/), ["note"]);
  assert.deepEqual(kindsOf(/had a new primary/), ["good"]);
  assert.equal(run.code, 7);
});
