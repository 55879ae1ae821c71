/** A planned stop waits for a checkpoint, and not for a logical consumer. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { Client, type ClientConfig } from "pg";
import { until } from "../../../../../src/adapters/postgres/until.ts";
import { installations, Lab, secrets } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";

const [{ binDir } = { binDir: "" }] = await installations();

test("a delayed checkpoint is awaited, and a consumer that confirms nothing does not prevent an orderly stop", async () => {
  await using lab = await Lab.make(binDir, ["pg-a"]);
  const a = await lab.open("pg-a", { settings: { wal_level: "logical", wal_sender_timeout: "0" } });
  ok(await a.initialize({ epoch: 1 }, within(60_000)));
  ok(await a.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(10_000)));
  const admin = await lab.admin("pg-a");
  await admin.query("alter role app replication; create publication everything for all tables");
  await admin.query("select pg_create_logical_replication_slot('feed', 'pgoutput')");
  const login = { user: "app", password: secrets.app, database: "orders", replication: "database" };
  const consumer = new Client({ ...lab.member("pg-a").address, ...login } as ClientConfig).on(
    "error",
    () => undefined,
  );
  await consumer.connect();
  const disconnected = assert.rejects(
    consumer.query(
      "START_REPLICATION SLOT feed LOGICAL 0/0 (proto_version '1', publication_names 'everything')",
    ),
  );
  const activeSlots = async () =>
    (await admin.query("select from pg_replication_slots where active")).rowCount;
  await until(async () => (await activeSlots()) === 1 || undefined, 10, within(20_000));
  await admin.query("create table notes as select generate_series(1, 1000) as n");

  const { checkpoints, progress } = a;
  assert.ok(checkpoints && progress);
  const [{ pid }] = (
    await admin.query("select pid from pg_stat_activity where backend_type = 'checkpointer'")
  ).rows;
  process.kill(pid, "SIGSTOP");
  assert.equal(ok(await checkpoints.flush()).isDone, false);
  const paused = progress();
  process.kill(pid, "SIGCONT");
  await until(async () => ok(await checkpoints.flush()).isDone || undefined, 0, within(30_000));
  await until(() => progress() !== paused || undefined, 50, within(10_000));

  assert.equal(await activeSlots(), 1);
  ok(await a.stopGracefully(within(20_000)));
  await disconnected;
});
