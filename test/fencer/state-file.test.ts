/** The fencer's state file with torn writes, long texts and lost contents. */
import assert from "node:assert/strict";
import { readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { crc32 } from "node:zlib";
import { neverArmed } from "../../src/fencer/deadline.ts";
import { FencerStateFile, type SavedState } from "../../src/fencer/state-file.ts";
import { temporaryDirectory } from "../temporary-directory.ts";

function savedAt(epoch: number): SavedState {
  return {
    boot: "b".repeat(36),
    state: { ...neverArmed, kind: "armed", epoch, deadline: 1e9 + 0.5 },
    fired: 0,
    lastFiring: "",
  };
}

test("a torn byte in the newest slot falls back to the previous slot, and an unwritten file counts as new", async () => {
  const folder = temporaryDirectory();
  const path = join(folder, "state");
  const first = await FencerStateFile.open(path);
  assert.equal(first.saved, null);
  assert.equal(statSync(path).mode & 0o777, 0o600);
  await first.stateFile.close();
  const again = await FencerStateFile.open(path);
  assert.equal(again.saved, null);
  await again.stateFile.saveDurably(savedAt(1));
  await again.stateFile.saveDurably(savedAt(2));
  await again.stateFile.close();
  const whole = readFileSync(path);
  for (const at of [0, 9, 40, 200]) {
    const torn = Buffer.from(whole);
    torn.fill(0, at, 1024); // Sequence 2 is in slot 0.
    writeFileSync(path, torn);
    const { stateFile, saved } = await FencerStateFile.open(path);
    await stateFile.close();
    assert.deepEqual(saved, savedAt(1), `torn at ${at}`);
  }
  writeFileSync(path, Buffer.alloc(8192));
  const lost = await FencerStateFile.open(path);
  await lost.stateFile.close();
  assert.equal(lost.saved, "unreadable");
});

test("a state file of version 0.1.0, with its fuse and burnt fields, is read correctly", async () => {
  const folder = temporaryDirectory();
  const path = join(folder, "state");
  const text =
    '{"sequence":7,"boot":"b","fuse":{"kind":"burnt","epoch":4,"deadline":12.5,"burntEpoch":4,"confirmed":true,"assumed":false},"fired":1,"lastFiring":"why"}';
  const slot = `${crc32(text).toString(16).padStart(8, "0")} ${text}`.padEnd(1023, " ");
  writeFileSync(path, `${slot}\n`.padEnd(8192, " "));
  const { stateFile, saved } = await FencerStateFile.open(path);
  await stateFile.saveDurably(saved as SavedState);
  await stateFile.close();
  const state = {
    kind: "fired",
    epoch: 4,
    deadline: 12.5,
    firedEpoch: 4,
    isKillConfirmed: true,
    isGraceDeadline: false,
  };
  assert.deepEqual(saved, { boot: "b", state, fired: 1, lastFiring: "why" });
  const written = JSON.parse(readFileSync(path, "utf8").slice(9, 1023)) as object;
  assert.deepEqual(written, { ...JSON.parse(text), sequence: 8 });
});

test("a state of an unknown kind makes the file unreadable, without falling back to the previous slot", async () => {
  const folder = temporaryDirectory();
  const path = join(folder, "state");
  const { stateFile } = await FencerStateFile.open(path);
  await stateFile.saveDurably(savedAt(1));
  const { state, ...rest } = savedAt(2);
  await stateFile.saveDurably({
    ...rest,
    state: { ...state, kind: "smouldering" },
  } as unknown as SavedState);
  await stateFile.close();
  const again = await FencerStateFile.open(path);
  await again.stateFile.close();
  assert.equal(again.saved, "unreadable");
});

test("the longest firing reason fits in one slot of the state file", async () => {
  const folder = temporaryDirectory();
  const path = join(folder, "state");
  const { stateFile } = await FencerStateFile.open(path);
  const longest = { ...savedAt(2 ** 53 - 1), lastFiring: "\u0001".repeat(500) };
  assert.equal(await stateFile.saveDurably(longest), true);
  await stateFile.close();
  const { stateFile: second, saved } = await FencerStateFile.open(path);
  await second.close();
  assert.deepEqual(saved, { ...longest, lastFiring: "\u0001".repeat(100) });
});
