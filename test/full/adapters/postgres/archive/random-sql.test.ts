/** With `fullBackupEvery` on a released PostgreSQL, random SQL across a failover restores to exactly the source's rows. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { pruneArchive } from "../../../../../src/adapters/postgres/archive/prune.ts";
import { backUp } from "../../../../adapters/postgres/archive/archived.ts";
import { ArchivedLab } from "../../../../adapters/postgres/archive/archived-lab.ts";
import {
  askerFor,
  askerOn,
  copierFor,
  digestOf,
  SeededChanges,
} from "../../../../adapters/postgres/archive/seeded-changes.ts";
import { incrementalBinDir as binDir, Lab, whyNoIncrementals } from "../../../../adapters/postgres/lab.ts";
import { ok } from "../../../../contract/database.ts";
import { eventually } from "../../../../eventually.ts";

const day = 86_400_000;
const alone = { acknowledgements: 0, standbys: [] };

for (const seed of [1, 2, 3, 4, 5])
  test(`seed ${seed}: times before and after a failover restore to the source's rows`, {
    skip: whyNoIncrementals,
    timeout: 500_000,
  }, async () => {
    await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
    const store = {
      ...lab.store,
      archive: { backupHour: 2, keepMs: day, proveEveryMs: day, fullBackupEveryMs: 7 * day, places: [] },
    };
    const [a, b] = [await lab.open("pg-a", { store }), await lab.open("pg-b", { store })];
    const archive = new ArchivedLab(lab, a, binDir);
    const { place, signal } = archive;
    ok(await a.initialize({ epoch: 1 }, signal));
    ok(await a.promote({ epoch: 1, ...alone }, signal));
    await archive.ship();
    ok(await b.rejoin({ upstream: lab.upstream("pg-a", 1), onProgress: () => undefined }, signal));
    const login = () => lab.wayIn(archive.primaryName, "");
    const ask = askerFor(login);
    const changes = new SeededChanges(ask, seed);
    const takeBackup = async () => {
      await archive.ship();
      const earlier = await pruneArchive(place, day, Date.now(), signal);
      const members = [lab.member(archive.primaryName)];
      await backUp(lab, place, signal, { store: { ...store, members }, earlier, fullAfter: 0 });
    };
    const moments: { readonly to: number; readonly rows: unknown }[] = [];
    const change = async (thenBackUp: boolean) => {
      await changes.truncateAndCopy(copierFor(login));
      await changes.round();
      await changes.truncateAndCopy(copierFor(login));
      if (thenBackUp) await takeBackup();
      moments.push({ rows: await digestOf(ask), to: (await archive.mark()).to });
      await archive.ship();
    };

    await changes.begin();
    await takeBackup();
    await change(true);
    const [{ lsn } = {}] = await ask("postgres", "select pg_current_wal_lsn() as lsn");
    const received = `select '${lsn}' <= pg_last_wal_receive_lsn() as is`;
    await eventually(
      "the standby has all WAL",
      60_000,
      async () => (await askerFor(() => lab.wayIn("pg-b", ""))("postgres", received))[0]?.is === true,
    );
    ok(await b.seal({ basis: 1 }, signal));
    ok(await a.end(signal));
    ok(await b.promote({ epoch: 2, ...alone }, signal));
    [archive.primary, archive.primaryName] = [b, "pg-b"];
    await change(seed % 2 === 0);

    for (const { to, rows } of moments) {
      await using server = (await archive.restore(to)).server;
      assert.deepEqual(await digestOf(askerOn(server, signal)), rows);
    }
  });
