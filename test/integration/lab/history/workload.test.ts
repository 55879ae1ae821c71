/** Real clients of a real deployment whose primary is killed: their responses form one valid history. */
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { openStore } from "../../../../src/adapters/adapters.ts";
import { killTree } from "../../../../src/adapters/postgres/server/process/process-tree.ts";
import { loadTopology } from "../../../../src/cli/topology/topology-file.ts";
import { untilRedundant } from "../../../../src/lab/drill.ts";
import { checkHistory } from "../../../../src/lab/history/history.ts";
import { readHistoryFile } from "../../../../src/lab/history/history-file.ts";
import type { History, Operation } from "../../../../src/lab/history/operation.ts";
import { runWorkload } from "../../../../src/lab/history/workload.ts";
import { Observer } from "../../../../src/lab/observer.ts";
import { DemoProcess } from "../../../lab/demo-process.ts";

let demo: DemoProcess;
let observer: Observer;
let history: History;
const folder = mkdtempSync(join(tmpdir(), "hf-workload-"));
const historyFile = join(folder, "history.jsonl");

before(
  async () => {
    demo = await DemoProcess.start(["--no-load", "--profile", "balanced"]);
    const loaded = loadTopology(demo.state.topologyFile);
    assert.ok(loaded.kind === "valid");
    observer = new Observer(await openStore(loaded.topology, "", 2000));
    await untilRedundant(observer, loaded.topology, 90_000, AbortSignal.timeout(90_000));
  },
  { timeout: 240_000 },
);

after(
  async () => {
    rmSync(folder, { recursive: true, force: true });
    await observer?.close();
    await demo?.remove();
  },
  { timeout: 180_000 },
);

test("the history of clients whose primary crashed is valid, and spans two epochs", {
  timeout: 180_000,
}, async () => {
  const holder = observer.seen.leases.get("orders-db")?.holder;
  const dataDir =
    demo.state.members.find(({ name }) => name === holder)?.dataDir ?? assert.fail("no primary");
  const running = runWorkload({
    run: "crash",
    places: demo.state.regions.map(({ database }) => database),
    clients: 8,
    seed: 7,
    forMs: 6000,
    historyFile,
    signal: AbortSignal.timeout(150_000),
  });
  // This waits for the middle of the run, not for a condition.
  await sleep(3000);
  await killTree({ dataDir, pidFile: `${dataDir}/postmaster.pid` }, AbortSignal.timeout(5000));
  const result = await running;
  history = result.history;
  assert.deepEqual(result.problems, []);

  const startedAt = performance.now();
  const verdict = checkHistory(history);
  const why = JSON.stringify(verdict, null, 2);
  console.log(`${why}\njudged in ${(performance.now() - startedAt).toFixed(0)} ms`);
  assert.equal(verdict.verdict, "valid", why);
  assert.deepEqual(verdict.checks.map(({ name }) => name).sort(), [
    "acknowledgements",
    "bank",
    "list",
    "register",
  ]);
  const acknowledged = history.operations.flatMap(({ outcome }) =>
    outcome.kind === "ok" ? [outcome.by] : [],
  );
  // Enough for a meaningful check. The count in 6 s depends on the machine (266 on a slow one).
  assert.ok(50 < acknowledged.length, why);
  const epochs = new Set(acknowledged.map((by) => by?.epoch));
  assert.ok(2 <= epochs.size, `acknowledged in the epochs ${[...epochs].join()}`);
});

test("the history file contains the same history", () => {
  assert.deepEqual(readHistoryFile(historyFile), history);
});

test("the history becomes invalid when an acknowledged element is removed from the final reads", () => {
  const look = history.operations.findLast(
    ({ ask, outcome }) => ask.kind === "list" && outcome.kind === "ok",
  );
  const values = look?.outcome.kind === "ok" ? (look.outcome.told.values ?? []) : [];
  assert.ok(look && 0 < values.length);
  const without: Operation = {
    ...look,
    outcome: { kind: "ok", by: null, told: { values: values.slice(1) } },
  };
  const verdict = checkHistory({
    ...history,
    operations: history.operations.map((one) => (one === look ? without : one)),
  });
  assert.equal(verdict.verdict, "invalid");
  assert.ok(verdict.found["lost-write"] === 1 || verdict.found["split-order"], JSON.stringify(verdict.found));
});

test("SIGKILL of the demo itself leaves no process and no port", {
  timeout: 120_000,
}, async () => {
  assert.ok(12 <= demo.state.processes.length, "three whole regions run");
  demo.signal("SIGKILL");
  await demo.ended;
  // This takes some seconds on an idle machine. The directory stays, for debugging after a kill.
  await demo.leavesNothing({ withinMs: 60_000, files: false });
});
