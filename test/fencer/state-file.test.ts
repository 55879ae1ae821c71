/** The fencer's state file with torn writes, long texts and lost contents. */
import assert from "node:assert/strict";
import { mkdtempSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { crc32 } from "node:zlib";
import { neverArmed } from "../../src/fencer/deadline.ts";
import { FencerStateFile, type Kept } from "../../src/fencer/state-file.ts";

function keptAt(epoch: number): Kept {
  return {
    boot: "b".repeat(36),
    state: { ...neverArmed, kind: "armed", epoch, deadline: 1e9 + 0.5 },
    fired: 0,
    lastFiring: "",
  };
}

test("a torn byte in the newest slot falls back to the previous slot, and an unwritten file counts as new", async () => {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-memory-"));
  const path = join(folder, "state");
  try {
    const first = await FencerStateFile.open(path);
    assert.equal(first.kept, null);
    assert.equal(statSync(path).mode & 0o777, 0o600);
    await first.memory.close();
    const again = await FencerStateFile.open(path);
    assert.equal(again.kept, null);
    await again.memory.keepDurably(keptAt(1));
    await again.memory.keepDurably(keptAt(2));
    await again.memory.close();
    const whole = readFileSync(path);
    for (const at of [0, 9, 40, 200]) {
      const torn = Buffer.from(whole);
      torn.fill(0, at, 1024); // Sequence 2 is in slot 0.
      writeFileSync(path, torn);
      const { memory, kept } = await FencerStateFile.open(path);
      await memory.close();
      assert.deepEqual(kept, keptAt(1), `torn at ${at}`);
    }
    writeFileSync(path, Buffer.alloc(8192));
    const lost = await FencerStateFile.open(path);
    await lost.memory.close();
    assert.equal(lost.kept, "unreadable");
  } finally {
    rmSync(folder, { recursive: true });
  }
});

test("a state file of version 0.1.0, with its fuse and burnt fields, is read correctly", async () => {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-memory-"));
  const path = join(folder, "state");
  const text =
    '{"sequence":7,"boot":"b","fuse":{"kind":"burnt","epoch":4,"deadline":12.5,"burntEpoch":4,"confirmed":true,"assumed":false},"fired":1,"lastFiring":"why"}';
  const slot = `${crc32(text).toString(16).padStart(8, "0")} ${text}`.padEnd(1023, " ");
  try {
    writeFileSync(path, `${slot}\n`.padEnd(8192, " "));
    const { memory, kept } = await FencerStateFile.open(path);
    await memory.keepDurably(kept as Kept);
    await memory.close();
    const state = { kind: "fired", epoch: 4, deadline: 12.5, firedEpoch: 4, confirmed: true, assumed: false };
    assert.deepEqual(kept, { boot: "b", state, fired: 1, lastFiring: "why" });
    const written = JSON.parse(readFileSync(path, "utf8").slice(9, 1023)) as object;
    assert.deepEqual(written, { ...JSON.parse(text), sequence: 8 });
  } finally {
    rmSync(folder, { recursive: true });
  }
});

test("a state of a kind that only a newer version knows is unreadable, and the slot before it does not count", async () => {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-memory-"));
  const path = join(folder, "state");
  try {
    const { memory } = await FencerStateFile.open(path);
    await memory.keepDurably(keptAt(1));
    const { state, ...rest } = keptAt(2);
    await memory.keepDurably({ ...rest, state: { ...state, kind: "smouldering" } } as unknown as Kept);
    await memory.close();
    const again = await FencerStateFile.open(path);
    await again.memory.close();
    assert.equal(again.kept, "unreadable");
  } finally {
    rmSync(folder, { recursive: true });
  }
});

test("the longest text fits: a slot never reaches into the other", async () => {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-memory-"));
  const path = join(folder, "state");
  try {
    const { memory } = await FencerStateFile.open(path);
    const longest = { ...keptAt(2 ** 53 - 1), lastFiring: "\u0001".repeat(500) };
    assert.equal(await memory.keepDurably(longest), true);
    await memory.close();
    const { memory: second, kept } = await FencerStateFile.open(path);
    await second.close();
    assert.deepEqual(kept, { ...longest, lastFiring: "\u0001".repeat(100) });
  } finally {
    rmSync(folder, { recursive: true });
  }
});
