/** The fencer as a real process against real process trees. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { FencerClient } from "../../../src/adapters/fencer/fencer-client.ts";
import { findTree } from "../../../src/adapters/postgres/server/process/process-tree.ts";
import { textIn } from "../../../src/host/files/best-effort.ts";
import { createFakeMember, type FakeMember, until } from "../../fencer/fake-member.ts";
import { type FencerProcess, startFencer } from "../../fencer/fencer-process.ts";

const now = () => Number(process.hrtime.bigint()) / 1e6;
/** Limits waits whose length does not matter. */
const hangMs = 30_000;
const sigkillBit = 1n << 8n;

async function scene(t: TestContext) {
  const member = createFakeMember();
  const fencer = await startFencer(member.folder, member.place);
  const client = new FencerClient({ socketPath: fencer.socket, timeoutMs: hangMs });
  const all: FencerProcess[] = [fencer];
  t.after(async () => {
    await client.close();
    for (const each of all) {
      each.child.kill("SIGCONT");
      await each.end("SIGKILL");
    }
    member.remove();
  });
  await member.start();
  return { member, fencer, client, all };
}

/** Waits until the member has no process left. Returns when one could last run, so that delays of the test itself do not count. */
async function gone(member: FakeMember): Promise<number> {
  let aliveAt = Number.NEGATIVE_INFINITY;
  const isGone = () => {
    const at = now();
    const tree = findTree(member.place);
    if (tree.some(({ pid }) => canRun(pid))) aliveAt = at;
    return tree.length === 0;
  };
  await until(isGone, hangMs, "the member is gone");
  return aliveAt;
}

/** Two of the member's five processes are replaced every second, so a single count may miss them. */
function assertRunning(member: FakeMember): Promise<void> {
  return until(() => member.count() === 5, hangMs, "all processes of the member run");
}

/** A process with a pending SIGKILL runs no more code, but remains listed until the scheduler lets it exit. */
function canRun(pid: number): boolean {
  const pending = /^ShdPnd:\s*(\w+)/m.exec(textIn(`/proc/${pid}/status`))?.[1];
  return pending !== undefined && (BigInt(`0x${pending}`) & sigkillBit) === 0n;
}

/** A safety limit: with the profile `fast`, a successor may claim the lease 100 ms after the deadline. */
function assertInTime(aliveAt: number, deadline: number): void {
  assert.ok(aliveAt < deadline + 50, `seen alive ${(aliveAt - deadline).toFixed(1)} ms after the deadline`);
}

test("keepalives keep a member running past its first deadline, and it is killed within 50 ms of the final deadline", async (t) => {
  const { member, client } = await scene(t);
  const start = now();
  for (let last = 0; last < 1500; last = now() - start) {
    assert.equal(await client.keepAlive({ epoch: 1, deadline: now() + 1000 }), true);
    await new Promise((wake) => setTimeout(wake, 50));
  }
  await assertRunning(member);
  const { deadline } = await client.state(hangMs);
  const at = await gone(member);
  assert.ok(deadline < now());
  assertInTime(at, deadline);
  t.diagnostic(`last seen ${(at - deadline).toFixed(1)} ms after the deadline`);
});

test("the member of a suspended agent is killed within 50 ms of the deadline, and the agent's later keepalives are refused", async (t) => {
  const { member, fencer, client } = await scene(t);
  const script = join(member.folder, "agent.mjs");
  const module = new URL("../../../src/adapters/fencer/fencer-client.ts", import.meta.url).href;
  writeFileSync(
    script,
    `import { FencerClient } from ${JSON.stringify(module)};
    const client = new FencerClient({ socketPath: process.argv[2] });
    const now = () => Number(process.hrtime.bigint()) / 1e6;
    for (;;) {
      const done = await client.keepAlive({ epoch: 3, deadline: now() + 1000 });
      console.log(done ? "kept alive" : "refused: " + client.lastRefusal);
      await new Promise((wake) => setTimeout(wake, 50));
    }`,
  );
  const agent = spawn(process.execPath, [script, fencer.socket], { stdio: ["ignore", "pipe", "inherit"] });
  let output = "";
  agent.stdout.on("data", (chunk) => {
    output += chunk;
  });
  try {
    await until(() => 3 <= output.split("kept alive").length, hangMs, "the agent sends keepalives");
    agent.kill("SIGSTOP");
    const { deadline } = await client.state(hangMs);
    const at = await gone(member);
    assertInTime(at, deadline);
    agent.kill("SIGCONT");
    await until(
      () => output.includes("refused: the fencer has fired in epoch 3"),
      hangMs,
      "the agent is refused",
    );
    assert.equal((await client.state(hangMs)).armed, false);
  } finally {
    agent.kill("SIGKILL");
  }
});

