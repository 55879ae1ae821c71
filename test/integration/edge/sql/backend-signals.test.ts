/** `pg_cancel_backend` through a gate: it acknowledges no unconfirmed commit, and takes no process ID from before a move. */
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import type { Client, QueryConfig } from "pg";
import { until } from "../../../edge/parts/edges.ts";
import { SqlWorld } from "../../../edge/parts/sql-world.ts";

const hidden = { options: "-c client_min_messages=error" };
const insert = "insert into t values (1)";
const waiting = "from pg_stat_activity where wait_event = 'SyncRep'";
const loginPidOf = (client: Client) => (client as unknown as { processID: number }).processID;

for (const processes of [1, 2])
  describe(`a gate in ${processes} processes`, () => {
    const world = new SqlWorld();
    before(async () => {
      world.hasContinuity = false;
      await world.start({ processes });
      await world.observer.query(`
        create table t (n int); grant all on t to app; alter role app replication;
        create function cancel_waiting() returns bool language sql as $$ select pg_cancel_backend(pid) ${waiting} $$`);
    });
    after(() => world.end());

    test("SIGNAL-2: a process ID from before a move is refused, and the current one cancels", async () => {
      const moved = await world.connect();
      await moved.query("select 1");
      await world.change();
      const { pid } = (await moved.query("select pg_backend_pid() as pid")).rows[0];
      const outdated = loginPidOf(moved);
      assert.notEqual(pid, outdated);
      const binary = Buffer.alloc(4);
      binary.writeInt32BE(outdated);
      for (const request of [
        { text: `SELECT PG_CANCEL_BACKEND( ${outdated} )` },
        { text: "select pg_cancel_backend($1)", values: [outdated] },
        { text: "select pg_cancel_backend($1)", values: [binary], name: "prepared" },
        {
          text: "select pg_terminate_backend(pid) from pg_stat_activity where usename = $1 and pid = $2",
          values: ["app", outdated],
        },
      ] as QueryConfig[])
        await assert.rejects((await world.connect()).query(request), { code: "22023" }, request.text);

      const sleep = assert.rejects(moved.query("select pg_sleep(30)"), { code: "57014" });
      const canceller = await world.connect();
      const cancel =
        "select pg_cancel_backend($1) from pg_stat_activity where wait_event = 'PgSleep' limit $2";
      await until(async () => (await canceller.query(cancel, [pid, outdated])).rowCount === 1, "it sleeps");
      await sleep;
      await Promise.all([moved.end(), canceller.end()]);
    });

    test("SIGNAL-1: a cancel closes no session whose warnings arrive, whose commits are proven, or that commits later", async () => {
      const [plain, quiet, canceller] = [
        await world.connect(),
        await world.connect(hidden),
        await world.connect(),
      ];
      await plain.query("select 1");
      const chain = `begin; ${insert}; commit and chain`;
      await world.observer.query("select pg_advisory_lock(1)");
      const signal = canceller.query("select pg_advisory_xact_lock(1), pg_cancel_backend(1)");
      const blocked = "select from pg_stat_activity where wait_event = 'advisory'";
      await until(async () => (await world.observer.query(blocked)).rowCount === 1, "the statement runs");
      await plain.query(chain);
      await quiet.query(insert);
      await world.observer.query("select pg_advisory_unlock(1)");
      await signal;
      // The first request is relayed after the end of the signal, and each worker responds to the second one after that.
      for (const _ of [1, 2]) await world.edge.state();
      await quiet.query(chain);
      await Promise.all([plain, quiet, canceller].map((client) => client.end()));
    });

    const commits: Readonly<Record<string, readonly [options: object, sql: string, cancel?: string]>> = {
      "the next transaction has begun": [hidden, `begin; ${insert}; commit and chain`],
      "a function cancels it": [hidden, `begin; ${insert}; commit; begin`, "select cancel_waiting()"],
      "it is on a replication connection": [{ ...hidden, replication: "database" }, insert],
      "the name of the setting is computed": [
        {},
        `select set_config('client_min' || '_messages', 'error', true); ${insert}`,
      ],
    };
    for (const [what, [options, sql, cancel = `select pg_cancel_backend(pid) ${waiting}`]] of Object.entries(
      commits,
    ))
      test(`SIGNAL-1: a commit that another session cancels is not acknowledged, even if ${what}`, async (t) => {
        const [client, canceller] = [await world.connect(options), await world.connect()];
        await client.query("select 1");
        await world.waitFor("nobody");
        t.after(() => world.waitFor(""));
        let outcome = "";
        void client.query(sql).then(
          () => (outcome = "acknowledged"),
          () => (outcome = "unknown"),
        );
        await until(async () => {
          if ((await world.observer.query(`select ${waiting}`)).rowCount === 1) await canceller.query(cancel);
          return outcome !== "";
        }, "the client has an outcome");
        assert.equal(outcome, "unknown");
        await canceller.end();
      });
  });
