/** A checkout never runs a build of sources that have been edited since. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cpSync, mkdirSync, readdirSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { packageDirectory } from "../../../src/host/program-file.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

test("a lab command builds once, and again after an edit; other commands run the sources", (t) => {
  const copy = temporaryDirectory(t);
  for (const name of ["bin", "src", "scripts", "examples", "scenarios", "package.json", "tsconfig.json"])
    cpSync(join(packageDirectory, name), join(copy, name), { recursive: true });
  mkdirSync(join(copy, "node_modules"));
  for (const name of readdirSync(join(packageDirectory, "node_modules")).filter((one) => one !== ".cache"))
    symlinkSync(join(packageDirectory, "node_modules", name), join(copy, "node_modules", name));
  // The environment names the build of the checkout that runs this test.
  const holdfast = (...args: string[]) =>
    execFileSync(process.execPath, [join(copy, "bin/holdfast.mjs"), ...args], { encoding: "utf8" }).trim();
  const builds = () => readdirSync(join(copy, "node_modules/.cache/holdfast-builds")).length;

  const version = holdfast("demo", "--version");
  assert.equal(holdfast("test", "lab", "--version"), version);
  assert.equal(builds(), 1);

  const [file, edited] = [join(copy, "src/core/model/version.ts"), version.replaceAll(/\d/g, "7")];
  writeFileSync(file, readFileSync(file, "utf8").replace(`"${version}"`, `"${edited}"`));
  assert.equal(holdfast("status", "--version"), edited);
  assert.equal(builds(), 1);
  assert.equal(holdfast("demo", "--version"), edited);
  assert.equal(builds(), 2);
});
