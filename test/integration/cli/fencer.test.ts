/** `holdfast fencer` as an operator runs it: relative directories and region names. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { programFile } from "../../../src/host/program-file.ts";
import { holdfast } from "../../cli/run.ts";
import { folder } from "../../edge/parts/edges.ts";

const cli = programFile("src/cli/cli.ts");
const example = fileURLToPath(new URL("../../../examples/topologies/three-regions.yaml", import.meta.url));

test("a relative state directory is resolved against the working directory, as for agents and edges", async () => {
  using home = folder();
  copyFileSync(example, join(home.path, "holdfast.yaml"));
  const args = ["fencer", "--topology", "holdfast.yaml", "--region", "eu-west", "--state-dir", "state"];
  const child = spawn(process.execPath, [cli, ...args], {
    cwd: home.path,
    stdio: ["ignore", "pipe", "inherit"],
  });
  try {
    const [line] = (await once(createInterface(child.stdout), "line", {
      signal: AbortSignal.timeout(30_000),
    })) as [string];
    assert.equal((JSON.parse(line) as { ready: boolean }).ready, true);
  } finally {
    const gone = once(child, "exit");
    child.kill("SIGKILL");
    await gone;
  }
});

test("agent, fencer and edge report an unknown region with the same message", async () => {
  for (const command of [["agent"], ["fencer"], ["edge", "run"]]) {
    const run = await holdfast([...command, "--topology", example, "--region", "eu-wset"]);
    assert.deepEqual([run.code, run.stderr.includes("no region eu-wset in")], [3, true], run.stderr);
  }
});
