/** SQL sessions move to a real standby for read-only service, and on to the next primary. */
import assert from "node:assert/strict";
import { after, afterEach, before, test } from "node:test";
import type { Client } from "pg";
import { monotonicNow } from "../../../../src/host/monotonic.ts";
import { until } from "../../../edge/parts/edges.ts";
import { FailoverWorld } from "../../../edge/parts/failover-world.ts";

const world = new FailoverWorld();
let epoch = 1;
const standby = () => (epoch % 2 === 1 ? "even" : "odd");
const order = (terms: object) => world.edge.post("/v1/gate/readers", { member: standby(), epoch, ...terms });
const offer = () =>
  order({ until: monotonicNow() + 120_000, leave: false, fallback: { freshAt: monotonicNow() } });
const first = async (client: Client, text: string) =>
  (await client.query({ text, rowMode: "array" })).rows[0]?.[0];

/** Kills the primary, runs `during` in read-only service, and promotes the standby. */
async function outage(during: () => Promise<unknown>, losesData = false): Promise<void> {
  const onKilled = async () => {
    await until(async () => {
      await offer();
      return /^holdfast_edge_read_only\S+ 1/m.test(await world.edge.metrics());
    }, "read-only service");
    await during();
    await order({ until: monotonicNow() + 120_000, leave: true });
    await until(
      async () => !/^holdfast_edge_gate_readers\S+ [1-9]/m.test(await world.edge.metrics()),
      "no readers",
    );
  };
  await world.failOver({ losesData, onKilled });
  epoch++;
  await world.addStandby();
}

const clients: Client[] = [];
async function connect(): Promise<Client> {
  const client = await world.connect();
  clients.push(client);
  return client;
}

before(async () => {
  await world.start();
  // With such a default, gates report the setting for the sessions of all roles.
  await world.observer.query("alter role other set default_transaction_read_only = on");
  await (await connect()).query("create table notes (id int); insert into notes values (1)");
});
afterEach(() => Promise.all(clients.splice(0).map((client) => client.end())));
after(() => world[Symbol.asyncDispose]());

test("old and new sessions read from the standby, and write again on the next primary", async () => {
  const old = await connect();
  await old.query("set work_mem = '7MB'");
  const pool = [old];
  await outage(async () => {
    pool.push(await connect());
    for (const client of pool) {
      assert.equal(await first(client, "select pg_is_in_recovery() from notes"), true);
      await assert.rejects(client.query("insert into notes values (2)"), { code: "25006" });
    }
  });
  for (const client of pool) await client.query("insert into notes values (3)");
  assert.equal(await first(old, "show work_mem"), "7MB");
});

test("a session that cannot move does not stay on the standby", async () => {
  const pinned = await connect();
  await outage(() => pinned.query("select pg_advisory_lock(1)"));
  await assert.rejects(pinned.query("select 1"));
});

test("a commit in doubt gets neither an acknowledgement nor an error that invites a retry", async () => {
  const client = await connect();
  world.replication = "no-acknowledgements";
  const outcome = client.query("insert into notes values (4)").catch((error) => error.code);
  await world.untilTrue("select count(*) > 0 from pg_stat_activity where wait_event = 'SyncRep'");
  await outage(async () => assert.equal(await outcome, "ECONNRESET"));
});

test("a session from before the outage is closed if the next primary may lack its writes", async () => {
  const client = await connect();
  await client.query("insert into notes values (5)");
  await outage(() => client.query("select 1"), true);
  await assert.rejects(client.query("select 1"));
});