test("late keepalives, earlier deadlines and lower epochs have no effect", async (t) => {
  const { member, client } = await scene(t);
  const deadline = now() + 1000;
  assert.equal(await client.keepAlive({ epoch: 5, deadline }), true);
  assert.equal(await client.keepAlive({ epoch: 5, deadline: deadline - 100 }), false);
  assert.equal(await client.keepAlive({ epoch: 4, deadline: deadline + 1000 }), false);
  assert.equal(await client.keepAlive({ epoch: 6, deadline: now() - 1 }), false);
  assert.equal(await client.disarm({ epoch: 4 }), false);
  const at = await gone(member);
  assert.ok(deadline < now());
  assertInTime(at, deadline);
});

test("after firing, only a higher epoch arms the fencer, and it kills a member that restarts without one", async (t) => {
  const { member, client } = await scene(t);
  await client.keepAlive({ epoch: 2, deadline: now() + 500 });
  await gone(member);
  assert.equal(await client.keepAlive({ epoch: 2, deadline: now() + 5000 }), false);
  await until(async () => (await client.state(hangMs)).fired === 1, hangMs, "the firing is on record");
  member.launch(); // The member may be killed while it starts, and its remaining processes after that.
  await until(async () => 2 <= (await client.state(hangMs)).fired, hangMs, "it was ended again");
  await gone(member);
  assert.equal(await client.disarm({ epoch: 2 }), true);
  await member.start();
  assert.equal(await client.keepAlive({ epoch: 2, deadline: now() + 5000 }), false, "refused permanently");
  assert.equal(await client.keepAlive({ epoch: 3, deadline: now() + 5000 }), true);
  await assertRunning(member);
});

test("a fencer that resumes from a host freeze kills the member before it accepts any keepalive", async (t) => {
  const { member, fencer, client } = await scene(t);
  const deadline = now() + 1000;
  await client.keepAlive({ epoch: 1, deadline });
  fencer.child.kill("SIGSTOP");
  // This keepalive is queued before the deadline, and read after it.
  const queued = client.keepAlive({ epoch: 1, deadline: deadline + 5000 });
  const higher = client.keepAlive({ epoch: 1, deadline: deadline + 6000 });
  await until(() => deadline + 50 < now(), hangMs, "the deadline has passed");
  await assertRunning(member);
  fencer.child.kill("SIGCONT");
  const woke = now();
  assert.deepEqual(await Promise.all([queued, higher]), [false, false]);
  const at = await gone(member);
  assertInTime(at, woke);
  await until(async () => (await client.state(hangMs)).fired === 1, hangMs, "the firing is on record");
});

test("an armed fencer that is killed and restarted keeps the deadline of the last keepalive", async (t) => {
  const { member, fencer, client, all } = await scene(t);
  await client.keepAlive({ epoch: 4, deadline: now() + 2000 });
  const deadline = now() + 3000;
  await client.keepAlive({ epoch: 4, deadline });
  // A keepalive is acknowledged before it is saved (FENCERFILE-2), so an earlier kill would restore the previous deadline.
  await until(
    () => readFileSync(fencer.stateFile).includes(String(deadline)),
    hangMs,
    "the keepalive is written",
  );
  await fencer.end("SIGKILL");
  const second = await startFencer(member.folder, member.place);
  all.push(second);
  const state = await client.state(hangMs);
  assert.deepEqual(
    { armed: state.armed, epoch: state.epoch, deadline: state.deadline },
    { armed: true, epoch: 4, deadline },
  );
  assert.equal(await client.keepAlive({ epoch: 3, deadline: now() + 9000 }), false, "lower epoch");
  const at = await gone(member);
  assert.ok(deadline < now());
  assertInTime(at, deadline);
});

test("a fencer that restarts after its deadline fires immediately, and persists that", async (t) => {
  const { member, fencer, client, all } = await scene(t);
  const deadline = now() + 1000;
  await client.keepAlive({ epoch: 4, deadline });
  await fencer.end("SIGKILL");
  await until(() => deadline < now(), hangMs, "the deadline has passed");
  await assertRunning(member);
  const second = await startFencer(member.folder, member.place);
  all.push(second);
  await gone(member);
  assert.equal(await client.disarm({ epoch: 4 }), true);
  await second.end("SIGKILL");
  all.push(await startFencer(member.folder, member.place));
  assert.equal(await client.keepAlive({ epoch: 4, deadline: now() + 5000 }), false);
  assert.equal((await client.state(hangMs)).fired, 1);
});

