/** `holdfast replay` as an operator runs it: on a complete, truncated, modified or invalid recording. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { createHash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { gzipSync } from "node:zlib";
import type { AgentEventBody } from "../../../src/core/machine/event.ts";
import { transition } from "../../../src/core/machine/machine.ts";
import { encodeEntry, startEntry, stepEntry } from "../../../src/core/machine/observers/recording.ts";
import { initialState } from "../../../src/core/machine/state.ts";
import { programFile } from "../../../src/host/program-file.ts";
import { plainShape, topologyOf } from "../../../src/sim/shapes.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const hasher = { digest: (text: string) => createHash("sha256").update(text).digest("hex") };
const folder = temporaryDirectory();

/** The start of an agent's journal. */
function recording(): string[] {
  const options = { self: "west", boot: "west-1", topology: topologyOf(plainShape), at: 1000 };
  const lines = [encodeEntry(startEntry(options))];
  let state = initialState(options);
  const tell = (at: number, body: AgentEventBody) => {
    const event = { ...body, at, wall: at };
    const step = transition(state, event, hasher);
    state = step.state;
    lines.push(encodeEntry(stepEntry(event, step.commands, hasher)));
  };
  tell(1001, { kind: "store-loaded" });
  tell(1010, { kind: "woken" });
  tell(1020, { kind: "sighted", sees: { "orders/east": "down" } });
  tell(1030, { kind: "write-replied", id: 1, outcome: { kind: "unknown", because: "no answer" } });
  tell(2500, { kind: "woken" });
  return lines;
}

function replay(lines: readonly string[], ...flags: readonly string[]) {
  const file = join(folder, "recording.jsonl");
  writeFileSync(file, lines.join("\n"));
  const cli = programFile("src/cli/cli.ts");
  const { status, stdout, stderr } = spawnSync(process.execPath, [cli, "replay", file, ...flags], {
    encoding: "utf8",
  });
  return { status, output: stdout + stderr };
}

test("holdfast incident replay reports that every step gave the same commands", () => {
  const { status, output } = replay([...recording(), ""]);
  assert.match(output, /5 steps gave the same commands/);
  assert.equal(status, 0);
});

test("holdfast incident replay --story shows the events that caused commands", () => {
  const { output } = replay(recording(), "--story");
  assert.match(output, /"kind":"store-loaded"/);
  assert.match(output, /-> {"kind":"write"/);
});

test("a differing step stops the replay, and reports its line and the new result", () => {
  const lines = recording().map((line) => line.replace('"at":2500', '"at":1031'));
  const { status, output } = replay(lines);
  assert.match(output, /recording\.jsonl:6: step 5 differs/);
  assert.equal(status, 1);
});

test("a difference caused by another version is reported as such, and later steps are still replayed", () => {
  // Version 0.1.0 recorded no version.
  const older = recording().map((line) => line.replace(/"version":"[^"]+",/, ""));
  assert.equal(replay(older).status, 0);
  const otherwise = older.map((line) => line.replace('"at":2500', '"at":1031'));
  const { status, output } = replay([...otherwise, ...recording()]);
  assert.match(output, /skipped \d+ steps that version 0\.1\.0 recorded: .* which is not a bug/);
  assert.match(output, /^9 steps gave the same commands/);
  assert.equal(status, 6);
  const tampered = recording().map((line) => line.replace('"at":2500', '"at":1031'));
  assert.equal(replay([...otherwise, ...tampered]).status, 1);
});

test("a truncated last line is reported and tolerated, and one in the middle is an error", () => {
  const torn = replay([...recording(), '{"kind":"step","eve']);
  assert.match(torn.output, /5 steps gave the same commands; the last line is incomplete/);
  assert.equal(torn.status, 0);
  const [start, ...steps] = recording();
  const middle = replay([start as string, '{"kind":"st', ...steps]);
  assert.equal(middle.status, 3);
});

test("a rotated journal is replayed from its first state, compressed or not", () => {
  const [start, ...steps] = recording();
  const text = [...steps.slice(0, 2), start, ...steps].join("\n");
  const file = join(folder, "journal.jsonl.3.gz");
  writeFileSync(file, gzipSync(text));
  const cli = programFile("src/cli/cli.ts");
  const { status, stdout } = spawnSync(process.execPath, [cli, "replay", file], { encoding: "utf8" });
  assert.match(stdout, /skipped 2 steps before the first recorded state\n5 steps gave the same commands/);
  assert.equal(status, 0);
});

test("a file that is not a recording is refused", () => {
  assert.equal(replay(["hello"]).status, 3);
  assert.equal(replay([]).status, 3);
  assert.equal(replay(recording().slice(1)).status, 3);
});
