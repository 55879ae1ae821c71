/** Replay blockers on a standby are reported, and do not prevent its promotion or a change of upstream. */

import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { redactLiterals } from "../../../../../src/adapters/postgres/replication/replay.ts";
import type { MemberInspection } from "../../../../../src/core/model/inspection.ts";
import type { Database } from "../../../../../src/ports/database.ts";
import { installations, Lab } from "../../../../adapters/postgres/lab.ts";
import { eventually, ok, within } from "../../../../contract/database.ts";

const onProgress = () => undefined;

test("literals are redacted from a reported statement", () => {
  assert.equal(
    redactLiterals("select *\n from t -- for Ann\n where mail = 'ann''s@x.org' and n in (1, 2.5) /* 7 */"),
    "select * from t where mail = ? and n in (?, ?)",
  );
  assert.equal(redactLiterals("select $tag$ it's $tag$, 'cut of"), "select ?, ?");
  assert.equal(redactLiterals(`select ${"x".repeat(200)}`).length, 80);
});

/** Waits until the standby reports that its replay is blocked for this reason. */
function held(database: Database, by: RegExp): Promise<MemberInspection> {
  return eventually(database, (seen) => by.test(seen.replay?.heldBy ?? ""));
}

for (const { name, binDir } of await installations()) {
  void test(`${name}: replay that is blocked by a query, an apply delay or a pause is reported, and prevents no seal, promotion or change of upstream`, {
    timeout: 120_000,
  }, async () => {
    await using lab = await Lab.make(binDir);
    const notes: string[] = [];
    const [a, b, c] = await Promise.all([
      lab.open("pg-a"),
      lab.open("pg-b", {
        settings: { max_standby_streaming_delay: "-1" },
        note: (text) => notes.push(text),
      }),
      lab.open("pg-c", { settings: { recovery_min_apply_delay: "1h" } }),
    ]);
    ok(await a.initialize({ epoch: 1 }, within(30_000)));
    ok(await a.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
    for (const each of [b, c])
      ok(await each.rejoin({ upstream: lab.upstream("pg-a", 1), onProgress }, within(60_000)));
    const writer = await lab.client("pg-a");
    await writer.query("create table sales as select generate_series(1, 100) as n");
    await eventually(b, ({ replay }) => replay === undefined);
    const reader = await lab.client("pg-b");
    await reader.query("begin");
    await reader.query("select count(*) from sales where n <> 4711");
    const other = await lab.client("pg-b");
    await writer.query("alter table sales add column note text default 'x'");

    const seen = await held(b, /^a reader: pid \d+, user app/);
    assert.match(
      seen.replay?.heldBy ?? "",
      /in a transaction since 20.*Z: select count\(\*\) from sales where n <> \?$/,
    );
    assert.ok((seen.replay?.behindBytes ?? 0) > 0);
    assert.ok(seen.streaming);
    await held(c, /^the setting recovery_min_apply_delay = 1h$/);

    const written = (await a.inspect(1000)).position;
    await a.end(within(5000));
    const [atB, atC] = await Promise.all([
      b.seal({ basis: 7 }, within(3000)),
      c.seal({ basis: 7 }, within(3000)),
    ]);
    assert.ok(written <= ok(atB).position);
    assert.ok(written <= ok(atC).position);
    await assert.rejects(reader.query("select 1"));
    assert.equal((await other.query("select 1 as one")).rows[0].one, 1);
    assert.match(notes.join("\n"), /pg-b terminates a query that blocks its replay: pid \d+/);
    assert.equal(notes.length, 1);

    ok(await b.promote({ epoch: 2, acknowledgements: 1, standbys: ["pg-c"] }, within(5000)));
    ok(await c.rejoin({ upstream: lab.upstream("pg-b", 2), onProgress }, within(30_000)));
    const next = await lab.client("pg-b");
    await next.query("insert into sales values (101, 'y')");
    assert.equal((await next.query("select count(note)::int as n from sales")).rows[0].n, 101);

    // An operator has paused replay, and more WAL follows.
    const admin = await lab.admin("pg-c");
    const byHand =
      /^a manual pause; to end it, on the host of \S+ run: (?=sudo -u \w+ |runuser -u \w+ -- )(.* psql -h \S+ -p \d+ -U holdfast \w+ -c 'select pg_wal_replay_resume\(\)')$/;
    const pause = async () => {
      await admin.query("select pg_wal_replay_pause()");
      return held(c, byHand);
    };
    const { replay } = await pause();
    if (process.getuid?.() === 0) {
      // As an operator would type it.
      const [, typed = ""] = byHand.exec(replay?.heldBy ?? "") ?? [];
      const env = { ...process.env, PATH: `${binDir}:${process.env.PATH}` };
      execFileSync("sh", ["-c", typed], { env, stdio: "pipe" });
      await eventually(c, (seen) => !byHand.test(seen.replay?.heldBy ?? ""));
      await pause();
    }
    await next.query("insert into sales values (102, 'z')");
    const last = (await b.inspect(1000)).position;
    await b.end(within(5000));
    assert.ok(last <= ok(await c.seal({ basis: 9 }, within(3000))).position);
    ok(await c.promote({ epoch: 3, acknowledgements: 0, standbys: [] }, within(5000)));
    const end = await lab.client("pg-c");
    assert.equal((await end.query("select count(note)::int as n from sales")).rows[0].n, 102);
    await Promise.all(
      [writer, reader, other, next, admin, end].map((each) => each.end().catch(() => undefined)),
    );
  });

  void test(`${name}: a standby raises max_connections to its primary's value, and prepared transactions survive a failover`, {
    timeout: 120_000,
  }, async () => {
    await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
    const notes: string[] = [];
    const settings = { max_connections: "130", max_prepared_transactions: "5" };
    const a = await lab.open("pg-a", { settings });
    const b = await lab.open("pg-b", { note: (text) => notes.push(text) });
    ok(await a.initialize({ epoch: 1 }, within(30_000)));
    ok(await a.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
    ok(await b.rejoin({ upstream: lab.upstream("pg-a", 1), onProgress }, within(60_000)));
    assert.match(
      notes.join("\n"),
      /pg-b starts with max_connections = 130, to match its primary, instead of 100/,
    );
    ok(await a.setQuorum({ epoch: 1, acknowledgements: 1, standbys: ["pg-b"] }, within(5000)));
    const client = await lab.client("pg-a");
    await client.query("create table t (n int)");
    await client.query("begin");
    await client.query("insert into t values (1)");
    await client.query("prepare transaction 'transfer 1'");
    ok(await b.seal({ basis: 7 }, within(3000)));
    await client.query("begin");
    await client.query("insert into t values (2)");
    const unheard = client.query("prepare transaction 'transfer 2'").then(
      () => "acknowledged",
      () => "lost",
    );
    assert.equal(await Promise.race([unheard, sleep(500, "waits")]), "waits");
    await a.end(within(5000));
    assert.equal(await unheard, "lost");
    ok(await b.promote({ epoch: 2, acknowledgements: 0, standbys: [] }, within(5000)));
    const next = await lab.client("pg-b");
    const { rows: open } = await next.query("select gid from pg_prepared_xacts");
    assert.deepEqual(open, [{ gid: "transfer 1" }]);
    await next.query("commit prepared 'transfer 1'");
    assert.equal((await next.query("select count(*)::int as n from t")).rows[0].n, 1);

    // The old primary returns, and its replay stops at the new primary's higher setting until it restarts.
    ok(await a.rejoin({ upstream: lab.upstream("pg-b", 2), onProgress }, within(60_000)));
    await b.end(within(5000));
    await b.close();
    const again = await lab.open("pg-b", { settings: { ...settings, max_connections: "150" } });
    ok(await again.startSealed({ basis: 9 }, within(10_000)));
    ok(await again.promote({ epoch: 3, acknowledgements: 0, standbys: [] }, within(5000)));
    ok(await a.rejoin({ upstream: lab.upstream("pg-b", 3), onProgress }, within(60_000)));
    await eventually(
      a,
      ({ state, streaming, replay }) => state === "standby" && streaming && replay === undefined,
      15_000,
    );
    const admin = await lab.admin("pg-a");
    await eventually(a, () => true);
    assert.equal((await admin.query("show max_connections")).rows[0].max_connections, "150");
    await Promise.all([client, next, admin].map((each) => each.end().catch(() => undefined)));
  });
}
