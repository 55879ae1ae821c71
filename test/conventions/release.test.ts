/** The release command stops at a failure, resumes there, and lists what it ships. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { runStages } from "../../scripts/release/progress.ts";
import { withoutDevPackages } from "../../scripts/release/sbom.ts";

test("a release runs no stage after a failed one, and repeats none that has passed", (t) => {
  const directory = mkdtempSync(join(tmpdir(), "release-"));
  t.after(() => rmSync(directory, { recursive: true }));
  const attempt = (failing?: string) => {
    const ran: string[] = [];
    const stages = ["checks", "tests", "artifacts"].map((name) => ({
      name,
      summary: "",
      run: () => {
        ran.push(name);
        if (name === failing) throw new Error("failed");
      },
    }));
    return { failed: runStages(stages, join(directory, "stages.json"), () => undefined)?.name, ran };
  };
  assert.deepEqual(attempt("tests"), { failed: "tests", ran: ["checks", "tests"] });
  assert.deepEqual(attempt(), { failed: undefined, ran: ["tests", "artifacts"] });
  assert.deepEqual(attempt(), { failed: undefined, ran: [] });
});

test("the SBOM has every dependency, and no development tool", () => {
  const cwd = join(import.meta.dirname, "../..");
  const lock = JSON.parse(readFileSync(join(cwd, "package-lock.json"), "utf8"));
  const whole = execFileSync("npm", ["sbom", "--sbom-format=cyclonedx", "--package-lock-only"], {
    cwd,
    encoding: "utf8",
    maxBuffer: 2 ** 26,
  });
  const names = withoutDevPackages(JSON.parse(whole), lock).components.map(({ name }) => name);
  assert.deepEqual(
    Object.keys(lock.packages[""].dependencies).filter((name) => !names.includes(name)),
    [],
  );
  assert.ok(!names.includes("@biomejs/biome"));
});
