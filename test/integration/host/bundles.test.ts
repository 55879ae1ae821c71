/** The bundled programs: their code caches, and their stack traces. Each test changes its own copy of the runner's build. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { cpSync, readFileSync, rmSync, statSync, symlinkSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { fencerArguments } from "../../../src/adapters/fencer/fencer-command.ts";
import { agentEnvironment } from "../../../src/agent/units.ts";
import { compileBundle } from "../../../src/host/bundles/bundle.ts";
import { writeCodeCaches } from "../../../src/host/bundles/code-caches.ts";
import { noInspector } from "../../../src/host/exec.ts";
import { currentBuild, packageDirectory } from "../../../src/host/program-file.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const build = currentBuild() ?? assert.fail('run this file with "npm test", which builds the checkout');

function copyOfBuild(t: TestContext): string {
  const copy = temporaryDirectory(t);
  cpSync(build, copy, { recursive: true });
  return copy;
}

const node = (args: readonly string[], env: NodeJS.ProcessEnv = {}) =>
  spawnSync(process.execPath, args, { encoding: "utf8", env, timeout: 180_000 });

test("V8 accepts the cache of each server with the flags of its unit", () => {
  const flagsOfFencer = fencerArguments("").filter((word) => word.startsWith("--") && word !== "--config");
  for (const [name, flags, env] of [
    ["cli-agent", [], agentEnvironment],
    ["cli-fencer", [], {}],
    ["fencer-main", flagsOfFencer, {}],
    ["cli-edge", [], {}],
    ["edge-main", [], {}],
    ["edge-processes-worker", [], {}],
  ] as const) {
    const script = `require(process.argv[1]).compileBundle(process.argv[2]).isCached`;
    const files = [join(packageDirectory, "src/host/bundles/bundle.ts"), join(build, `programs/${name}.js`)];
    assert.equal(node([noInspector, ...flags, "-p", script, ...files], env).stdout, "true\n", name);
  }
});

test("a cache of other code, or a damaged or missing one, is ignored and can be written again", async (t) => {
  const copy = copyOfBuild(t);
  const [bundle, cache] = [join(copy, "programs/cli-help.js"), join(copy, "programs/cli-help.cache")];
  const help = () => node([join(copy, "src/cli/cli.js"), "--help"]).stdout;
  // The length stays, which is all that V8 compares.
  writeFileSync(bundle, readFileSync(bundle, "latin1").replace("Multi-region high", "Other-region high"));
  for (const damage of [
    () => undefined,
    () => writeFileSync(cache, readFileSync(cache).fill(0, 4096, 8192)),
    () => truncateSync(cache, 4096),
    () => truncateSync(cache, 0),
    () => rmSync(cache),
  ]) {
    damage();
    assert.equal(compileBundle(bundle).isCached, false);
    assert.match(help(), /Other-region high/);
    await writeCodeCaches(copy);
    assert.equal(compileBundle(bundle).isCached, true);
    assert.match(help(), /Other-region high/);
  }
});

/** Lets another process write a missing cache, and returns its mode. */
function modeOfNewCache(t: TestContext, { umask = 0o022, env = {} }): number {
  const copy = copyOfBuild(t);
  const cache = join(copy, "programs/cli-help.cache");
  rmSync(cache);
  const script = `process.umask(${umask}); require(process.argv[1]).writeCodeCaches(process.argv[2])`;
  node(["-e", script, join(packageDirectory, "src/host/bundles/code-caches.ts"), copy], env);
  return statSync(cache).mode & 0o777;
}

test("the services' accounts can read a cache that was written with the umask of a hardened host", (t) => {
  assert.equal(modeOfNewCache(t, { umask: 0o077 }), 0o644);
});

test("caches are written if the temporary directory is a symbolic link", (t) => {
  const link = join(temporaryDirectory(t), "link");
  symlinkSync(temporaryDirectory(t), link);
  assert.equal(modeOfNewCache(t, { env: { TMPDIR: link } }), 0o644);
});

test("a stack trace names the source's line, unless an upgrade has replaced the map", (t) => {
  const copy = copyOfBuild(t);
  const lineOf = (file: string, text: string) =>
    readFileSync(join(packageDirectory, file), "utf8")
      .split("\n")
      .findIndex((line) => line.includes(text)) + 1;
  // This program does not handle the error of a lock that lasts no time.
  const crash = () => node([join(copy, "src/adapters/sqlite/lock-main.js"), join(copy, "store.db"), "0"]);
  const { status, stderr } = crash();
  assert.equal(status, 1);
  const [thrower, caller] = ["src/adapters/sqlite/lock.ts", "src/adapters/sqlite/lock-main.ts"];
  assert.ok(stderr.includes(`at lockStore (${thrower}:${lineOf(thrower, "new RangeError")})`), stderr);
  assert.ok(stderr.includes(`${caller}:${lineOf(caller, "await lockStore")}\n`), stderr);

  cpSync(join(copy, "programs/fencer-main.lines"), join(copy, "programs/adapters-sqlite-lock-main.lines"));
  assert.match(crash().stderr, /at lockStore \(\S+\/adapters-sqlite-lock-main\.js:\d+:\d+\)/);
});

test("a command with a bundle of its own has the help of the sources, however it is spelt", () => {
  const spellings = ["", "agent", "server agent", "edge run", "fencer", "run", "status", "server status"];
  for (const words of spellings) {
    const args = [...words.split(" ").filter(Boolean), "--help"];
    const [bundled, source] = [join(build, "src/cli/cli.js"), join(packageDirectory, "src/cli/cli.ts")].map(
      (program) => node([program, ...args], { NODE_COMPILE_CACHE: process.env.NODE_COMPILE_CACHE }),
    );
    assert.match(bundled?.stdout ?? "", /^Usage: holdfast/);
    assert.equal(bundled?.stdout, source?.stdout, words);
  }
});
