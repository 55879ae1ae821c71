/** The fencer on a manual clock, which shows its behaviour before any timer runs. */
import assert from "node:assert/strict";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { MemberFencer } from "../../src/fencer/member-fencer.ts";
import { FencerStateFile } from "../../src/fencer/state-file.ts";
import { temporaryDirectory } from "../temporary-directory.ts";

async function scene(t: TestContext, kill: () => Promise<number>) {
  const folder = temporaryDirectory();
  const { stateFile, saved } = await FencerStateFile.open(join(folder, "state"));
  const world = { now: 0, said: [] as string[] };
  const parts = {
    now: () => world.now,
    kill,
    stateFile,
    log: (text: string) => world.said.push(text),
    boot: "boot-1",
    aheadMaxMs: 1_000_000,
  };
  const fencer = new MemberFencer(parts, saved, 500);
  t.after(() => fencer.close("the test is over"));
  return { folder, fencer, world };
}

test("a keepalive that is read after the deadline makes the fencer fire, even before its timer has run", async (t) => {
  let ended = 0;
  const { fencer, world } = await scene(t, async () => (ended++ === 0 ? 1 : 0));
  assert.equal((await fencer.keepAlive({ epoch: 1, deadline: 500_000 })).done, true);
  world.now = 500_000.5;
  const late = await fencer.keepAlive({ epoch: 1, deadline: 900_000 });
  assert.deepEqual(late, { done: false, because: "the fencer has fired in epoch 1" });
  // A keepalive for a higher epoch is accepted once the member is confirmed dead.
  assert.equal((await fencer.keepAlive({ epoch: 2, deadline: 900_000 })).done, true);
  assert.equal(fencer.state().fired, 1);
  assert.match(fencer.state().lastFiring, /no keepalive in epoch 1, 0.5 ms past the deadline/);
});

test("the fencer retries a failing kill until no process is left, and cannot be armed meanwhile", async (t) => {
  let stuck = 3;
  const { fencer, world } = await scene(t, async () => {
    if (stuck === 0) return 0;
    stuck -= 1;
    throw new Error("process 12 hangs in its disk");
  });
  await fencer.keepAlive({ epoch: 1, deadline: 500_000 });
  world.now = 500_001;
  assert.equal(fencer.isHealthy(), false);
  const answer = await fencer.keepAlive({ epoch: 2, deadline: 900_000 });
  assert.equal(answer.done, true);
  assert.equal(stuck, 0);
  assert.equal(fencer.isHealthy(), true);
  assert.equal(world.said.filter((line) => line.includes("hangs in its disk")).length, 1);
});

test("after a restart of the host nothing is armed, and an epoch in which it fired stays refused", async (t) => {
  const { folder, fencer, world } = await scene(t, async () => 0);
  await fencer.keepAlive({ epoch: 6, deadline: 500_000 });
  world.now = 500_001;
  await fencer.disarm({ epoch: 6 });
  await fencer.keepAlive({ epoch: 7, deadline: 900_000 });
  const { stateFile, saved } = await FencerStateFile.open(join(folder, "state"));
  assert.ok(saved !== null && saved !== "unreadable");
  assert.deepEqual([saved.state.kind, saved.state.epoch, saved.state.firedEpoch], ["armed", 7, 6]);
  const parts = {
    now: () => 10,
    kill: async () => 0,
    stateFile,
    log: () => {},
    boot: "boot-2",
    aheadMaxMs: 1e6,
  };
  const next = new MemberFencer(parts, saved, 500);
  assert.equal(next.state().armed, false);
  assert.equal((await next.keepAlive({ epoch: 6, deadline: 1000 })).done, false);
  assert.equal((await next.keepAlive({ epoch: 7, deadline: 1000 })).done, true);
  await next.close("the test is over");
});
