/**
 * The agent or the old primary is killed at each step of a handover: the old and the new primary never both accept writes, and the next attempt
 * completes it.
 */
import assert from "node:assert/strict";
import { existsSync, rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import {
  beginCopy,
  handoverOf,
  orderHandover,
} from "../../../../../src/adapters/postgres/adopt/handover-steps.ts";
import { inspectRemotePrimary } from "../../../../../src/adapters/postgres/adopt/inspect-remote.ts";
import { findPostmaster } from "../../../../../src/adapters/postgres/server/process/postmaster.ts";
import type { Member } from "../../../../../src/core/model/topology.ts";
import { killedWhen } from "../../../../adapters/postgres/adopt/killed-when.ts";
import { connect, makeOldPrimary, untilCopied } from "../../../../adapters/postgres/adopt/old-primary.ts";
import { Lab, secrets } from "../../../../adapters/postgres/lab.ts";
import { ok, within } from "../../../../contract/database.ts";

const fenced = "the old primary starts as a standby from now on";
const crashed = "the old primary crashes instead of being stopped";

/** The state on disk after each step, in order. */
function stepsOf(old: string, member: Member): Readonly<Record<string, () => boolean>> {
  const phase = () => handoverOf(member)?.phase;
  const isPromoted = () => !existsSync(join(member.dataDir, "standby.signal"));
  return {
    [fenced]: () => phase() === "fenced",
    "the old primary has ended": () => phase() === "fenced" && findPostmaster(old) === null,
    "the copy is promoted": () => phase() === "fenced" && isPromoted(),
  };
}

test("a handover that is interrupted at any step leaves at most one primary, and the next attempt completes it", {
  timeout: 240_000,
}, async (t) => {
  const { old, from } = await makeOldPrimary();
  await using _old = old;
  const write = async () => {
    const client = await connect(old.port, from.user);
    try {
      return Number((await client.query("insert into kept (note) values ('kept') returning id")).rows[0].id);
    } finally {
      await client.end();
    }
  };
  const again = () => {
    rmSync(join(old.dataDir, "standby.signal"), { force: true });
    if (findPostmaster(old.dataDir) === null) old.start();
  };
  let cuts = 0;
  for (const step of [fenced, "the old primary has ended", "the copy is promoted", crashed]) {
    await using lab = await Lab.make(old.binaries.binDir, ["pg-a"]);
    const member = lab.member("pg-a");
    await beginCopy(member, await inspectRemotePrimary({ member, from }));
    const before = await lab.open("pg-a");
    await untilCopied(before);
    const last = await write();
    const isCrash = step === crashed;
    await orderHandover(member, isCrash ? "person" : "agent");
    await before.close();
    const request = { topology: "lab", store: lab.store, member, secrets, binDir: old.binaries.binDir };
    const isThere = stepsOf(old.dataDir, member)[isCrash ? fenced : step];
    const isCut = await killedWhen(isThere as () => boolean, "adopt", request);
    cuts += Number(isCut);
    t.diagnostic(`${isCut ? "killed when" : "was through before"} ${step}`);
    let lastOfAll = last;
    if (isCrash) {
      // It was never stopped, so it still accepts writes. Then it crashes, and its service restarts it.
      lastOfAll = await write();
      await old.crash();
    }
    const next = await lab.open("pg-a");
    if ((await next.inspect(500)).adoptable) ok(await next.initialize({ epoch: 1 }, within(60_000)));
    ok(await next.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
    await assert.rejects(write(), step);
    const admin = await lab.admin("pg-a", "postgres");
    const { rows } = await admin.query("select max(id)::int as last from kept");
    await admin.end();
    assert.equal(rows[0].last, lastOfAll, step);
    again();
  }
  assert.ok(3 <= cuts, `only ${cuts} were killed in time`);
});
