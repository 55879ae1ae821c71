/** Tests where the timeline histories of two members diverge. */
import assert from "node:assert/strict";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import {
  compareHistories,
  historyOf,
  parseHistory,
  readLocalHistory,
  readWalRange,
  truncateHistory,
} from "../../../../src/adapters/postgres/replication/local-timeline.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

const history = (timeline: number, switches: readonly (readonly [number, string])[], end: number) =>
  truncateHistory(
    parseHistory(
      timeline,
      switches.map(([parent, at]) => `${parent}\t0/${at}\tno recovery target specified\n`).join("\n"),
    ),
    end,
  );

void test("a member whose history is a prefix of the upstream's can follow it, and one with WAL past a switch point has diverged", () => {
  const upstream = history(
    3,
    [
      [1, "300"],
      [2, "500"],
    ],
    0x900,
  );
  const forks: readonly (readonly [string, ReturnType<typeof history>, number | null])[] = [
    ["behind on the first timeline", history(1, [], 0x200), null],
    ["ends at the switch", history(1, [], 0x300), null],
    ["goes on beyond the switch", history(1, [], 0x301), 0x300],
    ["behind on the second", history(2, [[1, "300"]], 0x400), null],
    ["beyond the second's switch", history(2, [[1, "300"]], 0x600), 0x500],
    [
      "has heard of the third, and written nothing of it",
      history(
        3,
        [
          [1, "300"],
          [2, "500"],
        ],
        0x500,
      ),
      null,
    ],
    [
      "on the third",
      history(
        3,
        [
          [1, "300"],
          [2, "500"],
        ],
        0x900,
      ),
      null,
    ],
    ["switched earlier to a second of its own", history(2, [[1, "280"]], 0x400), 0x280],
    ["switched later to a second of its own", history(2, [[1, "350"]], 0x400), 0x300],
    [
      "on a fourth that upstream does not know",
      history(
        4,
        [
          [1, "300"],
          [2, "500"],
          [3, "800"],
        ],
        0x850,
      ),
      0x800,
    ],
  ];
  for (const [what, own, forkedAt] of forks)
    assert.equal(compareHistories(own, upstream).forkedAt, forkedAt, what);
});

void test("the history file of an earlier timeline follows from that of a later one", () => {
  const [first, second] = ["1\t0/300\tno recovery target specified\n", "3\t0/500\tby a person\n"];
  assert.equal(historyOf(4, `${first}\n${second}`), `${first}\n${second}`);
  assert.deepEqual(parseHistory(3, historyOf(3, `${first}\n${second}`)), parseHistory(3, first));
  assert.deepEqual(parseHistory(2, historyOf(2, `${first}\n${second}`)), parseHistory(2, first));
});

void test("the WAL tail is read from the last timeline's segment, including its parent's WAL", (t) => {
  const folder = temporaryDirectory(t);
  const segment = (timeline: number) => `0000000${timeline}0000000000000000`;
  // The parent's WAL after the switch point exists only in the parent's segment.
  writeFileSync(join(folder, segment(1)), `${"a".repeat(0x300)}${"x".repeat(0x500)}`);
  writeFileSync(join(folder, segment(2)), `${"a".repeat(0x300)}${"b".repeat(0x500)}`);
  const own = history(2, [[1, "300"]], 0x400);
  assert.equal(readWalRange(folder, own, 0x2fe, 0x302).toString(), "aabb");
  assert.equal(readWalRange(folder, own, 0x2fe, 0x300).toString(), "aa");
});

void test("only the newest history with WAL is read, however many promotions there were", (t) => {
  const dataDir = temporaryDirectory(t);
  const walDir = join(dataDir, "pg_wal");
  // Reading this earlier history would fail.
  mkdirSync(join(walDir, "00000002.history"), { recursive: true });
  writeFileSync(join(walDir, "00000003.history"), "1\t0/300\treason\n2\t0/500\treason\n");
  writeFileSync(join(walDir, "000000030000000000000000"), Buffer.alloc(16 * 2 ** 20));
  assert.deepEqual(
    readLocalHistory(dataDir, 0x900).map(({ timeline }) => timeline),
    [1, 2, 3],
  );
});
