/**
 * A member replicates from an external primary and takes over its writes: nothing is lost, and the old
 * primary stops writing.
 */
import assert from "node:assert/strict";
import { test } from "node:test";
import {
  beginCopy,
  findHandoverNotes,
  handoverOf,
  orderHandover,
} from "../../../../../src/adapters/postgres/adopt/handover-steps.ts";
import { inspectRemotePrimary } from "../../../../../src/adapters/postgres/adopt/inspect-remote.ts";
import { until } from "../../../../../src/adapters/postgres/until.ts";
import { makeHandoverLab } from "../../../../adapters/postgres/adopt/handover-lab.ts";
import {
  makeOldPrimary,
  missingOf,
  untilCopied,
  Writer,
} from "../../../../adapters/postgres/adopt/old-primary.ts";
import { Lab } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";

test("a standby of an external primary takes over with every acknowledged write", {
  timeout: 120_000,
}, async (t) => {
  const { old, from, lab, member } = await makeHandoverLab(t);
  const looked = await inspectRemotePrimary({ member, from });
  assert.deepEqual([looked.survey.obstacles, looked.later], [[], []]);
  assert.doesNotMatch(looked.survey.notes.join(), /logical/);
  await beginCopy(member, looked);
  const a = await lab.open("pg-a");
  await untilCopied(a);
  const seen = await a.inspect(500);
  assert.deepEqual([seen.state, seen.adoptable, seen.epoch, seen.floor], ["standby", undefined, 0, 0]);
  const writer = new Writer([old.port], from.user);
  await until(() => 0 < writer.acknowledged.length || undefined, 5, within(20_000));
  await orderHandover(member, "agent");
  const ready = await a.inspect(500);
  assert.deepEqual([ready.state, ready.adoptable, ready.incarnation], ["stopped", true, null]);
  ok(await a.initialize({ epoch: 1 }, within(60_000)));
  ok(await a.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
  await writer.stop();
  assert.equal(handoverOf(member)?.phase, "adopted");
  const admin = await lab.admin("pg-a", "postgres");
  assert.ok(0 < writer.acknowledged.length);
  assert.deepEqual(await missingOf(writer, admin), []);
  await admin.end();
});

test("obstacles to replication are found before anything changes, each with the command that removes it", {
  timeout: 180_000,
}, async () => {
  const { old, from } = await makeOldPrimary(
    "wal_level = minimal\nmax_wal_senders = 0\nmax_replication_slots = 0\n",
  );
  await using _old = old;
  await old.run("create role holdfast");
  await using lab = await Lab.make(old.binaries.binDir, ["pg-a"]);
  const member = lab.member("pg-a");
  const { survey } = await inspectRemotePrimary({ member, from });
  const commands = survey.obstacles.map(({ command }) => command.replace(/^psql \S+ -c /, ""));
  assert.deepEqual(commands, [
    '"alter system set wal_level = replica", and restart it',
    '"alter system set max_wal_senders = 8", and restart it',
    '"alter system set max_replication_slots = 6", and restart it',
    "'alter role holdfast rename to holdfast_before'",
  ]);
  assert.equal(handoverOf(member), null);
  await assert.rejects(
    inspectRemotePrimary({ member, from: { ...from, password: "wrong" } }),
    /give the password in the URL/,
  );
});

test("logical replication slots are not carried over, and the report says so", {
  timeout: 180_000,
}, async () => {
  const { old, from } = await makeOldPrimary("wal_level = logical\n");
  await using _old = old;
  await old.run("select pg_create_logical_replication_slot('warehouse', 'pgoutput')");
  await using lab = await Lab.make(old.binaries.binDir, ["pg-a"]);
  const { survey, handover } = await inspectRemotePrimary({ member: lab.member("pg-a"), from });
  const notes = survey.notes.join("\n");
  const again = await findHandoverNotes(handover);
  assert.deepEqual(
    [again.length, again.every((note) => notes.includes(note))],
    [2, true],
    "and --finish too",
  );
  assert.match(notes, /logical replication slots are not carried over \(warehouse\)/);
  // A consumer that simply restarted would silently miss the writes in between.
  assert.match(notes, /a new copy of its tables/);
  assert.match(
    notes,
    /slot warehouse \(database postgres, pgoutput\): it has no consumer now; .* drop subscription "warehouse"/,
  );
});
