/**
 * Commands in awkward environments: a full disk for their output, a user without a name, and closed pipes.
 */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, closeSync, existsSync, openSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { findFreePorts } from "../../../src/adapters/adapters.ts";
import { until } from "../../../src/adapters/postgres/until.ts";
import { commands } from "../../../src/cli/command-groups.ts";
import { suggestedCommand } from "../../../src/cli/help/synonyms.ts";
import { prepareHost } from "../../../src/cli/setup/host.ts";
import { programFile } from "../../../src/host/program-file.ts";
import { writeOneRegion } from "../../cli/one-region.ts";
import { holdfast } from "../../cli/run.ts";
import { folder } from "../../edge/parts/edges.ts";

const cli = programFile("src/cli/cli.ts");
const onlyRoot = { skip: process.getuid?.() !== 0 && "only root can become another user" };
const hasFullDevice = existsSync("/dev/full") ? false : "needs /dev/full";

async function writeTopology(folder: string): Promise<number> {
  const [agent = 0, origin, http, admin] = await findFreePorts(4);
  writeOneRegion(folder, { name: "here", leaseProfile: "balanced", ports: { agent, origin, http, admin } });
  return agent;
}

test("command names from other tools lead to a suggestion of an existing command", async () => {
  const run = await holdfast(["promote", "pg-west"]);
  assert.match(run.stderr, /unknown command 'promote'\n\(Did you mean switchover, or failover if/);
  assert.equal(run.code, 2);
  for (const word of ["logs", "reinit", "certs", "start", "snapshot"]) {
    const [command = ""] = suggestedCommand(word)?.split(" ") ?? [];
    assert.ok(Object.hasOwn(commands, command), word);
  }
});

test("the service user can enter a host's directories, whatever the umask", (t) => {
  using home = folder();
  const before = process.umask(0o077);
  t.after(() => process.umask(before));
  const above = join(home.path, "srv");
  const user = process.getuid?.() === 0 ? "nobody" : "";
  prepareHost({ configDir: join(above, "etc"), stateDir: join(above, "state"), user });
  for (const path of [above, join(above, "etc"), join(above, "state")])
    assert.equal(statSync(path).mode & 0o777, 0o755, path);
});

test("sessions that could not be queried are reported as unknown, not as none", async () => {
  using home = folder();
  await writeTopology(home.path);
  writeFileSync(join(home.path, "token"), "t");
  const run = await holdfast(["sessions", "--token-file", "token"], { cwd: home.path });
  assert.equal(run.stdout, "");
  assert.match(run.stderr, /^the sessions in west are unknown: .* no process listens there$/m);
  assert.equal(run.code, 4);
});

test("a full disk for the output causes a one-line error", { skip: hasFullDevice }, async () => {
  using home = folder();
  await writeTopology(home.path);
  const full = openSync("/dev/full", "w");
  const child = spawn(process.execPath, [cli, "validate"], {
    cwd: home.path,
    stdio: ["ignore", full, "pipe"],
  });
  closeSync(full);
  const [output, [code]] = await Promise.all([
    text(child.stderr as NonNullable<typeof child.stderr>),
    once(child, "close"),
  ]);
  assert.match(output, /^error: cannot write the output: ENOSPC.*\n$/m);
  assert.doesNotMatch(output, / at /);
  assert.equal(code, 1);
});

test("an agent serves although the disk of its log is full", { skip: hasFullDevice }, async () => {
  using home = folder();
  const port = await writeTopology(home.path);
  const full = openSync("/dev/full", "w");
  const args = [
    "agent",
    "--topology",
    "holdfast.yaml",
    "--region",
    "west",
    "--state-dir",
    "state",
    "--secrets-dir",
    "secrets",
  ];
  const child = spawn(process.execPath, [cli, ...args], { cwd: home.path, stdio: ["ignore", full, full] });
  closeSync(full);
  const ended = once(child, "exit");
  try {
    const asks = async () => {
      assert.equal(child.exitCode, null, "it has ended");
      const answer = await fetch(`http://127.0.0.1:${port}/v1/status`).catch(() => null);
      return answer?.status;
    };
    assert.equal(await until(asks, 100, AbortSignal.timeout(20_000)), 401);
  } finally {
    child.kill("SIGKILL");
    await ended;
  }
});

test("a user without a name or home directory gets an ordinary error message", onlyRoot, async () => {
  using home = folder();
  await writeTopology(home.path);
  chmodSync(home.path, 0o755);
  assert.match(await statusAsNobody(home.path, "none"), /^cannot read the agents' token from none/);
});

test("a user who cannot read the token is told to use sudo or log in", onlyRoot, async () => {
  using home = folder();
  await writeTopology(home.path);
  chmodSync(home.path, 0o755);
  writeFileSync(join(home.path, "token"), "t", { mode: 0o600 });
  assert.match(
    await statusAsNobody(home.path, "token"),
    /^you may not read the agents' token in token: use sudo, or log in/,
  );
});

/** The output of `holdfast status` for a user without a passwd entry. */
async function statusAsNobody(cwd: string, tokenFile: string): Promise<string> {
  const child = spawn(process.execPath, [cli, "status", "--token-file", tokenFile], {
    cwd,
    env: { PATH: process.env.PATH },
    uid: 54_321,
    gid: 54_321,
    stdio: ["ignore", "ignore", "pipe"],
  });
  const [output] = await Promise.all([text(child.stderr), once(child, "close")]);
  return output;
}
