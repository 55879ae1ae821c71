/**
 * An adoption or release may be killed at any step: the old and the new server never both run, and it can be
 * resumed.
 */
import assert from "node:assert/strict";
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import {
  adoptionOf,
  inspectCluster,
  markForAdoption,
  removeAdoptionMarker,
} from "../../../../../src/adapters/postgres/adopt/adopt.ts";
import { releaseCluster } from "../../../../../src/adapters/postgres/adopt/release.ts";
import {
  findPostmaster,
  treePathsOf,
} from "../../../../../src/adapters/postgres/server/process/postmaster.ts";
import { findTree, killTree } from "../../../../../src/adapters/postgres/server/process/process-tree.ts";
import type { Member } from "../../../../../src/core/model/topology.ts";
import { killedWhen } from "../../../../adapters/postgres/adopt/killed-when.ts";
import { Lab, secrets } from "../../../../adapters/postgres/lab.ts";
import { OldCluster } from "../../../../adapters/postgres/old-cluster.ts";
import { ok, within } from "../../../../contract/database.ts";

const isStanding =
  ({ dataDir }: Member) =>
  (name: string) =>
    existsSync(join(dataDir, name));

/** The state on disk after each step, in order. */
function stepsOf(old: OldCluster, member: Member) {
  const has = isStanding(member);
  const phase = () => adoptionOf(member)?.phase;
  const socket = join(`${member.dataDir}.holdfast`, "socket", `.s.PGSQL.${member.address.port}`);
  return {
    adopt: {
      "it is marked as taken": () => phase() === "taken",
      "the old server has ended": () => phase() === "taken" && findPostmaster(old.dataDir) === null,
      "its settings lie among the data": () => has("holdfast.adopted.json"),
      "ours has been started": () => existsSync(socket),
      "the data bear the member's marker": () => has("holdfast.member.json"),
    },
    release: {
      "it is marked as being given back": () => phase() === "releasing",
      "the old server has been started": () =>
        phase() === "releasing" && findPostmaster(old.dataDir) !== null,
    },
  };
}

async function rowsIn(old: OldCluster): Promise<number> {
  const admin = await old.admin();
  const { rows } = await admin.query("select count(*)::int as n from kept");
  await admin.end();
  return rows[0].n;
}

function postmasters({ dataDir }: OldCluster): number {
  return findTree(treePathsOf(dataDir)).filter((each) => each.isPostmaster).length;
}

test("an adoption killed at any step leaves at most one server, and resumes when it is started again", {
  timeout: 240_000,
}, async (t) => {
  await using old = await OldCluster.make();
  await old.run("create table kept as select generate_series(1, 100)");
  await using lab = await Lab.make(old.binaries.binDir, ["pg-a"]);
  const member = { ...lab.member("pg-a"), dataDir: old.dataDir };
  const request = { topology: "lab", store: lab.store, member, secrets, binDir: old.binaries.binDir };
  const { adopt, release } = stepsOf(old, member);
  let cuts = 0;
  for (const [step, isThere] of Object.entries(adopt)) {
    await markForAdoption(member, await inspectCluster({ member, dataDir: old.dataDir }));
    const isCut = await killedWhen(isThere, "adopt", request);
    cuts += Number(isCut);
    t.diagnostic(`${isCut ? "killed when" : "was through before"} ${step}`);
    // Every second time, the host reboots too, and starts the old service if that is still enabled.
    if (cuts % 2 === 0) {
      await killTree(treePathsOf(old.dataDir), within(5000));
      try {
        old.start();
      } catch {
        // It is disabled.
      }
    }
    assert.ok(postmasters(old) < 2, step);
    const again = await lab.open("pg-a", { member });
    const seen = await again.inspect(500);
    if (seen.adoptable) ok(await again.initialize({ epoch: 1 }, within(30_000)));
    ok(await again.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(5000)));
    assert.equal((await again.inspect(500)).state, "primary", step);
    await assert.rejects(rowsIn(old), step);
    await again.close();
    const [back, isBack] = Object.entries(release)[cuts % 2] ?? [];
    if (isBack && (await killedWhen(isBack, "release", request))) t.diagnostic(`killed when ${back}`);
    assert.ok(postmasters(old) < 2, back);
    await releaseCluster(member, async () => {});
    assert.equal(await rowsIn(old), 100, step);
    if (old.name !== null) {
      const conf = join("/etc/postgresql", String(old.binaries.major), old.name, "start.conf");
      assert.doesNotMatch(readFileSync(conf, "utf8"), /^disabled/m);
    }
  }
  assert.ok(3 <= cuts, `only ${cuts} were killed in time`);
});

test("a cluster that fails to start under Holdfast is restarted as before, and waits for an operator", {
  timeout: 60_000,
}, async () => {
  await using old = await OldCluster.make();
  await old.run("create table kept as select generate_series(1, 100)");
  await using lab = await Lab.make(old.binaries.binDir, ["pg-a"]);
  const member = { ...lab.member("pg-a"), dataDir: old.dataDir };
  await markForAdoption(member, await inspectCluster({ member, dataDir: old.dataDir }));
  const huge = { shared_buffers: "4TB" };
  const a = await lab.open("pg-a", { member, settings: huge });
  assert.equal((await a.initialize({ epoch: 1 }, within(30_000))).kind, "failed");
  assert.equal(await rowsIn(old), 100);
  const seen = await a.inspect(500);
  assert.deepEqual([seen.state, seen.adoptable], ["stopped", true]);
  assert.match(seen.problem, /runs as before: .*shared memory/);
  assert.equal((await a.initialize({ epoch: 1 }, within(1000))).kind, "failed");
  assert.equal(await removeAdoptionMarker(member), true);
  const after = await a.inspect(500);
  assert.deepEqual([after.state, after.adoptable], ["stopped", undefined]);
  ok(await a.end(within(1000)));
  assert.equal(await rowsIn(old), 100);
});
