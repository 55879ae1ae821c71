/** Which topology a process starts with: the file of its host, or the last one that was applied. */
import assert from "node:assert/strict";
import { rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Command } from "commander";
import { compileFor, storeAppliedTopology } from "../../../src/agent/process/stored-topology.ts";
import { secretsDir, stateDir } from "../../../src/cli/host-options.ts";
import { writeRegion } from "../../../src/cli/setup/host.ts";
import { effectiveTopology, runningTopology } from "../../../src/cli/topology/effective-topology.ts";
import { applyHostDirectories } from "../../../src/cli/topology/host-directories.ts";
import { composed } from "../../agent/three-regions.ts";
import { holdfast } from "../../cli/run.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const [file1, applied, file2] = (["fast", "balanced", "cautious"] as const).map((profile) =>
  composed(profile),
) as [string, string, string];

test("the applied topology stays in force until an operator changes the file", (context) => {
  const folder = temporaryDirectory(context);
  const file = join(folder, "holdfast.yaml");
  const started = () => {
    const found = effectiveTopology(file, folder);
    return found && [found.topology.profile.name, found.number, found.overrides];
  };
  writeFileSync(file, file1);
  const first = effectiveTopology(file, folder);
  assert.ok(first);
  assert.deepEqual(started(), ["fast", 0, null], "nothing was applied");
  storeAppliedTopology(folder, file, first);
  writeFileSync(file, "kind: [");
  assert.deepEqual(started(), ["fast", 0, null], "the last that ran");
  writeFileSync(file, file2);
  assert.deepEqual(started(), ["cautious", 0, null], "there is no rollout that it could override");
  writeFileSync(file, file1);
  const topology = compileFor(file, applied);
  assert.ok(typeof topology !== "string", "the topology is not valid");
  storeAppliedTopology(folder, file, { topology, text: applied, number: 3, overrides: null });
  assert.deepEqual(started(), ["balanced", 3, null]);
  writeFileSync(file, file2);
  assert.deepEqual(started(), ["cautious", 0, 3], "the file was changed since");
  writeFileSync(file, "kind: [");
  assert.deepEqual(started(), ["balanced", 3, null], "a file that cannot be used replaces nothing");
  storeAppliedTopology(folder, file, { topology, text: applied, number: 3, overrides: null });
  writeFileSync(file, file1);
  assert.deepEqual(started(), ["balanced", 3, null], "it is repaired, and unchanged");
  writeFileSync(file, file2);
  const changed = effectiveTopology(file, folder);
  assert.ok(changed);
  storeAppliedTopology(folder, file, changed);
  assert.deepEqual(started(), ["cautious", 0, 3], "it ran");
  writeFileSync(file, "kind: [");
  assert.deepEqual(started(), ["cautious", 0, 3], "the last that ran, and not the last that was applied");
  storeAppliedTopology(folder, file, { topology, text: applied, number: 4, overrides: null });
  assert.deepEqual(started(), ["balanced", 4, null]);
  rmSync(file);
  assert.deepEqual(started(), ["balanced", 4, null], "nor does one that is gone");
  writeFileSync(join(folder, "topology.json"), "{");
  writeFileSync(file, file1);
  assert.deepEqual(started(), ["fast", 0, null], "a damaged copy counts for nothing");
});

test("commands on a host use the applied topology, and read any other file as it is", (context) => {
  const stateDir = temporaryDirectory(context);
  const host = { file: join(stateDir, "holdfast.yaml"), stateDir };
  writeRegion({ configDir: stateDir, stateDir }, "eu-west");
  const other = join(stateDir, "other.yaml");
  for (const file of [host.file, other]) writeFileSync(file, file1);
  const topology = compileFor(host.file, applied);
  assert.ok(typeof topology !== "string", "the topology is not valid");
  storeAppliedTopology(stateDir, host.file, { topology, text: applied, number: 3, overrides: null });
  const found = [host.file, other].map((file) => runningTopology(file)?.topology.profile.name);
  assert.deepEqual(found, ["balanced", "fast"]);
});

test("a command that acts on a file warns if the host runs another topology", async (context) => {
  const stateDir = temporaryDirectory(context);
  const file = join(stateDir, "holdfast.yaml");
  writeRegion({ configDir: stateDir, stateDir }, "eu-west");
  writeFileSync(file, file1);
  const topology = compileFor(file, applied);
  assert.ok(typeof topology !== "string", "the topology is not valid");
  storeAppliedTopology(stateDir, file, { topology, text: applied, number: 3, overrides: null });
  const warns = async (...command: readonly string[]) =>
    /warning: .*holdfast\.yaml differs from the topology that this host runs/.test(
      (await holdfast([...command, "--topology", file])).stderr,
    );
  assert.equal(await warns("restore", "--verify"), false);
  writeFileSync(file, `${applied}\n# the same in other words\n`);
  assert.equal(await warns("restore", "--verify"), false);
  writeFileSync(file, file2);
  assert.equal(await warns("restore", "--verify"), true);
  assert.equal(await warns("backup", "list"), true);
});

test("check uses the applied topology, unless the host's file was edited since", async (context) => {
  const stateDir = temporaryDirectory(context);
  const file = join(stateDir, "holdfast.yaml");
  writeRegion({ configDir: stateDir, stateDir }, "eu-west");
  writeFileSync(file, file1);
  const topology = compileFor(file, applied);
  assert.ok(typeof topology !== "string", "the topology is not valid");
  storeAppliedTopology(stateDir, file, { topology, text: applied, number: 3, overrides: null });
  const verdict = async (...named: readonly string[]) =>
    (await holdfast(["check", ...named], { cwd: stateDir })).stdout.trimEnd().split("\n").at(-1) ?? "";
  assert.match(await verdict(), /^the running topology can/);
  assert.match(await verdict("holdfast.yaml"), /^holdfast\.yaml can/);
  assert.match(await verdict(file), /holdfast\.yaml can/);
  writeFileSync(file, file2);
  assert.match(await verdict(), /^holdfast\.yaml can/);
});

test("a command uses the directories that its host was set up with, unless others are given", (context) => {
  const configDir = temporaryDirectory(context);
  const foldersWith = (...args: readonly string[]) => {
    const command = new Command()
      .option("--topology <file>")
      .addOption(stateDir(""))
      .addOption(secretsDir(""));
    applyHostDirectories(
      command.parse(["--topology", join(configDir, "holdfast.yaml"), ...args], { from: "user" }),
    );
    return [command.opts().stateDir, command.opts().secretsDir];
  };
  assert.deepEqual(foldersWith(), ["/var/lib/holdfast", "/etc/holdfast/secrets"]);
  writeRegion({ configDir, stateDir: "/srv/my state" }, "eu-west");
  assert.deepEqual(foldersWith(), ["/srv/my state", join(configDir, "secrets")]);
  const doctor = new Command().argument("[file]", "", "holdfast.yaml").addOption(secretsDir(""));
  applyHostDirectories(doctor.parse([join(configDir, "holdfast.yaml")], { from: "user" }));
  assert.equal(doctor.opts().secretsDir, join(configDir, "secrets"));
  assert.deepEqual(foldersWith("--state-dir", "/other"), ["/other", join(configDir, "secrets")]);
});
