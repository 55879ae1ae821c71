/** Holdfast's systemd units pass systemd's own checks, and an operator's edits are kept. */
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { appendFileSync, existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import {
  findInstalled,
  installUnit,
  makeUnits,
  type UnitPaths,
  unitNames,
} from "../../../src/cli/systemd-units.ts";
import { holdfast } from "../../cli/run.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const places: UnitPaths = {
  region: "eu-west",
  topology: "/etc/holdfast/holdfast.yaml",
  stateDir: "/var/lib/holdfast",
  user: "holdfast",
};

/** Empty if systemd finds no problem in them. */
function objectionsOfSystemd(folder: string): string {
  const files = readdirSync(folder).map((file) => join(folder, file));
  const { status, stderr } = spawnSync("systemd-analyze", ["verify", ...files], { encoding: "utf8" });
  return status === 0 ? stderr : `${status}: ${stderr}`;
}

test("systemd accepts every unit, whatever paths it contains", async (t) => {
  const folder = temporaryDirectory(t);
  for (const unit of unitNames.flatMap((name) => makeUnits(name, { ...places, region: null })))
    installUnit(unit, folder);
  assert.equal(objectionsOfSystemd(folder), "");
  const odd = { ...places, topology: "/etc/our shop/100 % $HOME.yaml", stateDir: "/srv/a;b" };
  for (const unit of unitNames.flatMap((name) => makeUnits(name, odd))) installUnit(unit, folder);
  assert.equal(objectionsOfSystemd(folder), "");
  for (const unit of unitNames.flatMap((name) => makeUnits(name, { ...odd, isHardened: true })))
    installUnit(unit, folder);
  assert.equal(objectionsOfSystemd(folder), "");
  // Proves that the check can fail.
  const file = join(folder, "holdfast-edge.service");
  writeFileSync(file, readFileSync(file, "utf8").replace("Restart=always", "Restart=perhaps"));
  assert.match(objectionsOfSystemd(folder), /perhaps/);
});

test("systemd rates every sandboxed service as OK, and an upgrade keeps the sandbox but never adds it", async (t) => {
  for (const isHardened of [true, false]) {
    const folder = temporaryDirectory(t);
    const older = { ...places, isHardened };
    for (const unit of unitNames.flatMap((name) => makeUnits(name, older))) installUnit(unit, folder);
    const run = await holdfast(["units", "--install", "--folder", folder, "--state-dir", "/srv/newer"]);
    assert.equal(run.code, 0, run.stderr);
    for (const name of unitNames) {
      const file = join(folder, `holdfast-${name}.service`);
      const { status } = spawnSync("systemd-analyze", ["security", "--offline=true", "--threshold=40", file]);
      assert.equal(status === 0, isHardened, name);
    }
    const users = readFileSync(join(folder, "holdfast-edge.service"), "utf8").match(/(?<=^User=).*/gm);
    assert.deepEqual(users, isHardened ? ["holdfast", "holdfast-edge"] : ["holdfast"]);
  }
});

test("a unit starts this installation's holdfast", () => {
  const [{ text } = { text: "" }] = makeUnits("edge", places);
  const [, node = "", program = ""] = /^ExecStart=(\S+) (\S+) edge run /m.exec(text) ?? [];
  assert.match(execFileSync(node, [program, "edge", "run", "--help"], { encoding: "utf8" }), /--region/);
});

test("a unit of an older version is replaced, and a manually edited one only with --force", async (t) => {
  const folder = temporaryDirectory(t);
  const install = (...args: readonly string[]) =>
    holdfast(["units", "agent", "edge", "--install", "--folder", folder, ...args]);
  const agent = join(folder, "holdfast-agent.service");
  const edge = join(folder, "holdfast-edge.service");
  const [older] = makeUnits("agent", { ...places, stateDir: "/srv/older" });
  const [newer] = makeUnits("agent", places);
  assert.ok(older && newer);
  installUnit(older, folder);
  assert.equal(findInstalled(newer, folder), "outdated");
  assert.equal((await install()).code, 0);
  // The installed unit's host settings are kept, unless an option overrides them.
  assert.match(readFileSync(agent, "utf8"), /^Environment=REGION=eu-west$/m);
  assert.match(readFileSync(agent, "utf8"), /--state-dir \/srv\/older$/m);
  assert.equal((await install("--state-dir", places.stateDir)).code, 0);
  assert.doesNotMatch(readFileSync(agent, "utf8"), /older/);

  appendFileSync(agent, "# mine\n");
  rmSync(edge);
  const refused = await install();
  assert.equal(refused.code, 5);
  assert.match(refused.stderr, /nothing was written, because .*holdfast-agent\.service .*--force/);
  assert.match(readFileSync(agent, "utf8"), /# mine/);
  assert.equal(existsSync(edge), false);

  assert.equal((await install("--force")).code, 0);
  assert.doesNotMatch(readFileSync(agent, "utf8"), /# mine/);
  assert.match(readFileSync(`${agent}.old`, "utf8"), /# mine/);
  assert.ok(existsSync(edge));
});

test("the nightly backup's hour exists on every day, even when clocks go forward", () => {
  const [, timer] = makeUnits("backup", places);
  const [, calendar = ""] = /^OnCalendar=(.*)$/m.exec(timer?.text ?? "") ?? [];
  // The days before a daylight saving change that skips the hour after midnight, one, two and three o'clock.
  for (const [zone, day] of [
    ["America/Havana", "2027-03-14"],
    ["Atlantic/Canary", "2027-03-28"],
    ["America/New_York", "2027-03-14"],
    ["Europe/Athens", "2027-03-28"],
  ] as const) {
    const next = execFileSync("systemd-analyze", ["calendar", `--base-time=${day} 00:00 UTC`, calendar], {
      env: { ...process.env, TZ: zone },
      encoding: "utf8",
    });
    assert.match(next, new RegExp(`Next elapse: \\w+ ${day} `), `${zone}: ${next}`);
  }
});

test("a witness gets only the agent's unit, and an unknown region gets none", async () => {
  const topology = fileURLToPath(
    new URL("../../../examples/topologies/two-regions-and-witness.yaml", import.meta.url),
  );
  const unitsOf = (region: string) => holdfast(["units", "--topology", topology, "--region", region]);
  const filesIn = (text: string) =>
    [...text.matchAll(/^# (holdfast-\w+)\.service, written/gm)].map(([, name]) => name);
  assert.deepEqual(filesIn((await unitsOf("eu-west")).stdout), [
    "holdfast-fencer",
    "holdfast-handover",
    "holdfast-agent",
    "holdfast-edge",
  ]);
  assert.deepEqual(filesIn((await unitsOf("eu-witness")).stdout), ["holdfast-agent"]);
  const unknown = await unitsOf("eu-nowhere");
  assert.equal(unknown.code, 3);
  assert.match(unknown.stderr, /no region eu-nowhere .*eu-west, eu-central, eu-witness/);
});
