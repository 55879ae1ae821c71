/** Singletons as real processes under a real fencer, and role-change hooks. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, existsSync, readFileSync, writeFileSync } from "node:fs";
import { userInfo } from "node:os";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import {
  FencerClient,
  fencerArguments,
  openHostCommands,
  openSingletons,
  systemClock,
} from "../../../src/adapters/adapters.ts";
import type { HookRole, SingletonAction } from "../../../src/core/machine/singletons/singletons.ts";
import { createHook } from "../../../src/features/singletons/hooks.ts";
import { createSupervisor, type SupervisorOptions } from "../../../src/features/singletons/supervisor.ts";
import { monotonicNow } from "../../../src/host/monotonic.ts";
import { findSingletons } from "../../../src/host/singleton-processes.ts";
import { eventually } from "../../eventually.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

/** A host that allows `script` as the command `job`. The script runs in the host's directory. */
function newHost(t: TestContext, script: string) {
  const root = temporaryDirectory();
  chmodSync(root, 0o777);
  const commandsFile = join(root, "commands.yaml");
  const job = {
    run: ["/bin/sh", "-c", `cd ${root}; ${script}`],
    as: process.getuid?.() === 0 ? "nobody" : userInfo().username,
  };
  writeFileSync(commandsFile, JSON.stringify({ job, "no-user": { run: job.run } }), { mode: 0o644 });
  const dataDir = join(root, "data");
  const processes = openSingletons({ commandsFile, directory: join(root, "singletons"), dataDir });
  t.after(() => processes.kill(AbortSignal.timeout(5000)));
  const lines = (file: string) =>
    existsSync(join(root, file)) ? readFileSync(join(root, file), "utf8").split("\n").filter(Boolean) : [];
  const state = { order: { kind: "run", epoch: 7 } as SingletonAction, now: 0 };
  const commands = openHostCommands(commandsFile);
  const common = {
    variables: {},
    clock: { ...systemClock, now: () => state.now },
    log() {},
    signal: t.signal,
  };
  const supervise = (more: Partial<SupervisorOptions> = {}) =>
    createSupervisor({
      ...common,
      singletons: [{ name: "job", stopTimeoutMs: 20_000 }],
      processes,
      order: () => state.order,
      whyUnguarded: async () => "",
      ...more,
    });
  const until = (file: string, count = 1) => eventually(file, 20_000, () => count <= lines(file).length);
  return { root, dataDir, processes, commands, common, state, lines, until, supervise };
}

function isAlive(pid: string): boolean {
  try {
    return !/\) Z /.test(readFileSync(`/proc/${pid}/stat`, "utf8"));
  } catch {
    return false;
  }
}

test("the fencer admits a singleton only while it is armed, and kills all of its processes at the deadline, also after its own restart", async (t) => {
  const host = newHost(
    t,
    // An orphan without the marker, a child in its own session without it, and a daemon that keeps it.
    `trap '' TERM; (env -i sleep 600 9<&- & echo $! >>pids); setsid sleep 600 9<&- & echo $! >>pids
     (setsid sleep 600 & echo $! >>pids); echo $$ >>pids; exec sleep 600`,
  );
  const socket = join(host.root, "fencer.sock");
  const config = {
    member: "pg",
    dataDir: host.dataDir,
    socket,
    aheadMaxMs: 600_000,
    stateFile: join(host.root, "fencer.state"),
  };
  writeFileSync(join(host.root, "fencer.json"), JSON.stringify(config));
  const startFencer = () => spawn(process.execPath, fencerArguments(join(host.root, "fencer.json")));
  let child = startFencer();
  const fencer = new FencerClient({ socketPath: socket, timeoutMs: 10_000 });
  t.after(async () => {
    child.kill("SIGKILL");
    await fencer.close();
  });
  await once(child.stdout, "data");
  const start = (epoch: number) =>
    host.processes.start("job", {}, () => fencer.whyUnguarded({ name: "job", epoch }));
  const isGone = () => findSingletons(host.dataDir).length === 0;

  assert.match(await start(1), /not armed/);
  await eventually("the refused process exits", 20_000, isGone);
  assert.deepEqual(host.lines("pids"), []);

  assert.ok(await fencer.keepAlive({ epoch: 1, deadline: monotonicNow() + 300_000 }));
  assert.match(await fencer.whyUnguarded({ name: "job", epoch: 1 }), /cannot see/);
  assert.equal(await start(1), "");
  await host.until("pids", 4);
  assert.deepEqual(host.lines("pids").map(isAlive), [true, true, true, true]);

  // A restarted fencer is never told about the running singleton.
  child.kill("SIGKILL");
  await once(child, "exit");
  child = startFencer();
  await once(child.stdout, "data");

  // Only a later epoch can have an earlier deadline.
  await eventually("a short deadline", 20_000, async () => {
    await fencer.keepAlive({ epoch: 2, deadline: monotonicNow() + 200 });
    return (await fencer.state(10_000)).epoch === 2;
  });
  await eventually("the fencer fires", 20_000, async () => 0 < (await fencer.state(10_000)).fired);
  assert.deepEqual(host.lines("pids").filter(isAlive), []);
  assert.notEqual(await start(2), "");
  const later = monotonicNow() + 300_000;
  assert.ok(await fencer.keepAlive({ epoch: 3, deadline: later, singletonsAfter: later }));
  assert.match(await start(3), /previous primary/);
  assert.equal(host.lines("pids").length, 4);
});

