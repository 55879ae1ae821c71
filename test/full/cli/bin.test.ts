/** The installed launcher finds its Node, and caches compiled code only where its user alone can write. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { chownSync, existsSync, readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { transform } from "esbuild";
import manifest from "../../../package.json" with { type: "json" };
import { temporaryDirectory } from "../../temporary-directory.ts";

const program = fileURLToPath(new URL("../../../bin/holdfast.mjs", import.meta.url));

function versionWith(environment: NodeJS.ProcessEnv): string {
  const env = { PATH: process.env.PATH, ...environment };
  return execFileSync(process.execPath, [program, "--version"], { env, encoding: "utf8" }).trim();
}

test("the launcher caches compiled sources in its user's cache, and runs without one", (t) => {
  const home = temporaryDirectory(t);
  assert.equal(versionWith({ HOME: home }), manifest.version);
  assert.notDeepEqual(readdirSync(join(home, ".cache", "holdfast")), []);
  assert.equal(versionWith({ HOME: "/dev/null" }), manifest.version);
  assert.equal(versionWith({}), manifest.version);
  // Another user could plant code there that this user would run.
  rmSync(join(home, ".cache"), { recursive: true });
  const isRoot = process.getuid?.() === 0;
  if (isRoot) chownSync(home, 1, 1);
  const foreign = isRoot ? home : "/";
  assert.equal(versionWith({ HOME: foreign }), manifest.version);
  assert.equal(existsSync(join(foreign, ".cache", "holdfast")), false);
});

test("an old Node can parse the launcher, and so report what is missing", async () => {
  const text = readFileSync(program, "utf8");
  const written = async (target: string) => (await transform(text, { target })).code;
  // Its syntax must be valid in Node 12.
  assert.equal(await written("node12.22"), await written("esnext"));
});
