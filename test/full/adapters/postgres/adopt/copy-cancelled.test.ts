/**
 * After replication from an external primary is cancelled, the member is empty and protected like any other.
 */
import assert from "node:assert/strict";
import { existsSync, mkdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { stateDirectoryOf } from "../../../../../src/adapters/postgres/adopt/adopt.ts";
import { withWriter } from "../../../../../src/adapters/postgres/adopt/external-standby.ts";
import {
  beginCopy,
  cancelCopy,
  handoverOf,
} from "../../../../../src/adapters/postgres/adopt/handover-steps.ts";
import { inspectRemotePrimary } from "../../../../../src/adapters/postgres/adopt/inspect-remote.ts";
import { findPostmaster } from "../../../../../src/adapters/postgres/server/process/postmaster.ts";
import {
  type Handover,
  writeHandover,
} from "../../../../../src/adapters/postgres/server/storage/handover.ts";
import { makeHandoverLab } from "../../../../adapters/postgres/adopt/handover-lab.ts";
import { makeOldPrimary, untilCopied } from "../../../../adapters/postgres/adopt/old-primary.ts";
import { Lab } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";

test("a cancelled and removed copy leaves no state that affects the member's next data", {
  timeout: 120_000,
}, async (t) => {
  const { old, from, member, replicate } = await makeHandoverLab(t);
  const a = await replicate();
  assert.equal(await cancelCopy(member), "");
  assert.equal(handoverOf(member)?.from.password, "");
  assert.equal(existsSync(join(stateDirectoryOf(member), "handover.pgpass")), false);

  // An operator has put another cluster there.
  rmSync(member.dataDir, { recursive: true });
  mkdirSync(member.dataDir);
  writeFileSync(join(member.dataDir, "PG_VERSION"), `${old.binaries.major}\n`);
  const { survey } = await inspectRemotePrimary({ member, from });
  assert.match(survey.obstacles.map(({ what }) => what).join(), /that Holdfast did not make \(PG_VERSION\)/);

  rmSync(member.dataDir, { recursive: true });
  ok(await a.initialize({ epoch: 1 }, within(60_000)));
  ok(await a.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
  ok(await a.end(within(10_000)));
  assert.equal(findPostmaster(member.dataDir), null);
});

test("a repeated cancellation reports leftovers on the old primary, until they are all removed", {
  timeout: 120_000,
}, async (t) => {
  const { old, from, member } = await makeHandoverLab(t);
  await beginCopy(member, await inspectRemotePrimary({ member, from }));
  const leftThere = async () => {
    let roles = -1;
    await withWriter(from, async (client) => {
      const { rows } = await client.query("select from pg_roles where rolname like 'holdfast%'");
      roles = rows.length;
    });
    return roles;
  };
  assert.equal(await leftThere(), 2);
  const handover = handoverOf(member) as Handover;
  const write = (change: Partial<Handover>) =>
    writeHandover(stateDirectoryOf(member), { ...handover, ...change }, old.account);

  await write({ from: { ...from, password: "changed since" } });
  assert.match(
    await cancelCopy(member),
    /may still exist on the old primary \(.*password.*\): repeat the command/,
  );
  assert.equal(await leftThere(), 2);
  await write({ phase: "cancelled" });
  assert.equal(await cancelCopy(member), "");
  assert.equal(await leftThere(), 0);
  assert.equal(await cancelCopy(member), "");
});

test("after a cancelled copy of one cluster, the member copies another, and the first copy is kept", {
  timeout: 120_000,
}, async () => {
  const [first, second] = [await makeOldPrimary(), await makeOldPrimary()];
  await using _first = first.old;
  await using _second = second.old;
  await using lab = await Lab.make(first.old.binaries.binDir, ["pg-a"]);
  const member = lab.member("pg-a");
  await beginCopy(member, await inspectRemotePrimary({ member, from: first.from }));
  const a = await lab.open("pg-a");
  await untilCopied(a);
  const early = await inspectRemotePrimary({ member, from: second.from });
  assert.match(early.survey.obstacles.map(({ what }) => what).join(), /pg-a replicates from another cluster/);
  await cancelCopy(member);
  const looked = await inspectRemotePrimary({ member, from: second.from });
  assert.deepEqual(looked.survey.obstacles, []);
  // Like a mount point, it cannot be renamed.
  const stuck = { ...looked, keepsIn: join(member.dataDir, "within") };
  await assert.rejects(beginCopy(member, stuck), {
    code: "HOLDFAST_PG_FOLDER",
    message: /move the files away/,
  });
  await beginCopy(member, looked);
  await untilCopied(a);
  assert.ok(existsSync(join(`${member.dataDir}.before`, "PG_VERSION")));
});
