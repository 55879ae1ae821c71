/** A short run of the differential test. `npm run bench -- differential` searches longer, and shrinks failures. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { hearLog } from "../../../edge/parts/hear-log.ts";
import { batchSize, Differential, describeFailure } from "../../../edge/sql/differential/differential.ts";
import { generateScripts, parse, query, run, sync } from "../../../edge/sql/differential/script.ts";

const sample = (await generateScripts(1, 1))[0]!;
const differential = new Differential();
hearLog();
before(() => differential.start());
after(() => differential[Symbol.asyncDispose]());

// Each of these batches gets wrong results from 0.4.0.
for (const [seed, fault] of [
  [6, "none"],
  [8, "switchover"],
  [11, "failover"],
  [4, "two-failovers"],
] as const)
  test(`generated sessions get the results of a direct connection or an error that matches the real outcome (fault: ${fault})`, async () => {
    const results = await differential.run(await generateScripts(seed, batchSize), fault);
    assert.deepEqual(results.filter(({ violation }) => violation !== null).map(describeFailure), []);
    const unaffected = results.filter(({ outcome }) => outcome === "unaffected").length;
    assert.ok(batchSize / 4 <= unaffected, `only ${unaffected} sessions were unaffected`);
  });

test("after a switchover, a session has the unnamed statement that PostgreSQL last accepted, not the last one sent", async () => {
  const [first, last] = [parse("", "select 1"), parse("", "insert into notes values (1)")];
  const failing = parse("s", "invalid");
  const scripts = [
    [failing, last],
    [first, failing, last],
    [last, { kind: "close", name: "" } as const],
    [last, parse("", "invalid")],
  ].map((messages) => ({
    ...sample,
    early: [{ kind: "send", requests: [[...messages, sync]] } as const],
    before: [],
    during: [],
    after: [{ kind: "send", requests: [[...run(""), sync]] } as const],
  }));
  const results = await differential.run(scripts, "switchover");
  assert.deepEqual(
    results.map(({ outcome, violation }) => [outcome, violation]),
    scripts.map(() => ["unaffected", null]),
  );
});

test("a transaction that cannot be replayed repeats no part of a response", async () => {
  const script = {
    ...sample,
    early: [],
    before: [{ kind: "send", requests: [query("begin"), [...run("u"), ...run("s"), sync]] }],
    during: [{ kind: "send", requests: [[parse("", "commit"), { kind: "describe", name: "" }, sync]] }],
    after: [],
    messagesBeforeFault: 4,
  } as const;
  assert.equal((await differential.run([script], "failover"))[0]?.violation, null);
});

test("a failover does not silently lose a setting made by a function that is newer than the gate's cached catalog", async () => {
  const send = (sql: string) => [{ kind: "send", requests: [query(sql)] } as const];
  const idle = {
    ...sample,
    role: "app",
    early: [],
    before: send("select 1"),
    during: [],
    after: [],
  };
  // This leaves the gate with a recent catalog that lacks the function.
  await differential.run([idle], "none");
  const script = {
    ...idle,
    early: send("select set_any('app.tenant', 'l')"),
    after: send("show app.tenant"),
  };
  assert.equal((await differential.run([script], "failover"))[0]?.violation, null);
});