test("with an unreadable state file, the fencer fires unless a keepalive arrives within the grace period", async (t) => {
  const { member, fencer, client, all } = await scene(t);
  await client.keepAlive({ epoch: 4, deadline: now() + 5000 });
  await fencer.end("SIGKILL");
  writeFileSync(fencer.stateFile, Buffer.alloc(8192));
  const before = now();
  const second = await startFencer(member.folder, member.place, { graceMs: 500 });
  all.push(second);
  const { armed, deadline } = await client.state(hangMs);
  assert.ok(armed && before + 500 < deadline && deadline <= now() + 500);
  const at = await gone(member);
  assert.ok(deadline < now());
  assertInTime(at, deadline);
});

test("a fencer that is asked to stop kills its member first, but only if it is armed", async (t) => {
  const { member, fencer, client, all } = await scene(t);
  await client.keepAlive({ epoch: 1, deadline: now() + 5000 });
  assert.equal(await client.disarm({ epoch: 1 }), true);
  assert.equal(await fencer.end("SIGTERM"), 0);
  await assertRunning(member);
  const second = await startFencer(member.folder, member.place);
  all.push(second);
  assert.equal(await client.keepAlive({ epoch: 1, deadline: now() + 5000 }), true);
  assert.equal(await second.end("SIGTERM"), 0);
  assert.equal(member.count(), 0);
});

test("a second fencer on the same socket is refused, also while the first is frozen; a dead one's socket is replaced", async (t) => {
  const { member, fencer, client, all } = await scene(t);
  assert.equal(statSync(fencer.socket).mode & 0o777, 0o600);
  assert.equal(await client.keepAlive({ epoch: 1, deadline: now() + 10_000 }), true);
  fencer.child.kill("SIGSTOP");
  const second = await startFencer(member.folder, member.place);
  all.push(second);
  assert.equal(second.child.exitCode, 1);
  assert.match(second.said(), /HOLDFAST_FENCER_ALREADY_RUNNING: cannot listen on .*another fencer uses it/);
  await assertRunning(member);
  fencer.child.kill("SIGCONT");
  await fencer.end("SIGKILL");
  const third = await startFencer(member.folder, member.place);
  all.push(third);
  assert.equal((await client.state(hangMs)).fired, 0);
  assert.equal(await client.disarm({ epoch: 1 }), true);
});

test("a fencer with a blocked log pipe still fires", async (t) => {
  const { member, fencer, client } = await scene(t);
  fencer.child.stderr?.pause();
  fencer.child.stdout?.destroy();
  // 64 KiB fill the pipe, and 64 KiB more its reader. Each line has about 100 bytes.
  for (let epoch = 1; epoch <= 900; epoch += 1) {
    assert.equal(await client.keepAlive({ epoch, deadline: now() + 2000 }), true);
    assert.equal(await client.disarm({ epoch }), true);
  }
  assert.equal(await client.keepAlive({ epoch: 1000, deadline: now() + 100 }), true);
  await gone(member);
});

test("one fencer guards two members, and kills each only at its own deadline", async (t) => {
  const members = [createFakeMember(), createFakeMember()] as const;
  const place = (n: 0 | 1) => ({
    member: `pg-${n}`,
    dataDir: members[n].place.dataDir,
    socket: join(members[n].folder, "own.sock"),
    stateFile: join(members[n].folder, "own.state"),
  });
  const fencer = await startFencer(members[0].folder, members[0].place, { members: [place(0), place(1)] });
  const clients = [0, 1].map(
    (n) => new FencerClient({ socketPath: place(n as 0 | 1).socket, timeoutMs: hangMs }),
  );
  t.after(async () => {
    for (const client of clients) await client.close();
    await fencer.end("SIGKILL");
    for (const member of members) member.remove();
  });
  for (const member of members) await member.start();
  const deadline = now() + 300;
  assert.equal(await clients[0]?.keepAlive({ epoch: 1, deadline }), true);
  assert.equal(await clients[1]?.keepAlive({ epoch: 1, deadline: now() + 14_000 }), true);
  assertInTime(await gone(members[0]), deadline);
  assert.ok(5 <= members[1].count(), "the other lives");
  // Stopping the fencer leaves no primary unguarded.
  assert.equal(await fencer.end("SIGTERM"), 0);
  assert.equal(members[1].count(), 0);
});
