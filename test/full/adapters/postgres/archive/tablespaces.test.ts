/** Tablespaces in every kind of restore and every PostgreSQL version: one in the base backup, one created later, one dropped since. */
import assert from "node:assert/strict";
import { readdirSync, readFileSync, readlinkSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { bootstrapFromRestored } from "../../../../../src/adapters/postgres/archive/bootstrap.ts";
import { findArchivedCopy } from "../../../../../src/adapters/postgres/archive/copy-archived.ts";
import {
  dropRestored,
  prepareDirectory,
  stageRestore,
} from "../../../../../src/adapters/postgres/archive/restored.ts";
import { ScratchServer } from "../../../../../src/adapters/postgres/backup/scratch-server.ts";
import { takeBaseBackup } from "../../../../../src/adapters/postgres/replication/base-backup.ts";
import { findOsUser } from "../../../../../src/adapters/postgres/server/os-user.ts";
import { findBinaries } from "../../../../../src/adapters/postgres/server/process/binaries.ts";
import { writeUnsynced } from "../../../../../src/adapters/postgres/server/storage/durable-file.ts";
import type { Database } from "../../../../../src/ports/database.ts";
import { ArchivedLab, fingerprintOf } from "../../../../adapters/postgres/archive/archived-lab.ts";
import { installations, Lab, secrets } from "../../../../adapters/postgres/lab.ts";
import { ok } from "../../../../contract/database.ts";

const states = `select string_agg(state || ' ' || n, ', ' order by state) as states from (
  select state, count(*) as n from (table public.early union all table public.late) as rows group by 1) as counts`;
const onProgress = () => undefined;
const alone = { acknowledgements: 0, standbys: [] };

async function statesOf(lab: Lab, member: string): Promise<string> {
  const admin = await lab.admin(member);
  return (await admin.query(states).finally(() => void admin.end())).rows[0].states;
}

/** Joins as a standby of `pg-a`, and restarts: PostgreSQL checks `pg_tblspc` at each start of a recovery. */
async function follow(lab: Lab, standby: Database, epoch: number, signal: AbortSignal): Promise<void> {
  const request = { upstream: lab.upstream("pg-a", epoch), onProgress };
  ok(await standby.rejoin(request, signal));
  ok(await standby.end(signal));
  ok(await standby.rejoin(request, signal));
}

for (const { name, binDir } of await installations())
  test(`${name}: tablespaces are restored exactly, and no restore touches the live ones`, {
    timeout: 300_000,
  }, async (t) => {
    await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
    const a = await lab.open("pg-a");
    const archive = new ArchivedLab(lab, a, binDir);
    const { signal } = archive;
    ok(await a.initialize({ epoch: 1 }, signal));
    ok(await a.promote({ epoch: 1, ...alone }, signal));
    const admin = await lab.admin("pg-a");
    const live = archive.directory("live");
    const addTablespace = async (space: string) => {
      await admin.query(`create tablespace ${space} location '${archive.directory(`live/${space}`)}'`);
      await admin.query(`create table public.${space} (id int primary key using index tablespace ${space}, state text)
        with (autovacuum_enabled = off) tablespace ${space};
        insert into public.${space} select generate_series(1, 1000), 'open'`);
    };
    await addTablespace("early");
    await archive.backUp();
    await addTablespace("late");
    const mark = await archive.mark();
    // In the same segment as the recovery target, and after it.
    await addTablespace("too_late");
    await admin.query("update early set state = 'paid'; update late set state = 'paid'");
    await admin.query("checkpoint");
    await archive.ship();
    const untouched = fingerprintOf(live);
    const account = findOsUser(undefined);

    await t.test(
      "a restore to a separate server has its own tablespaces, and leaves the live ones unchanged",
      async () => {
        await using server = (await archive.restore(mark.to)).server;
        assert.deepEqual(await server.ask("orders", states, 10_000, signal), [{ states: "open 2000" }]);
        await server.ask("orders", "delete from public.early; delete from public.late", 10_000, signal);
        await server.stop(signal);
        assert.deepEqual(fingerprintOf(live), untouched);
      },
    );

    await t.test("the trial restore passes", async () => {
      assert.deepEqual((await archive.trial(mark)).damages, []);
      assert.deepEqual(fingerprintOf(live), untouched);
    });

    await t.test("a standby is not seeded from WAL that creates a tablespace", async () => {
      const { backup, timeline } = (await archive.plan(null)).plan;
      const near = [{ objects: archive.place, isHere: true }];
      const find = (epoch: number) =>
        findArchivedCopy(near, { systemId: backup.systemId, timeline, epoch }, false, signal);
      assert.equal(await find(2), null, "another primary's timeline may have the same number");
      const found = await find(1);
      const into = { folder: join(lab.root, "seed"), tablespaces: join(lab.root, "seed-spaces", "1") };
      await assert.rejects(async () => found?.copy({ ...into, account, onProgress }, signal), {
        code: "HOLDFAST_PG_SEED",
      });
    });

    await t.test(
      "after a restore as a new installation's first member, it and a new standby have the tablespaces' rows",
      async () => {
        await using next = await Lab.make(binDir, ["pg-a", "pg-b"]);
        const member = next.member("pg-a");
        const restored = await archive.restore(mark.to, await prepareDirectory(member, undefined));
        await bootstrapFromRestored({ ...restored, member, runAs: undefined }, signal);
        const first = await next.open("pg-a");
        ok(await first.initialize({ epoch: 1 }, signal));
        ok(await first.promote({ epoch: 1, ...alone }, signal));
        await follow(next, await next.open("pg-b"), 1, signal);
        for (const one of ["pg-a", "pg-b"]) assert.equal(await statesOf(next, one), "open 2000");
        assert.deepEqual(fingerprintOf(live), untouched);
      },
    );

    await t.test(
      "a base backup during which a tablespace was created recovers into its own directory",
      async () => {
        const place = archive.directory("during");
        const dataDir = join(place, "data");
        const from = {
          ...lab.member("pg-a"),
          password: secrets.replicator,
          database: "orders",
          timeoutMs: 30_000,
        };
        const request = {
          from,
          folder: dataDir,
          tablespaces: join(dataDir, "pg_tblspc"),
          account,
          onProgress,
        };
        await takeBaseBackup({ ...request, maxBytesPerSecond: 0, withManifest: true }, signal);
        await addTablespace("during");
        await admin.query("checkpoint");
        // The recovery replays all WAL that it finds, whether it was written during the backup or after it.
        const walDir = join(lab.member("pg-a").dataDir, "pg_wal");
        for (const file of readdirSync(walDir).filter((one) => /^[0-9A-F]{24}$/.test(one)))
          await writeUnsynced(join(dataDir, "pg_wal", file), readFileSync(join(walDir, file)), account);
        const before = fingerprintOf(live);
        const binaries = await findBinaries({ binDir, account });
        await using server = await ScratchServer.prepare({ place, dataDir, binaries, account });
        assert.equal(await server.start(signal), "");
        const count = "select count(*)::int as n from public.during";
        assert.deepEqual(await server.ask("orders", count, 10_000, signal), [{ n: 1000 }]);
        assert.deepEqual(fingerprintOf(live), before);
      },
    );

    const member = lab.member("pg-a");
    const own = join(`${member.dataDir}.holdfast`, "tablespaces");
    const order = { ...archive.request, member, passwords: secrets };

    await t.test("an abandoned restore in place leaves no tablespace behind", async () => {
      await stageRestore({ ...order, request: "abandoned", from: await archive.plan(mark.to) }, signal);
      assert.equal(readdirSync(own).length, 1);
      await dropRestored(member);
      assert.deepEqual(readdirSync(own), []);
    });

    await t.test(
      "after a restore in place, standbys follow, the archive continues, and it can be undone",
      async () => {
        await admin.query("drop table late");
        await admin.query("drop tablespace late");
        await admin.query("create table late as select generate_series(1, 1000), 'moved' as state");
        const b = await lab.open("pg-b");
        await follow(lab, b, 1, signal);
        await archive.ship();
        await stageRestore({ ...order, request: "in place", from: await archive.plan(mark.to) }, signal);
        await admin.query("checkpoint");
        ok(await a.initialize({ epoch: 2, restores: true }, signal));
        ok(await a.promote({ epoch: 2, ...alone }, signal));
        const setAside = fingerprintOf(live);
        await follow(lab, b, 2, signal);
        for (const one of ["pg-a", "pg-b"]) {
          assert.equal(await statesOf(lab, one), "open 2000");
          const { dataDir } = lab.member(one);
          for (const link of readdirSync(join(dataDir, "pg_tblspc")))
            assert.ok(readlinkSync(join(dataDir, "pg_tblspc", link)).startsWith(`${dataDir}.holdfast/`));
        }
        const writer = await lab.admin("pg-a");
        await writer.query("update late set state = 'again'").finally(() => void writer.end());
        await archive.ship();
        const { server, walEdits } = await archive.restore(null);
        await using copy = server;
        assert.deepEqual(await copy.ask("orders", states, 10_000, signal), [
          { states: "again 1000, open 1000" },
        ]);
        assert.notDeepEqual(walEdits, [], "the new timeline was archived with the original path");
        assert.deepEqual(fingerprintOf(live), setAside);

        await stageRestore({ ...order, request: "back", from: null }, signal);
        ok(await a.initialize({ epoch: 3, restores: true }, signal));
        ok(await a.promote({ epoch: 3, ...alone }, signal));
        await follow(lab, b, 3, signal);
        for (const one of ["pg-a", "pg-b"]) assert.equal(await statesOf(lab, one), "moved 1000, paid 1000");
      },
    );
  });
