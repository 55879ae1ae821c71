/** Commits that somebody cancels while they wait for their standbys: no client hears that they are done, whatever it has set. */
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Client } from "pg";
import { CommitProof, maySilence } from "../../../../src/edge/sql/gate/commit-proof.ts";
import { message } from "../../../../src/host/postgres-messages.ts";
import { until } from "../../../edge/parts/edges.ts";
import { SqlWorld, sendCancel } from "../../../edge/parts/sql-world.ts";

const world = new SqlWorld();
before(async () => {
  await world.start();
  await world.observer.query(`
    create table t (way text); grant all on t to app;
    create function hush() returns void language sql as $$ set client_min_messages = error $$;
    create function write_quietly(text) returns void language plpgsql as $$
      begin perform set_config('client_min_messages', 'error', true); insert into t values ($1); end $$;
    create procedure write_twice(text) language plpgsql as $$
      begin insert into t values ($1); commit; insert into t values ($1); end $$`);
});
after(() => world.end());

/** `nobody`: no standby ever confirms a commit. */
async function waitFor(standbys: "nobody" | ""): Promise<void> {
  await world.observer.query(`alter system set synchronous_standby_names = '${standbys}'`);
  await world.observer.query("select pg_reload_conf()");
  await until(
    async () =>
      (await world.observer.query("show synchronous_standby_names")).rows[0].synchronous_standby_names ===
      standbys,
    `commits wait for: ${standbys}`,
  );
  if (standbys === "nobody") await until(doCommitsWait, "commits wait");
}

/** PostgreSQL's checkpointer tells all sessions, some milliseconds after the setting is shown. */
async function doCommitsWait(): Promise<boolean> {
  const { host, port, user, database, password } = world.observer;
  const probe = new Client({ host, port, user, database, password });
  await probe.connect();
  let [isOver, hasWaited] = [false, false];
  const written = probe.query("insert into t values ('probe')").finally(() => (isOver = true));
  while (!isOver)
    if ((await world.observer.query(`select pg_cancel_backend(pid) ${waiting}`)).rowCount) hasWaited = true;
  await written;
  await probe.end();
  return hasWaited;
}

const waiting = "from pg_stat_activity where wait_event = 'SyncRep'";

const hidden = { options: "-c client_min_messages=error" };
const insert = (way: string) => `insert into t values ('${way}')`;
/** How a session comes to hear no warning, and then writes. */
const sessions: Readonly<Record<string, readonly [more: object, ...does: string[]]>> = {
  "hears warnings": [{}, insert("hears warnings")],
  "by its start-up": [hidden, insert("by its start-up")],
  "by SET": [{}, "set client_min_messages = error", insert("by SET")],
  "by SET in the same string": [
    {},
    `SET Client_Min_Messages TO error; ${insert("by SET in the same string")}`,
  ],
  "by SET LOCAL": [{}, "begin", "set local client_min_messages = error", insert("by SET LOCAL"), "commit"],
  "by SET that is rolled back at once": [
    {},
    `begin; set client_min_messages = error; ${insert("by SET that is rolled back at once")}; commit; reset client_min_messages`,
  ],
  "by a function": [{}, "select hush()", insert("by a function")],
  "by a function, for one transaction": [{}, "select write_quietly('by a function, for one transaction')"],
  "in a procedure that commits": [hidden, "call write_twice('in a procedure that commits')"],
};

for (const [way, [more, ...does]] of Object.entries(sessions))
  test(`a commit that its client cancels is not told as done: ${way}`, async () => {
    const client = await world.connect({ ...more, query_timeout: 20_000 });
    const last = does.pop() ?? "";
    for (const sql of does) await client.query(sql);
    await waitFor("nobody");
    try {
      const answer = client.query(last).then(
        () => "done",
        () => "unknown",
      );
      await until(async () => {
        if ((await world.observer.query(`select ${waiting}`)).rowCount === 1) await sendCancel(world, client);
        return (await Promise.race([answer, Promise.resolve("waits")])) !== "waits";
      }, "it is answered");
      assert.equal(await answer, "unknown");
    } finally {
      await waitFor("");
    }
    assert.notEqual((await world.observer.query("select from t where way = $1", [way])).rowCount, 0);
  });

test("a role that may not read settings can write, unless its session is known to hide warnings", async (t) => {
  await world.observer.query("revoke execute on function current_setting(text) from public");
  t.after(() => world.observer.query("grant execute on function current_setting(text) to public"));
  const client = await world.connect();
  assert.equal((await client.query(insert("without current_setting"))).rowCount, 1);
  await client.end();
  await assert.rejects((await world.connect(hidden)).query(insert("hidden, without current_setting")));
});

