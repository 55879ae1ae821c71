/** The release command stops at a failure, resumes there, and lists what it ships. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Progress } from "../../scripts/release/progress.ts";
import { withoutDevPackages } from "../../scripts/release/sbom.ts";
import { releaseStages } from "../../scripts/release/stages.ts";
import { temporaryDirectory } from "../temporary-directory.ts";

test("a release runs no stage after a failed one, and repeats none that has passed", (t) => {
  const directory = temporaryDirectory(t);
  const attempt = (failing?: string) => {
    const ran: string[] = [];
    const stages = ["checks", "tests", "artifacts"].map((name) => ({
      name,
      summary: "",
      results: () => ({ failed: name === failing ? 1 : 0 }),
      run: () => {
        ran.push(name);
        if (name === failing) throw new Error("failed");
      },
    }));
    const progress = new Progress(join(directory, "stages.json"), { id: "a", tree: [] });
    return { failed: progress.run(stages, () => undefined)?.name, ran };
  };
  assert.deepEqual(attempt("tests"), { failed: "tests", ran: ["checks", "tests"] });
  assert.deepEqual(attempt(), { failed: undefined, ran: ["tests", "artifacts"] });
  assert.deepEqual(attempt(), { failed: undefined, ran: [] });
  const [first, second, ...more] = JSON.parse(readFileSync(join(directory, "stages.json"), "utf8")).tests
    .attempts;
  assert.deepEqual([first.commit, first.outcome, first.results], ["a", "failed", { failed: 1 }]);
  assert.deepEqual([second.outcome, second.results, more], ["passed", { failed: 0 }, []]);
});

test("an interrupted attempt keeps the rounds that it has finished", (t) => {
  const directory = temporaryDirectory(t);
  const file = join(directory, "stages.json");
  const progress = new Progress(file, { id: "a", tree: [] });
  const chaos = releaseStages(directory).find(({ name }) => name === "chaos-zones")!;
  let recordAtKill = "";
  const run = () => {
    const verdict = {
      met: true,
      exemption: "no-majority",
      figures: { requests: 9, safeFailed: 0, writeGapMs: 1 },
    };
    writeFileSync(
      join(directory, "chaos-zones.json"),
      JSON.stringify({ played: [{ name: "round-1", verdict }] }),
    );
    recordAtKill = readFileSync(file, "utf8");
    execFileSync("sh", ["-c", "exit 130"]);
  };
  const recorded = () => {
    const [{ outcome, results }] = JSON.parse(readFileSync(file, "utf8"))[chaos.name].attempts;
    return [outcome, results?.rounds, results?.roundsWithoutMajority];
  };
  assert.equal(progress.run([{ ...chaos, run }], () => undefined)?.name, chaos.name);
  assert.deepEqual(recorded(), ["interrupted", 1, 1]);
  // After SIGKILL, the next run adds them.
  writeFileSync(file, recordAtKill);
  progress.recordInterrupted([chaos]);
  assert.deepEqual(recorded(), ["interrupted", 1, 1]);
});

test("a release runs each scenario of the lab once", (t) => {
  const parts = releaseStages(temporaryDirectory(t)).filter(({ name }) => name.startsWith("scenarios-"));
  const all = readdirSync(new URL("../../scenarios", import.meta.url)).map((file) => `scenarios/${file}`);
  assert.deepEqual(parts.flatMap(({ files = [] }) => files).sort(), all.sort());
});

test("after a new commit, only the release stages that depend on its changed files run again", (t) => {
  const directory = temporaryDirectory(t);
  const stages = releaseStages(directory).map((stage) => ({
    ...stage,
    output: directory,
    run: () => undefined,
  }));
  const file = join(directory, "stages.json");
  new Progress(file, { id: "a", tree: [] }).run(stages, () => undefined);
  const repeatedBy = (path: string) => {
    const progress = new Progress(file, { id: "b", tree: [`100644 blob 1\t${path}`] });
    return stages.filter((stage) => !progress.hasPassed(stage)).map(({ name }) => name);
  };
  for (const path of ["src/edge/levels.ts", "docs/benchmarks/figures.md", "new/file"])
    assert.deepEqual(repeatedBy(path), ["checks", "fast", "artifacts"]);
  const simulated = stages.filter(({ files }) =>
    files?.some((one) => /\/sim\/(swarm|mutants|liveness)\./.test(one)),
  );
  const shards = simulated.map(({ name }) => name).filter((name) => name.startsWith("full-"));
  assert.notEqual(shards.length, 0);
  for (const path of ["src/core/lease/lease.ts", "src/fencer/main.ts", "src/edge/sql/gate/gate.ts"])
    assert.deepEqual(repeatedBy(path), ["checks", "fast", ...shards, "chaos-synchronous", "artifacts"]);
  const shard = stages.find(({ name }) => name === "full-1");
  assert.ok(shard);
  assert.equal(
    new Progress(file, { id: "b", tree: [] }).hasPassed({ ...shard, files: ["new.test.ts"] }),
    false,
  );
  assert.deepEqual(repeatedBy("release/0.9.0/stages.json"), []);
});

test("a recorded pass does not count in a clone that lacks the stage's output", (t) => {
  const directory = temporaryDirectory(t);
  const output = join(directory, "SHA256SUMS");
  const stage = { name: "artifacts", summary: "", output, run: () => writeFileSync(output, "") };
  const progress = new Progress(join(directory, "stages.json"), { id: "a", tree: [] });
  progress.run([stage], () => undefined);
  assert.equal(progress.hasPassed(stage), true);
  rmSync(output);
  assert.equal(progress.hasPassed(stage), false);
});

test("the SBOM has every dependency, and no development tool", () => {
  const cwd = join(import.meta.dirname, "../..");
  const lock = JSON.parse(readFileSync(join(cwd, "package-lock.json"), "utf8"));
  const whole = execFileSync("npm", ["sbom", "--sbom-format=cyclonedx", "--package-lock-only"], {
    cwd,
    encoding: "utf8",
    maxBuffer: 2 ** 26,
  });
  const names = withoutDevPackages(JSON.parse(whole), lock, [
    "node_modules/zod",
    "node_modules/preact",
  ]).components.map(({ name }) => name);
  assert.deepEqual(
    [...Object.keys(lock.packages[""].dependencies), "zod", "preact"].filter((name) => !names.includes(name)),
    [],
  );
  assert.ok(!names.includes("@biomejs/biome"));
});