test("a restarted agent keeps a running singleton, and stops it with one SIGTERM", async (t) => {
  const host = newHost(
    t,
    `trap 'echo term >>signals; left=3' TERM; echo $HOLDFAST_EPOCH >>starts
     while [ "$left" != 0 ]; do sleep 0.05; left=\${left:+$((left - 1))}; done; echo finished >>signals`,
  );
  await host.supervise().reconcile();
  await host.until("starts");
  const restarted = host.supervise();
  for (const order of [{ kind: "keep" }, { kind: "run", epoch: 7 }] as const) {
    host.state.order = order;
    await restarted.reconcile();
    assert.deepEqual(
      restarted.remarks().map(({ code }) => code),
      ["healthy"],
    );
  }
  host.state.order = { kind: "stop" };
  await restarted.reconcile();
  await restarted.stop();
  assert.deepEqual(findSingletons(host.dataDir), []);
  assert.deepEqual([host.lines("starts"), host.lines("signals")], [["7"], ["term", "finished"]]);
});

test("a singleton that ignores SIGTERM is killed after its timeout", async (t) => {
  const host = newHost(t, "trap '' TERM; echo $$ >pids; exec sleep 600");
  const supervisor = host.supervise({ singletons: [{ name: "job", stopTimeoutMs: 50 }] });
  await supervisor.reconcile();
  await host.until("pids");
  await supervisor.stop();
  assert.deepEqual(host.lines("pids").filter(isAlive), []);
});

test("a singleton that the topology no longer lists is stopped", async (t) => {
  const host = newHost(t, "echo $$ >pids; exec sleep 600");
  await host.supervise().reconcile();
  await host.until("pids");
  await host.supervise({ singletons: [] }).reconcile();
  await eventually("it stops", 20_000, () => findSingletons(host.dataDir).length === 0);
});

test("a singleton that exits is reported, and restarts after a pause without its leftovers", async (t) => {
  const host = newHost(t, "sleep 600 9<&- & echo $! >>pids; exit 3");
  const supervisor = host.supervise();
  await supervisor.reconcile();
  await eventually("it exits", 20_000, () => host.processes.list().get("job") === "exited");
  await supervisor.reconcile();
  await supervisor.stop();
  await supervisor.reconcile();
  assert.deepEqual(
    supervisor.remarks().map(({ code }) => code),
    ["failing"],
  );
  assert.deepEqual(host.lines("pids").map(isAlive), [false]);
  assert.match(readFileSync(host.processes.logFile("job"), "utf8"), /status 3/);
  host.state.now += 500;
  await supervisor.reconcile();
  await host.until("pids", 2);
});

test("a singleton does not start if a switchover begins while its agent waits for the fencer's response", async (t) => {
  const host = newHost(t, "echo started >starts");
  await host
    .supervise({
      async whyUnguarded() {
        host.state.order = { kind: "stop" };
        return "";
      },
    })
    .reconcile();
  await eventually("the process exits", 20_000, () => findSingletons(host.dataDir).length === 0);
  assert.deepEqual(host.lines("starts"), []);
});

test("a command that the host does not allow never starts, and a standby reports it", async (t) => {
  const host = newHost(t, "true");
  assert.match(await host.processes.start("other", {}, async () => ""), /has no command other/);
  // Neither as root, nor as the agent's user by default.
  assert.match(await host.processes.start("no-user", {}, async () => ""), /as:/);
  host.state.order = { kind: "stop" };
  const supervisor = host.supervise({ singletons: [{ name: "other", stopTimeoutMs: 0 }] });
  await supervisor.reconcile();
  assert.deepEqual(
    supervisor.remarks().map(({ code, urgency }) => [code, urgency]),
    [["not-allowed", "look"]],
  );
});

test("a hook is retried until it succeeds, and then runs only when the role or the epoch changes", async (t) => {
  const host = newHost(t, 'echo "$HOLDFAST_ROLE $HOLDFAST_EPOCH" >>runs; test -e ready');
  let role: HookRole | null = null;
  const hook = createHook({ ...host.common, name: "job", commands: host.commands, role: () => role });
  await hook.reconcile();
  role = { role: "standby", epoch: 1, primary: null };
  await hook.reconcile();
  await hook.reconcile();
  assert.deepEqual([host.lines("runs"), hook.remarks().length], [["standby 1"], 1]);
  writeFileSync(join(host.root, "ready"), "");
  for (const next of [role, role, { ...role, epoch: 2 }, { ...role, role: "primary", epoch: 2 } as const]) {
    role = next;
    host.state.now += 60_000;
    await hook.reconcile();
  }
  assert.deepEqual(host.lines("runs"), ["standby 1", "standby 1", "standby 2", "primary 2"]);
  assert.deepEqual(hook.remarks(), []);
});
