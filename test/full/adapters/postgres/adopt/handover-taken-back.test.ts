/** A handover that is rolled back or abandoned leaves exactly one server that accepts writes. */
import assert from "node:assert/strict";
import { existsSync, mkdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { stateDirectoryOf } from "../../../../../src/adapters/postgres/adopt/adopt.ts";
import { withWriter } from "../../../../../src/adapters/postgres/adopt/external-standby.ts";
import {
  beginCopy,
  cancelHandoverOrder,
  handoverOf,
  orderHandover,
  reportStopFailure,
} from "../../../../../src/adapters/postgres/adopt/handover-steps.ts";
import { inspectRemotePrimary } from "../../../../../src/adapters/postgres/adopt/inspect-remote.ts";
import {
  inspectOldPrimary,
  runOnOldPrimary,
} from "../../../../../src/adapters/postgres/adopt/old-primary.ts";
import {
  findPostmaster,
  treePathsOf,
} from "../../../../../src/adapters/postgres/server/process/postmaster.ts";
import { killTree } from "../../../../../src/adapters/postgres/server/process/process-tree.ts";
import {
  type Handover,
  type OldPrimary,
  writeHandover,
} from "../../../../../src/adapters/postgres/server/storage/handover.ts";
import { until } from "../../../../../src/adapters/postgres/until.ts";
import { makeHandoverLab } from "../../../../adapters/postgres/adopt/handover-lab.ts";
import { connect, untilCopied } from "../../../../adapters/postgres/adopt/old-primary.ts";
import type { OldCluster } from "../../../../adapters/postgres/old-cluster.ts";
import { ok, within } from "../../../../contract/database.ts";

/** A clean shutdown, so that its WAL ends with a shutdown record. */
async function restart(old: OldCluster): Promise<void> {
  process.kill(findPostmaster(old.dataDir)?.pid as number, "SIGINT");
  await until(() => (findPostmaster(old.dataDir) === null ? true : undefined), 20, within(20_000));
  old.start();
}

async function run(old: OldCluster, { user }: OldPrimary, text: string): Promise<void> {
  const client = await connect(old.port, user);
  try {
    await client.query(text);
  } finally {
    await client.end();
  }
}

const write = (old: OldCluster, from: OldPrimary) =>
  run(old, from, "insert into kept (note) values ('kept')");

test("a handover leaves the old primary writable if the standby is not streaming from it, or the handover was cancelled", {
  timeout: 180_000,
}, async (t) => {
  const { old, from, lab, member } = await makeHandoverLab(t);
  await beginCopy(
    member,
    await inspectRemotePrimary({ member, from: { ...from, tls: { sslmode: "prefer" } } }),
  );
  const a = await lab.open("pg-a");
  await untilCopied(a);

  // The standby has received an earlier shutdown record, and nothing since.
  await run(old, from, "alter system set max_wal_senders = 0");
  await restart(old);
  await write(old, from);
  await orderHandover(member, "agent");
  assert.notEqual((await a.initialize({ epoch: 1 }, within(3000))).kind, "succeeded");
  await write(old, from);

  assert.equal(await cancelHandoverOrder(member), true);
  assert.equal((await a.initialize({ epoch: 1 }, within(20_000))).kind, "failed");
  await write(old, from);

  // A server that refuses a login is still running.
  assert.equal((await inspectOldPrimary({ ...from, password: "wrong" })).kind, "refuses");

  // It was lost during its shutdown, an operator declared it gone, and its service has restarted it.
  await run(old, from, "alter system reset max_wal_senders");
  await withWriter(from, (client) => runOnOldPrimary(client, "refuse"));
  await restart(old);
  const handover = { ...(handoverOf(member) as Handover), fencedAt: from.addresses[0] ?? null };
  await writeHandover(stateDirectoryOf(member), { ...handover, phase: "fenced" }, old.account);
  await orderHandover(member, "gone");
  ok(await a.initialize({ epoch: 1 }, within(60_000)));
  ok(await a.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
  const admin = await lab.admin("pg-a", "postgres");
  const { rows } = await admin.query("select count(*)::int as rows from kept where note = 'kept'");
  await admin.end();
  assert.equal(rows[0].rows, 3);
});

test("a standby whose agent died before its first start is not mistaken for a promoted one", {
  timeout: 120_000,
}, async (t) => {
  const { old, from, lab, member, replicate } = await makeHandoverLab(t);
  const before = await replicate();
  await before.close();
  await killTree(treePathsOf(member.dataDir), within(5000));
  renameSync(join(member.dataDir, "backup_label.old"), join(member.dataDir, "backup_label"));
  rmSync(join(member.dataDir, "standby.signal"));
  await orderHandover(member, "agent");
  const a = await lab.open("pg-a");
  const { kind } = await a.initialize({ epoch: 1 }, within(30_000));
  if (kind === "succeeded") await assert.rejects(write(old, from), "both accept writes");
  else await write(old, from);
});

test("a delayed handover request does not overwrite the state of a handover that has since advanced or been cancelled", {
  timeout: 120_000,
}, async (t) => {
  const { old, from, member } = await makeHandoverLab(t);
  const stateDir = stateDirectoryOf(member);
  const looked = await inspectRemotePrimary({ member, from });
  await beginCopy(member, looked);
  const before = handoverOf(member) as Handover;
  const pid = findPostmaster(old.dataDir)?.pid as number;
  for (const first of ["following", "ready"] as const)
    for (const phase of ["taken", "fenced", "adopted", "cancelled"] as const) {
      await writeHandover(stateDir, { ...before, phase: first }, old.account);
      // The old primary is frozen, so the checkpoint of the handover order takes long.
      process.kill(pid, "SIGSTOP");
      const ordered = orderHandover(member, "agent");
      await writeHandover(stateDir, { ...before, phase }, old.account);
      process.kill(pid, "SIGCONT");
      await ordered;
      assert.equal(handoverOf(member)?.phase, phase);
    }
  // The standby was inspected once more before the handover began.
  await writeHandover(stateDir, { ...before, phase: "taken" }, old.account);
  await assert.rejects(beginCopy(member, looked), /already taking over the writes of/);
  assert.equal(handoverOf(member)?.phase, "taken");
});

test("an old primary that keeps accepting writes is never marked as stopped", {
  timeout: 120_000,
}, async (t) => {
  const { old, from, member, replicate } = await makeHandoverLab(t);
  const a = await replicate();
  const signal = join(old.dataDir, "standby.signal");
  const isMarked = () => handoverOf(member)?.phase === "fenced";

  // The operator's command could not stop it.
  await orderHandover(member, "person");
  const given = a.initialize({ epoch: 1 }, within(60_000));
  await until(() => (isMarked() ? true : undefined), 1, within(60_000));
  await reportStopFailure(member, "no such host");
  const wrong = await until(
    () => (isMarked() && !existsSync(signal) ? "marked" : isMarked() ? undefined : "given back"),
    0,
    within(60_000),
  );
  assert.equal(wrong, "given back");
  assert.equal((await given).kind, "failed");
  await write(old, from);

  // A directory in place of the file makes the write fail.
  mkdirSync(signal);
  await orderHandover(member, "person");
  const refused = await a.initialize({ epoch: 1 }, within(60_000));
  assert.ok(refused.kind === "failed");
  assert.match(refused.because, /is still the primary: the old primary cannot be made to refuse writes/);
  assert.equal(handoverOf(member)?.phase, "following");
  rmSync(signal, { recursive: true });
  await write(old, from);
});
