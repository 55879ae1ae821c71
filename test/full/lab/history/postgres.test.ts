/**
 * The workload on a real PostgreSQL: its history is valid across a kill and restart, and invalid if rows are
 * tampered with.
 */
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { inspect } from "node:util";
import type { FindingKind } from "../../../../src/lab/history/finding.ts";
import { checkHistory } from "../../../../src/lab/history/history.ts";
import { runWorkload } from "../../../../src/lab/history/workload.ts";
import { startWorkload } from "../../../../src/lab/history/workload-process.ts";
import { eventually } from "../../../eventually.ts";
import { startPostgres } from "../../../examples/postgres.ts";
import { temporaryDirectory } from "../../../temporary-directory.ts";

const folder = temporaryDirectory();

test("a history across a kill -9 of PostgreSQL is valid, and includes failed or unknown operations", {
  timeout: 180_000,
}, async () => {
  await using postgres = await startPostgres();
  await postgres.beginEpoch(1, "pg-west");
  const running = startWorkload({
    run: "kill",
    places: [postgres.url],
    forMs: 120_000,
    operationsMax: 100_000,
    historyFile: join(folder, "kill.jsonl"),
  });
  const rows = async (atLeast: number) =>
    await eventually("rows", 60_000, async () => {
      const answer = await postgres
        .sql("SELECT coalesce(sum(cardinality(elements)), 0)::int AS count FROM history_lists")
        .catch(() => []);
      return atLeast <= Number(answer[0]?.count ?? 0);
    });
  await rows(100);
  await postgres.kill();
  await postgres.start();
  await rows(250);
  running.stop();
  const { history, problems } = await running.result;
  assert.deepEqual(problems, []);
  const verdict = checkHistory(history);
  const why = JSON.stringify(verdict, null, 2);
  console.log(why);
  assert.equal(verdict.verdict, "valid", why);
  assert.ok(0 < verdict.outcomes.unknown + verdict.outcomes.failed, why);
});

test("a workload that dies early rejects its result, whenever that is awaited", async () => {
  const historyFile = join(folder, "dead.jsonl");
  const { result } = startWorkload({ run: "dead", places: [], historyFile }, ["false"]);
  await eventually("it is dead", 30_000, async () => inspect(result).includes("<rejected>"));
  await assert.rejects(result, /exit code 1/);
});

test("a workload that finishes before it is stopped reports a problem", {
  timeout: 120_000,
}, async () => {
  await using postgres = await startPostgres();
  await postgres.beginEpoch(1, "pg-west");
  const historyFile = join(folder, "short.jsonl");
  const short = startWorkload({ run: "short", places: [postgres.url], operationsMax: 20, historyFile });
  const { problems } = await short.result;
  assert.match(problems.join(), /stopped too early/);
});

const lies: readonly (readonly [what: string, sql: string, expected: readonly FindingKind[]])[] = [
  [
    "an element disappears",
    "UPDATE history_lists SET elements = elements[2:] WHERE 3 < cardinality(elements)",
    ["lost-write", "split-order"],
  ],
  ["an element is doubled", "UPDATE history_lists SET elements = elements || elements[1]", ["doubled-write"]],
  [
    "a register goes back",
    "UPDATE history_registers SET value = 1 WHERE value <> 1",
    ["stale-read", "lost-write", "never-written", "not-linearizable"],
  ],
  ["money appears", "UPDATE history_accounts SET balance = balance + 1 WHERE account = 0", ["sum-changed"]],
  [
    "another member acknowledges in the same epoch",
    "UPDATE holdfast.epoch SET member = 'pg-north'",
    ["epoch-shared", "overlap"],
  ],
];

for (const [what, sql, expected] of lies)
  test(`a history is invalid when ${what} under it`, { timeout: 120_000 }, async () => {
    await using postgres = await startPostgres();
    await postgres.beginEpoch(1, "pg-west");
    const stopping = new AbortController();
    const running = runWorkload({
      run: "lie",
      places: [postgres.url],
      clients: 4,
      forMs: 60_000,
      operationsMax: 400,
      signal: stopping.signal,
    });
    await eventually("operations", 60_000, async () => {
      const rows = await postgres
        .sql("SELECT 1 FROM history_lists, history_accounts WHERE 10 < cardinality(elements)")
        .catch(() => []);
      return 0 < rows.length;
    });
    // Repeat it, because a value that is overwritten before any client reads it leaves no evidence.
    let hasEnded = false;
    const ended = running.finally(() => {
      hasEnded = true;
    });
    for (; !hasEnded; await sleep(20)) await postgres.sql(sql);
    const { history } = await ended;
    const { verdict, found } = checkHistory(history);
    assert.equal(verdict, "invalid");
    assert.ok(
      expected.some((kind) => 0 < (found[kind] ?? 0)),
      JSON.stringify(found),
    );
  });
