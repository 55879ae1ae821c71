/** The watchdog device, simulated by a file, is fed only while the fencer can enforce its deadline. */
import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { MemberFencer } from "../../src/fencer/member-fencer.ts";
import { FencerStateFile } from "../../src/fencer/state-file.ts";
import { startWatchdog } from "../../src/fencer/watchdog.ts";
import { temporaryDirectory } from "../temporary-directory.ts";
import { until } from "./fake-member.ts";

test("the watchdog is fed while the fencer is armed, gets the magic close character when it is disarmed, and is not fed while the member cannot be killed", async () => {
  const folder = temporaryDirectory();
  const device = join(folder, "watchdog");
  const read = () => (existsSync(device) ? readFileSync(device, "utf8") : "");
  const { stateFile, saved } = await FencerStateFile.open(join(folder, "state"));
  let now = 0;
  let stuck = true;
  const kill = async () => {
    if (stuck) throw new Error("it hangs in its disk");
    return 0;
  };
  const parts = { now: () => now, kill, stateFile, log: () => {}, boot: "b", aheadMaxMs: 1e6 };
  const fencer = new MemberFencer(parts, saved, 500);
  let turns = 0;
  const watched = new Proxy(fencer, {
    get: (target, name) => {
      if (name === "isArmed") turns += 1;
      const value = Reflect.get(target, name) as unknown;
      return typeof value === "function" ? value.bind(target) : value;
    },
  });
  const watchdog = startWatchdog(device, 5, watched, () => {});
  try {
    await until(() => 3 < turns, 2000, "it looked at a disarmed fencer");
    assert.equal(existsSync(device), false, "not opened before there is something to fencer");
    await fencer.keepAlive({ epoch: 1, deadline: 500_000 });
    await until(() => /^\.{3,}$/.test(read()), 2000, "it is written to");
    await fencer.disarm({ epoch: 1 });
    await until(() => read().endsWith("V"), 2000, "it is let go");
    await fencer.keepAlive({ epoch: 1, deadline: 500_000 });
    await until(() => read().endsWith("."), 2000, "it is written to again");
    now = 500_001;
    const before = turns;
    fencer.state();
    await until(() => before + 2 < turns, 2000, "the next turn has come");
    const silentFrom = read();
    const then = turns;
    await until(() => then + 5 < turns, 2000, "five turns");
    assert.equal(read(), silentFrom, "a host whose member cannot be ended goes down");
    stuck = false;
    await until(() => read().endsWith("V"), 2000, "it is let go when the member is seen gone");
  } finally {
    stuck = false;
    await fencer.close("the test is over");
    await watchdog.close();
  }
});
