/** The agent's end of a command's unit against the real script. A server takes systemd's place; test/full/lifecycle has the real one. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, readFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { type TestContext, test } from "node:test";
import { connectToUnit, relayArguments, runInUnit } from "../../../src/adapters/system/command-unit.ts";
import { packageDirectory } from "../../../src/host/program-file.ts";
import { findSingletonUnits, markerName } from "../../../src/host/singleton-processes.ts";
import { eventually } from "../../eventually.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

async function newUnit(t: TestContext, script: string) {
  const root = temporaryDirectory();
  const [socket, runtime] = [join(root, "job.0"), join(root, "unit")];
  mkdirSync(runtime);
  const server = createServer({ pauseOnConnect: true }, (connection) => {
    const args = [join(packageDirectory, "systemd/command.sh"), root, "/bin/sh", "-c", script];
    const env = { PATH: process.env.PATH, RUNTIME_DIRECTORY: runtime };
    spawn("/bin/bash", args, { stdio: [connection, "ignore", "ignore"], detached: true, env });
    connection.destroy();
  }).listen(socket);
  t.after(() => server.close());
  await once(server, "listening");
  const lines = (file: string) =>
    existsSync(join(root, file)) ? readFileSync(join(root, file), "utf8").split("\n").filter(Boolean) : [];
  const until = (file: string) => eventually(file, 20_000, () => 0 < lines(file).length);
  const startSingleton = async () => {
    const connection = await connectToUnit(socket);
    const relay = relayArguments(markerName("/data", "job"), { epoch: "7" });
    const child = spawn("/bin/sh", ["-c", 'exec "$@" 3>&1', "sh", ...relay], {
      stdio: ["ignore", connection, "ignore"],
    });
    connection.destroy();
    t.after(() => child.kill("SIGKILL"));
    return child;
  };
  return { root, socket, lines, until, startSingleton };
}

const soon = () => AbortSignal.timeout(20_000);

function isAlive(pid: string): boolean {
  try {
    return !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, "utf8"));
  } catch {
    return false;
  }
}

test("a run gets its variables and directory, and reports its output apart from its errors", async (t) => {
  const unit = await newUnit(
    t,
    'printf "%s" "$HOLDFAST_KEY $PWD"; echo " oh" >&2; sleep 600 & exit $HOLDFAST_CODE',
  );
  const output = `a $(b) \\ 'c ${unit.root}`;
  for (const [code, kind] of [
    ["0", "done"],
    ["3", "failed"],
  ] as const)
    assert.deepEqual(await runInUnit(unit.socket, { key: "a $(b) \\ 'c", code }, soon()), {
      kind,
      because: `exit code ${code}: ${output} oh`,
      output,
    });
});

test("long output is cut, and the exit code still arrives", async (t) => {
  const unit = await newUnit(t, "seq 100000; seq 50000 >&2");
  const { kind, because, output } = await runInUnit(unit.socket, {}, soon());
  assert.deepEqual([kind, output?.length], ["done", 65_536]);
  assert.match(because, /49999 50000$/);
});

test("an aborted run gets SIGTERM, and leaves no process", async (t) => {
  const unit = await newUnit(
    t,
    "trap 'echo term >signals; exit' TERM; (trap '' TERM; exec sleep 600) & echo $! >pids; wait",
  );
  const abort = new AbortController();
  const outcome = runInUnit(unit.socket, {}, abort.signal);
  await unit.until("pids");
  abort.abort();
  assert.deepEqual(await outcome, { kind: "failed", because: "the command timed out, and was killed" });
  assert.deepEqual(unit.lines("signals"), ["term"]);
  await eventually("no process is left", 20_000, () => !unit.lines("pids").some(isAlive));
});

test("a request with any other variable, or a value of two lines, runs nothing", async (t) => {
  const unit = await newUnit(t, "echo ran >runs");
  for (const line of ["PATH=/tmp", "HOLDFAST_A[0]=1", "singleton ../marker"]) {
    const connection = await connectToUnit(unit.socket);
    connection.write(`${line}\nrun token\n`);
    assert.equal(await text(connection).catch(() => ""), "");
  }
  assert.match((await runInUnit(unit.socket, { key: "a\nb" }, soon())).because, /line feed/);
  assert.match((await runInUnit(join(unit.root, "none"), {}, soon())).because, /server units --install/);
  assert.deepEqual(unit.lines("runs"), []);
});

test("a singleton has its marker before it runs, and is killed with its relay", async (t) => {
  const unit = await newUnit(
    t,
    "trap '' TERM; ls unit >markers; sleep 600 & echo $$ $! | tr ' ' '\\n' >pids; wait",
  );
  const relay = await unit.startSingleton();
  await unit.until("pids");
  assert.deepEqual(unit.lines("markers"), [markerName("/data", "job")]);
  assert.deepEqual(findSingletonUnits("/data", unit.root), ["job"]);
  assert.deepEqual(findSingletonUnits("/other", unit.root), []);
  assert.deepEqual(unit.lines("pids").map(isAlive), [true, true]);
  relay.kill("SIGKILL");
  await eventually("no process is left", 20_000, () => !unit.lines("pids").some(isAlive));
});

test("a stop sends one SIGTERM to the singleton's first process, and none to its children", async (t) => {
  const unit = await newUnit(
    t,
    `trap 'echo term >>signals' TERM; grep SigIgn /proc/$$/status >ignored
     (until [ -e signals ]; do sleep 0.05; done; sleep 0.2; echo finished >>signals) &
     echo $HOLDFAST_EPOCH >starts; wait; wait`,
  );
  const relay = await unit.startSingleton();
  await unit.until("starts");
  relay.kill("SIGTERM");
  await once(relay, "exit");
  assert.deepEqual([unit.lines("starts"), unit.lines("signals")], [["7"], ["term", "finished"]]);
  assert.match(unit.lines("ignored").join(), /\s0+$/);
});
