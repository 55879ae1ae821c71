/** The test runner: every file runs once, parallel files are isolated, and each one terminates. */
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { globSync, mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { fileURLToPath } from "node:url";
import { commitShard, shardSeconds } from "../../runner/commit-shard.ts";
import { declaredNeeds } from "../../runner/needs.ts";
import { addEvent, hasFailed, noOutcome } from "../../runner/outcome.ts";
import { giveOwnNetworks } from "../../runner/own-network.ts";
import { type Job, mayBegin, planOf } from "../../runner/plan.ts";
import { runSideBySide } from "../../runner/side-by-side.ts";
import { remainder, secondsOf, select, shardsOf, tierOf } from "../../runner/tiers.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";

const root = fileURLToPath(new URL("../../..", import.meta.url));

test("every test file is in one tier, and the full tier runs each once", () => {
  const all = globSync("test/**/*.test.ts", { cwd: root }).sort();
  const planned = planOf(root, select(root, "full", [])).flatMap(({ files }) => files);
  assert.deepEqual(planned.sort(), all);
  const firstTwo = [...select(root, null, []).files, ...select(root, "integration", []).files];
  const others = remainder(root).filter((file) => !firstTwo.includes(file));
  const inNoShard = ["test/full/kubernetes/kubelet.test.ts", "test/full/lifecycle/lifecycle.test.ts"];
  assert.deepEqual([...firstTwo, ...others, ...inNoShard].sort(), all);
  assert.deepEqual(select(root, null, ["runner/runner."]).files.map(tierOf), ["integration"]);
});

test("each remaining test file is in exactly one shard", () => {
  const files = remainder(root);
  for (const count of [1, 4, 12]) assert.deepEqual(shardsOf(files, count).flat().sort(), files);
});

test("a commit's shard has the tests of its changes, and stays short however much changed", () => {
  const files = [...remainder(root), "test/full/never-timed.test.ts"];
  const changed = "test/full/cli/completion.test.ts";
  for (const commit of ["a", "b", "c"]) {
    assert.ok(commitShard(root, files, { commit, paths: [[changed], files] }).includes(changed));
    for (const paths of [[], [files], [files.slice(-1)]]) {
      const shard = commitShard(root, files, { commit, paths });
      const seconds = shard.reduce((sum, file) => sum + secondsOf(file), 0);
      assert.ok(shardSeconds / 2 < seconds && seconds <= shardSeconds, `${seconds} s`);
      assert.ok(!shard.includes("test/full/never-timed.test.ts"));
    }
  }
});

test("every path in declaredNeeds matches a test file", () => {
  const { files } = select(root, "full", []);
  const matches = (start: string) => files.some((file) => file.startsWith(`test/${start}`));
  assert.deepEqual(
    Object.values(declaredNeeds)
      .flat()
      .filter((start) => !matches(start)),
    [],
  );
});

test("a file fails if it has no test, does not load, has a failing hook or reports no result, also in a shared process", async (t) => {
  const folder = temporaryDirectory(t);
  // With this variable, Node refuses to run test files from a test.
  delete process.env.NODE_TEST_CONTEXT;
  const good = 'import { after, test } from "node:test"; test("passes", () => {});';
  const texts = {
    good,
    other: good,
    empty: "",
    broken: "throw 1;",
    hook: `${good} after(() => { throw 1; });`,
    // While it waits, nothing keeps the event loop alive.
    idle: `${good} test("waits", () => new Promise((resolve) => setTimeout(resolve, 50).unref()));`,
    exits: `${good} after(() => setImmediate(() => process.exit(0)));`,
  };
  const pathOf = (name: string) => join(folder, `${name}.test.ts`);
  for (const [name, text] of Object.entries(texts)) writeFileSync(pathOf(name), text);
  const [light] = planOf(root, select(root, "fast", ["runner/outcome."]));
  assert.ok(light);
  const names = ["good", "good other", "empty", "good empty other", "broken good", "hook good"];
  const endingEarly = ["idle good", "idle broken", "exits good"];
  const jobs = [...names, ...endingEarly].map((name) => ({
    ...light,
    name,
    files: name.split(" ").map(pathOf),
  }));
  const passed: string[] = [];
  const running = runSideBySide(jobs, {
    folder,
    capacity: 1,
    compileCache: join(folder, "compiled"),
    evidence: join(folder, "evidence"),
    signal: t.signal,
    tell({ name }, events) {
      const outcome = noOutcome();
      for (const event of events) addEvent(outcome, event, root);
      if (!hasFailed(outcome)) passed.push(name);
    },
  });
  const incomplete: [string, readonly string[]][] = [];
  for await (const { job, leftBehind, unreported } of running) {
    assert.deepEqual(leftBehind, []);
    if (unreported.length > 0) incomplete.push([job.name, unreported]);
  }
  // The runner also fails an incomplete job.
  assert.deepEqual(passed, ["good", "good other", "idle good", "exits good"]);
  assert.deepEqual(
    incomplete.map(([name, files]) => [name, files.at(-1)]),
    [["exits good", pathOf("good")]],
  );
});

test("a file that starts a deployment is never planned as a light job", () => {
  const [demo] = planOf(root, select(root, "fast", ["lab/failover."]));
  assert.equal(demo?.load, 3);
});

test("jobs run in parallel up to the machine's capacity, and those that need the whole machine one at a time", () => {
  const job = (load: number, network: Job["network"] = "own"): Job => ({
    name: "some file",
    files: [],
    load,
    network,
    timeoutMs: 1000,
    startsPrograms: false,
    hasProperties: false,
    isThorough: false,
  });
  assert.deepEqual([mayBegin(job(4), [], 2), mayBegin(job(2), [job(2)], 4)], [true, true]);
  assert.equal(mayBegin(job(1), [job(2), job(2)], 4), false);
  assert.equal(mayBegin(job(1, "machine"), [job(1, "machine")], 4), false);
});

test("parallel files can use the same port, a hung file is killed, and leftovers are reported", (context) => {
  const folder = temporaryDirectory(context);
  const networks = join(folder, "networks");
  mkdirSync(networks);
  const { execPath } = process;
  const why = giveOwnNetworks(join(networks, "node"));
  process.execPath = execPath;
  if (why !== null) return context.skip(`no network of one's own can be had here: ${why}`);

  const listens = `import { once } from "node:events"; import { createServer } from "node:net"; import { test } from "node:test";
    test("it has the port", async () => { const server = createServer().listen(7077); await once(server, "listening");
      await new Promise((resolve) => setTimeout(resolve, 1500)); server.close(); });`;
  const files = {
    one: listens,
    other: listens,
    hangs: `import { spawn } from "node:child_process"; import { test } from "node:test";
      test("it ends at once", () => { spawn("sleep", ["600"], { detached: true, stdio: "ignore" }).unref(); }); setInterval(() => {}, 1000);`,
  };
  for (const [name, text] of Object.entries(files)) writeFileSync(join(folder, `${name}.mjs`), text);
  const script = `
    import { giveOwnNetworks } from ${JSON.stringify(new URL("../../runner/own-network.ts", import.meta.url).href)};
    import { runSideBySide } from ${JSON.stringify(new URL("../../runner/side-by-side.ts", import.meta.url).href)};
    const folder = ${JSON.stringify(folder)};
    giveOwnNetworks(folder + "/node");
    const jobs = ["one", "other", "hangs"].map((name) => ({
      name, files: [folder + "/" + name + ".mjs"], load: 1, network: "own", startsPrograms: false,
      timeoutMs: name === "hangs" ? 3000 : 60_000 }));
    const told = {};
    const tell = ({ name }, events) => {
      told[name] = { ...told[name], failed: events.filter(({ type }) => type === "test:fail").length };
    };
    const options = { folder, capacity: 3, compileCache: folder + "/compiled", evidence: folder + "/evidence", signal: new AbortController().signal, tell };
    for await (const { job, leftBehind, workedMs } of runSideBySide(jobs, options))
      Object.assign(told[job.name], { leftBehind, hasWorked: workedMs > 0 });
    console.log(JSON.stringify(told));`;
  // Uses a file, because code given with `-e` would be passed on to the tests.
  writeFileSync(join(folder, "run.mjs"), script);
  const { stdout, stderr } = spawnSync(execPath, [join(folder, "run.mjs")], {
    encoding: "utf8",
    env: { ...process.env, NODE_TEST_CONTEXT: undefined },
    timeout: 180_000,
  });
  const reported = JSON.parse(stdout || "{}");
  assert.deepEqual(
    [reported.one, reported.other],
    Array(2).fill({ failed: 0, leftBehind: [], hasWorked: true }),
    stderr,
  );
  assert.equal(reported.hangs.failed, 1);
  assert.match(reported.hangs.leftBehind.join(), /^and ended now: process \d+: sleep 600$/);
});