/** What a new session is told of its first write, when another session cancels the wait for standbys. */
async function cancelFirstWrite(way: string): Promise<string> {
  await waitFor("nobody");
  try {
    const client = await world.connect();
    const answer = client.query(insert(way)).then(
      () => "done",
      () => "unknown",
    );
    await until(async () => {
      await world.observer.query(`select pg_cancel_backend(pid) ${waiting}`);
      return (await Promise.race([answer, Promise.resolve("waits")])) !== "waits";
    }, "it is answered");
    return await answer;
  } finally {
    await waitFor("");
  }
}

for (const scope of ["system", "role app"])
  test(`a default that hides warnings is noticed at a session's first write: alter ${scope}`, async (t) => {
    await world.observer.query(`alter ${scope} set client_min_messages = error`);
    t.after(() => world.observer.query(`alter ${scope} reset client_min_messages`));
    assert.equal(await cancelFirstWrite(scope), "unknown");
  });

test("who hides warnings, or cancels what is just done, has all answers while standbys confirm commits", async () => {
  const client = await world.connect(hidden);
  await client.query("create table numbers (n int)");
  for (let n = 0; n < 20; n++) {
    const written = client.query("insert into numbers values ($1)", [n]);
    if (n % 4 === 0) await sendCancel(world, client);
    await written.catch(({ code }) => assert.equal(code, "57014"));
    assert.equal((await client.query("show client_min_messages")).rows[0].client_min_messages, "error");
  }
  await client.end();
});

test("a replication connection, where PostgreSQL takes no call of a function, survives a slow command", async () => {
  await world.observer.query("alter role app replication");
  const client = await world.connect({ replication: "database" });
  await client.query("select pg_sleep(1.05)");
  assert.equal((await client.query("IDENTIFY_SYSTEM")).rows.length, 1);
  await client.end();
});

test("a commit that the client of a replication connection cancels is not told as done", async () => {
  await world.observer.query("alter role app replication");
  const client = await world.connect({ ...hidden, replication: "database" });
  await waitFor("nobody");
  try {
    const refused = assert.rejects(client.query(insert("by replication")));
    await until(async () => (await world.observer.query(`select ${waiting}`)).rowCount === 1, "it waits");
    await sendCancel(world, client);
    await refused;
  } finally {
    await waitFor("");
  }
});

test("a session that crashes while its commit is in doubt ends, and its client does not wait for ever", async () => {
  const client = await world.connect({ ...hidden, query_timeout: 20_000 });
  await waitFor("nobody");
  const answer = client.query(insert("it crashes")).then(
    () => "done",
    ({ message }) => message,
  );
  await until(async () => (await world.observer.query(`select ${waiting}`)).rowCount === 1, "it waits");
  await world.observer.query(`select pg_cancel_backend(pid) ${waiting}`);
  const asked = `select pid ${waiting} and state ~ 'fastpath'`;
  await until(async () => (await world.observer.query(asked)).rowCount === 1, "the gate asks");
  process.kill((await world.observer.query(asked)).rows[0].pid, "SIGKILL");
  assert.match(await answer, /ECONNRESET|terminated/);
});

test("a request to cancel that comes late, and finds the proof itself, costs no session", async () => {
  const done: string[] = [];
  const proof = new CommitProof({
    ask: () => done.push("ask"),
    keep: () => done.push("keep"),
    release: () => done.push("release"),
    destroy: () => done.push("destroy"),
  });
  const hears = async (...messages: readonly Buffer[]) => {
    proof.hear(Buffer.concat([...messages, message("Z", "I")]));
    await new Promise(setImmediate);
  };
  const warning = message(
    "N",
    "SWARNING\0C01000\0Mcanceling wait for synchronous replication\0RSyncRepWaitForLSN\0\0",
  );
  proof.read(Buffer.from("select 1"));
  proof.cancels();
  assert.equal(proof.begin(false), true, "its answer is kept");
  await hears();
  await hears(warning);
  assert.deepEqual(done, ["ask", "ask", "ask"], "it asks once more");
  await hears();
  assert.deepEqual(done.slice(3), ["release"]);
});

const texts: Readonly<Record<string, boolean>> = {
  "SET client_min_messages TO 'warning'": false,
  "set client_min_messages = notice; select 1": false,
  "select set_config('client_min_messages', 'warning', false)": false,
  "-c client_min_messages=warning": false,
  "SHOW client_min_messages": false,
  "set client_min_messages to warning; set client_min_messages to error": true,
  "set client_min_messages to default": true,
  "reset client_min_messages": true,
  "select set_config('client_min_messages', $1, true)": true,
};
for (const [text, expected] of Object.entries(texts))
  test(`whether it may silence warnings: ${text}`, () => assert.equal(maySilence(text), expected));

test("the setting is noticed wherever its statement is cut in two", () => {
  const text = Buffer.from("select client_id; set Client_Min_Messages to error");
  const nothing = () => undefined;
  for (let at = 0; at <= text.length; at++) {
    const proof = new CommitProof({ ask: nothing, keep: nothing, release: nothing, destroy: nothing });
    proof.read(text.subarray(0, at));
    proof.read(text.subarray(at));
    assert.ok(proof.isStrict, `cut at ${at}`);
  }
});
