/** A demo never starts in a location that holds the user's files. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { holdfast } from "../../cli/run.ts";
import { exampleText } from "../../core/config/text.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

test("a directory or state file that the demo did not create is rejected and left unchanged", async (t) => {
  const folder = temporaryDirectory(t);
  const documents = join(folder, "documents");
  mkdirSync(documents);
  const mine = join(documents, "state.json");
  writeFileSync(mine, '{"mine":true}');
  const cases = [
    [
      ["--folder", documents],
      /documents already contains files \(state\.json\); choose an empty or new directory/,
    ],
    [["--folder", mine], /state\.json is not a directory/],
    [["--state", mine], /state\.json already exists and was not written by a demo/],
  ] as const;
  for (const [args, reported] of cases) {
    const run = await holdfast(["demo", "--once", ...args], { cwd: folder });
    assert.equal(run.code, 3);
    assert.match(run.stderr, reported);
  }
  assert.deepEqual(readdirSync(documents), ["state.json"]);
  assert.equal(readFileSync(mine, "utf8"), '{"mine":true}');
});

test("a second demo in a folder names the first one, and leaves its state file alone", async (t) => {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-demo-"));
  // A demo recognizes another by a process of this name, and its state file.
  const first = spawn(process.execPath, ["-e", "setInterval(() => undefined, 1000)", "demo"], {
    stdio: "ignore",
  });
  t.after(() => {
    first.kill();
    rmSync(folder, { recursive: true, force: true });
  });
  mkdirSync(join(folder, ".holdfast"));
  const file = join(folder, ".holdfast", "demo.json");
  const state = JSON.stringify({ schema: 1, pid: first.pid, processes: [], members: [] });
  writeFileSync(file, state);
  const second = await holdfast(["demo"], { cwd: folder });
  assert.equal(second.code, 5);
  assert.match(
    second.stderr,
    new RegExp(
      `^a demo runs here already \\(process ${first.pid}\\), .*: stop it, or name another file with --state\n$`,
    ),
  );
  assert.equal(readFileSync(file, "utf8"), state);
});

test("the state file of a killed demo does not divert commands from the topology", async (t) => {
  const folder = temporaryDirectory(t);
  const gone = spawn(process.execPath, ["-e", "", "demo"], { stdio: "ignore" });
  await once(gone, "close");
  mkdirSync(join(folder, ".holdfast"));
  const regions = [{ name: "eu-demo", agent: "http://127.0.0.1:1" }];
  const state = { schema: 1, pid: gone.pid, processes: [], members: [], regions, tokenFile: "token" };
  writeFileSync(join(folder, ".holdfast", "demo.json"), JSON.stringify(state));
  writeFileSync(join(folder, "holdfast.yaml"), exampleText("three-regions.yaml"));
  writeFileSync(join(folder, "token"), "a-token-of-this-test-alone\n");
  const run = await holdfast(["status", "--agent", "nowhere", "--token-file", "token"], { cwd: folder });
  assert.match(run.stderr, /known regions: eu-west, eu-central, eu-north$/m);
});
