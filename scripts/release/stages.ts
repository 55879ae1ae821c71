/** What a release must pass, and the artifacts that it builds. */
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import {
  existsSync,
  globSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { basename, delimiter, join } from "node:path";
import { layouts } from "../../src/core/config/starter.ts";
import { version } from "../../src/core/model/version.ts";
import { packagedDrivers } from "../../src/lab/drivers/workload.ts";
import { remainder, select, shardsOf } from "../../test/runner/tiers.ts";
import { bundledListFile } from "../build/licenses.ts";
import type { Stage } from "./progress.ts";
import { summarizeChaos } from "./results.ts";
import { type Lockfile, type Sbom, withoutDevPackages } from "./sbom.ts";

/** The commit of 0.9.0. */
export const lastRelease = "9e92052cb";
export const root = join(import.meta.dirname, "../..");
/** With `CI`, a skipped test fails. `install-test-parts.sh` puts helm in that directory. */
const env = { ...process.env, CI: "true", PATH: `${process.env.PATH}${delimiter}/opt/holdfast-parts/bin` };

/** The code of leases, fencing, the gate, and the replication that releases commits. */
const guards =
  /^src\/(core\/(lease|machine|decide)|fencer|adapters\/(fencer|postgres\/replication)|edge\/sql\/gate)\//;

/** All scenarios take over an hour, and a failure repeats only its part. */
const scenarioParts = 8;

/** A slow stage runs once per release, unless its list of test `files` changes. */
function once(files: readonly string[], stage: Stage): Stage {
  return { ...stage, files, dependsOn: () => false };
}

/** Reports and artifacts go to `directory`. */
export function releaseStages(directory: string): readonly Stage[] {
  const script = (name: string, summary: string, command: string, ...args: readonly string[]): Stage => ({
    name,
    summary,
    run: () => run(root, "npm", "run", command, "--", ...args),
  });
  /** Passes `--json` to the script, and records a summary of that report. */
  const reporting = <Report>(
    summarize: (report: Report) => object,
    ...args: Parameters<typeof script>
  ): Stage => {
    const file = join(directory, `${args[0]}.json`);
    const stage = script(...args, "--json", file);
    return {
      ...stage,
      clear: () => rmSync(file, { force: true }),
      results: () => (existsSync(file) ? summarize(JSON.parse(readFileSync(file, "utf8"))) : undefined),
    };
  };
  const tests = (...args: Parameters<typeof script>) => reporting((counts: object) => counts, ...args);
  const chaos = (name: string, summary: string, ...args: readonly string[]): Stage => {
    const logs = ["--logs", join(directory, name)];
    const installed = ["--installed", "--power", "--drivers", ...packagedDrivers];
    // Each stage of each release has its own faults, and a retry repeats them.
    const seed = 1 + createHash("sha256").update(`${version} ${name}`).digest().readUIntBE(0, 3);
    const stage = reporting(
      (report: Parameters<typeof summarizeChaos>[0]) => ({ seed, ...summarizeChaos(report) }),
      name,
      summary,
      "holdfast",
      "lab",
      "chaos",
      ...installed,
      ...args,
      ...logs,
      `--seed=${seed}`,
    );
    // One run repeats after a change of the guards: the one that may lose no write, and whose histories are checked.
    return { ...stage, dependsOn: (path) => name === "chaos-synchronous" && guards.test(path) };
  };
  const testsIn = (folder: string, name: string, summary: string): Stage =>
    once(select(root, "full", [folder]).files, tests(name, summary, "test:full", folder));
  const shards = shardsOf(remainder(root), 12).map((files, index, { length }) => {
    const part = `${index + 1}/${length}`;
    const stage = once(
      files,
      tests(`full-${index + 1}`, `part ${part} of the full tier`, "test:full", "--shard", part),
    );
    // The simulator's seeds and mutants are the evidence for the guards.
    const provesGuards = files.some((file) => /\/sim\/(swarm|mutants|liveness)\./.test(file));
    return { ...stage, dependsOn: (path: string) => provesGuards && guards.test(path) };
  });
  const scenarioFiles = globSync("scenarios/*.yaml", { cwd: root }).sort();
  const scenarios = Array.from({ length: scenarioParts }, (_, index) => {
    const files = scenarioFiles.filter((_, at) => at % scenarioParts === index);
    const summary = `part ${index + 1}/${scenarioParts} of the lab's scenarios`;
    const names = files.map((file) => basename(file, ".yaml"));
    const args = ["lab", "run", ...names, "--logs", join(directory, "scenarios")];
    return once(files, script(`scenarios-${index + 1}`, summary, "holdfast", ...args));
  });
  const upgrade = ["upgrade", "--from", lastRelease, "--store", "etcd"];
  return [
    script("checks", "types, style and unused code", "check"),
    tests("fast", "the fast tier", "test"),
    once(
      select(root, "integration", []).files,
      tests("integration", "the integration tier", "test:integration"),
    ),
    ...shards,
    testsIn("test/full/kubernetes/", "kubelet", "the image and the chart on a kubelet"),
    testsIn("test/full/lifecycle/", "lifecycle", "hosts with systemd, from installation to removal"),
    once([], script("edge-mutants", "bugs injected into the SQL path", "edge:mutants")),
    ...scenarios,
    ...["overload", "cache", "smuggling"].map((name) =>
      once([], script(`bench-${name}`, `the assertions of the benchmark ${name}`, "bench", name)),
    ),
    ...layouts.map((layout, index) =>
      chaos(
        `chaos-${layout}`,
        `half an hour in the layout ${layout}`,
        `--layout=${layout}`,
        "--for=30m",
        `--at-primary=${index + 1}/${layouts.length}`,
        ...(layout === "synchronous" ? ["--session-continuity"] : []),
      ),
    ),
    once([], script("upgrade", "from the last release and back", "bench", ...upgrade)),
    once(
      [],
      script("upgrade-async", "the same with asynchronous replication", "bench", ...upgrade, "--rpo", "5"),
    ),
    {
      name: "artifacts",
      summary: "npm and Debian packages, the chart, an SBOM and checksums",
      output: join(directory, "artifacts/SHA256SUMS"),
      run: () => buildArtifacts(join(directory, "artifacts")),
    },
  ];
}

export function installParts(): void {
  run(
    root,
    "sh",
    "scripts/install-test-parts.sh",
    "--kubernetes",
    "--lifecycle",
    "--drivers",
    "--applications",
  );
}

function buildArtifacts(directory: string): void {
  rmSync(directory, { recursive: true, force: true });
  mkdirSync(directory);
  run(directory, "helm", "package", join(root, "charts/holdfast"));
  // The npm package has the same name.
  renameSync(join(directory, `holdfast-${version}.tgz`), join(directory, `holdfast-chart-${version}.tgz`));
  run(root, "npm", "pack", "--loglevel=error", "--pack-destination", directory);
  run(directory, process.execPath, join(root, "scripts/sdk.mjs"));
  run(directory, process.execPath, join(root, "scripts/package.ts"));
  const sbom = withoutDevPackages(
    JSON.parse(outputOf(root, "npm", "sbom", "--sbom-format=cyclonedx", "--package-lock-only")) as Sbom,
    JSON.parse(readFileSync(join(root, "package-lock.json"), "utf8")) as Lockfile,
    JSON.parse(readFileSync(join(root, "dist", bundledListFile), "utf8")) as string[],
  );
  writeFileSync(join(directory, `holdfast-${version}.cdx.json`), JSON.stringify(sbom, null, 2));
  writeFileSync(join(directory, "SHA256SUMS"), outputOf(directory, "sha256sum", ...readdirSync(directory)));
}

function run(cwd: string, program: string, ...args: readonly string[]): void {
  execFileSync(program, args, { cwd, env, stdio: ["ignore", "inherit", "inherit"] });
}

export function outputOf(cwd: string, program: string, ...args: readonly string[]): string {
  return execFileSync(program, args, { cwd, env, encoding: "utf8", maxBuffer: 2 ** 26 });
}
