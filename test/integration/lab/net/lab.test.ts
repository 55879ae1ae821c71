/** The lab as a user starts it: what it runs, what it leaves behind when killed, and what it refuses. */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { programFile } from "../../../../src/host/program-file.ts";
import { regionNames } from "../../../../src/lab/layout.ts";
import { processesIn } from "../../../../src/lab/net/network.ts";
import { labsDirectory } from "../../../../src/lab/scenarios/labs.ts";
import type { Played } from "../../../../src/lab/scenarios/verdict-text.ts";
import { holdfast } from "../../../cli/run.ts";
import { eventually } from "../../../eventually.ts";
import { isAlive, reaperOf, running } from "../../../lab/net/lab-process.ts";
import { isLeftOut } from "../../../lab/net/place-probe.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";
import { thoroughTest } from "../../../thorough.ts";

const cli = programFile("src/cli/cli.ts");

/** The CLI alone takes a second, and over 30 s at a load average of 20. */
const patient = { timeoutMs: 150_000 };

test("an unknown or missing scenario is refused, and the known ones are listed", async () => {
  const unknown = await holdfast(["lab", "run", "earthquake"], patient);
  assert.equal(unknown.code, 3);
  assert.match(unknown.stderr, /no scenario earthquake .*blackhole-primary/);
  const none = await holdfast(["lab", "run"], patient);
  assert.equal(none.code, 2);
  assert.match(none.stderr, /blackhole-primary/);
});

test("a scenario file with a mistake is refused before anything is started", async (t) => {
  const folder = temporaryDirectory(t);
  writeFileSync(join(folder, "mine.yaml"), "name: mine\nabout: too short\n");
  const run = await holdfast(["lab", "run", "mine", "--scenarios", folder], patient);
  assert.equal(run.code, 3);
  assert.match(run.stderr, /mine\.yaml is not valid:[\s\S]*about[\s\S]*faults[\s\S]*expect/);
});

/** Only the checks that hold on any machine, however busy. */
const always = ["lost", "doubled", "other", "overlap", "epoch-shared", "no-promotion", "history"];

test("a blackholed region fails over without loss, and a missed objective keeps logs and recordings", {
  timeout: 300_000,
}, async (context) => {
  if (isLeftOut(context)) return;
  const folder = temporaryDirectory(context);
  const scenario = {
    name: "mine",
    about: "The region of the primary vanishes, and nobody may notice: nobody can.",
    faults: [{ fault: "blackhole", at: "primary", for: "12s" }],
    expect: { promotion: "required", leaderChangesMax: 9, writeGapMax: "1ms", safeFailedMax: 9999 },
  };
  // JSON is valid YAML.
  writeFileSync(join(folder, "mine.yaml"), JSON.stringify(scenario));
  const [json, logs] = [join(folder, "verdicts.json"), join(folder, "logs")];
  const args = ["lab", "run", "mine", "--scenarios", folder, "--json", json, "--logs", logs];
  const { code, stdout, stderr } = await holdfast(args, { timeoutMs: 240_000 });
  assert.equal(code, 7, stderr);
  const { played } = JSON.parse(readFileSync(json, "utf8")) as { played: Played[] };
  const checks = new Map(played[0]?.verdict?.checks.map((check) => [check.id, check]));
  assert.deepEqual(
    always.filter((id) => checks.get(id)?.met !== true),
    [],
    stdout,
  );
  assert.equal(checks.get("write-gap")?.met, false);
  assert.match(stdout, /✗ Longest time without writes[\s\S]*longest stall of this machine/);
  assert.ok(stderr.includes(`logs and recordings are in ${join(logs, "mine")}`), stderr);
  for (const region of regionNames)
    for (const file of ["journal.jsonl", "agent.log", "etcd.log", "postgresql.log"])
      assert.ok(0 < statSync(join(logs, "mine", region, file)).size, `${region} ${file}`);
});

thoroughTest(
  "a seeded round of random faults is run and judged, and Ctrl-C is honoured until the very end",
  {
    timeout: 300_000,
  },
  async (context) => {
    if (isLeftOut(context)) return;
    const { code, stdout, stderr } = await holdfast(["lab", "chaos", "--for", "1s", "--seed", "1"], {
      timeoutMs: 290_000,
      interruptAt: "stopping all processes",
    });
    assert.match(stdout, /^1 round, 1 passed; \d faults: /m, stderr);
    assert.equal(code, 130, stdout + stderr);
  },
);

for (const [who, isReaperKilled] of [
  ["its cleanup process removes all of it", false],
  ["`lab down` removes all of it if its cleanup process was killed too", true],
] as const)
  thoroughTest(`when the lab is killed with SIGKILL, ${who}`, { timeout: 300_000 }, async (context) => {
    if (isLeftOut(context)) return;
    const lab = spawn(process.execPath, [cli, "lab", "up"], { stdio: ["ignore", "ignore", "inherit"] });
    const exited = once(lab, "exit");
    try {
      const { file, state } = await running(lab, labsDirectory);
      assert.ok(state.network);
      const root = dirname(state.topologyFile);
      if (isReaperKilled) process.kill(reaperOf(lab), "SIGKILL");
      lab.kill("SIGKILL");
      await exited;
      if (isReaperKilled) {
        assert.ok(0 < processesIn(state.network).length, "it has not been cleaned up yet");
        const down = await holdfast(["lab", "down", String(state.network.slot)], { timeoutMs: 120_000 });
        assert.equal(down.code, 0, down.stderr);
      }
      const { namespaces } = state.network;
      await eventually("everything is gone", 120_000, () =>
        [...namespaces.map((name) => `/run/netns/${name}`), root, file].every((path) => !existsSync(path)),
      );
      for (const { pid, name } of state.processes) assert.equal(isAlive(pid), false, name);
    } finally {
      lab.kill("SIGKILL");
    }
  });
