/** The routine check of an archive runs in a process of its own. */
import assert from "node:assert/strict";
import { mkdirSync, readdirSync, utimesSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import { archiveTasks } from "../../src/agent/process/archive-task.ts";
import { walName } from "../../src/core/archive/layout.ts";
import type { CheckOrder } from "../../src/ports/archive-tasks.ts";
import { temporaryDirectory } from "../temporary-directory.ts";

test("the archive process removes replaced parts, and reports missing WAL", async (t) => {
  const path = temporaryDirectory(t);
  const [timeline, segmentBytes] = ["7-00000001-a", 2 ** 22];
  const store = (name: string, fields = {}) => {
    const file = join(path, "db", name);
    mkdirSync(dirname(file), { recursive: true });
    writeFileSync(file, JSON.stringify({ schema: 1, ...fields }));
    utimesSync(file, 0, 0);
  };
  store(`timelines/${timeline}.json`, {
    systemId: "7",
    timeline: 1,
    history: "",
    parent: null,
    segmentBytes,
  });
  store("backups/a.json", { begin: 0, files: [] });
  const partUpTo = (end: number) => `${walName(1, 0, end, segmentBytes)}.zst`;
  for (const end of [80, 160]) store(`wal/${timeline}/${partUpTo(end)}`);
  const run = archiveTasks({ secretsDir: path, pgBin: undefined, pgUser: undefined });
  const order = {
    kind: "find-loss",
    store: { name: "db" },
    place: { to: { kind: "folder", path } },
    backup: "a",
  };
  const check = (position: number) =>
    run({ ...order, upTo: { timeline, position } } as unknown as CheckOrder, t.signal);

  assert.deepEqual(await check(160), { loss: "" });
  assert.deepEqual(readdirSync(join(path, "db", "wal", timeline)), [partUpTo(160)]);
  assert.match((await check(240)).loss ?? "", /0\/A0/);
});
