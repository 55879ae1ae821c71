/** `npm run bench` lists every benchmark, and each describes its flags and checks them before it starts anything. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readdirSync } from "node:fs";
import { test } from "node:test";
import { fileURLToPath } from "node:url";

const folder = new URL("../../../bench/", import.meta.url);
const benches = readdirSync(folder).filter((name) => name !== "shared" && name !== "packages");

function bench(...words: readonly string[]) {
  const file = fileURLToPath(new URL("../scripts/bench.ts", folder));
  return spawnSync(process.execPath, [file, ...words], { encoding: "utf8", timeout: 30_000 });
}

test("without a name every benchmark is listed with a summary, and an unknown name is refused", () => {
  const { status, stdout } = bench();
  assert.equal(status, 0);
  for (const name of benches) assert.match(stdout, new RegExp(`^  ${name} +\\S.{15,}`, "m"));
  assert.equal(bench("nonsense").status, 2);
});

for (const name of benches)
  test(`the benchmark ${name} describes its flags, and rejects unknown ones`, () => {
    const help = bench(name, "--help");
    assert.equal(help.status, 0, help.stderr);
    assert.match(help.stdout, new RegExp(`^\`npm run bench -- ${name}\`: `));
    assert.match(help.stdout, /^ {2}--json VALUE/m);
    const refused = bench(name, "--nonsense");
    assert.equal(refused.status, 2, refused.stderr);
    assert.match(refused.stderr, /--nonsense[\s\S]*--help/);
    assert.doesNotMatch(refused.stderr, / at /, "a mistyped flag prints no stack trace");
  });

test("an invalid number or a missing file is reported with its flag", () => {
  for (const text of ["0.5", "-1", "abc", ""]) {
    const { status, stderr } = bench("continuity", `--runs=${text}`);
    assert.equal(status, 2, stderr);
    assert.ok(stderr.includes(`--runs takes a whole number from 1, not "${text}"`), stderr);
  }
  // This must fail before any process starts, which would otherwise be left behind.
  for (const [name, flag] of [
    ["fuzz", "minutes"],
    ["footprint", "seconds"],
  ] as const) {
    const { status, stderr } = bench(name, `--${flag}=many`);
    assert.equal(status, 2, stderr);
    assert.match(stderr, new RegExp(`^--${flag} takes a whole number from 1, not "many"`));
  }
  const { status, stderr } = bench("peers", "--runs", "0", "--with", "/nowhere/runs.json");
  assert.equal(status, 2, stderr);
  assert.match(stderr, /--with \/nowhere\/runs\.json: ENOENT/);
});
