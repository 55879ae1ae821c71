/** Incremental backups of a real PostgreSQL under seeded changes. Every restore is compared with its source, table by table. */
import "../../../../adapters/postgres/archive/assume-fixed-postgres.ts";
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import {
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import * as current from "../../../../../src/adapters/adapters.ts";
import { fetchBase, listPieces } from "../../../../../src/adapters/postgres/archive/fetch-base.ts";
import { pruneArchive } from "../../../../../src/adapters/postgres/archive/prune.ts";
import { DirectorySink } from "../../../../../src/adapters/postgres/replication/base-backup.ts";
import { findOsUser } from "../../../../../src/adapters/postgres/server/os-user.ts";
import { refuseIncrementals } from "../../../../../src/core/archive/incremental.ts";
import type { ArchivedBackup } from "../../../../../src/core/model/archive.ts";
import { backUp } from "../../../../adapters/postgres/archive/archived.ts";
import { ArchivedLab } from "../../../../adapters/postgres/archive/archived-lab.ts";
import {
  askerFor,
  askerOn,
  digestOf,
  SeededChanges,
} from "../../../../adapters/postgres/archive/seeded-changes.ts";
import {
  incrementalBinDir as binDir,
  installations,
  Lab,
  secrets,
  whyNoIncrementals,
} from "../../../../adapters/postgres/lab.ts";
import { ok } from "../../../../contract/database.ts";
import { eventually } from "../../../../eventually.ts";
import { importRelease } from "../../../../sim/mixed-releases.ts";

const day = 86_400_000;
const alone = { acknowledgements: 0, standbys: [] };
const onProgress = () => undefined;

/** A data store of `pg-a` and `pg-b` with `fullBackupEvery`, whose agent's part the test takes. */
async function setUp(lab: Lab, programs: string) {
  const to = { kind: "folder", region: "region-1", path: join(lab.root, "archive") } as const;
  const policy = {
    backupHour: 2,
    keepMs: day,
    proveEveryMs: day,
    fullBackupEveryMs: 7 * day,
    places: [{ name: "disk", to }],
  };
  const store = { ...lab.store, archive: policy };
  const a = await lab.open("pg-a", { store });
  const archive = new ArchivedLab(lab, a, programs);
  const { place, signal } = archive;
  const b = await lab.open("pg-b", { store, openDestination: () => place });
  ok(await a.initialize({ epoch: 1 }, signal));
  ok(await a.promote({ epoch: 1, ...alone }, signal));
  await archive.ship();
  const on = (member: string) => askerFor(() => lab.wayIn(member, ""));
  const ask = askerFor(() => lab.wayIn(archive.primaryName, ""));
  /** Copies `member`, or the primary if that one cannot be copied. */
  const backUpFrom = async (member: string, fullAfter = 0) => {
    await archive.ship();
    const earlier = await pruneArchive(place, day, Date.now(), signal);
    const members = [...new Set([member, archive.primaryName])].map((name) => lab.member(name));
    const backup = await backUp(lab, place, signal, { store: { ...store, members }, earlier, fullAfter });
    await archive.mark();
    await archive.ship();
    return backup;
  };
  return { a, b, policy, archive, place, signal, on, ask, backUpFrom, destination: { name: "disk", to } };
}

test("every table is restored from incremental backups, whatever has happened since the full one", {
  skip: whyNoIncrementals,
  timeout: 500_000,
}, async (t) => {
  await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
  const { a, b, policy, archive, place, signal, on, ask, backUpFrom, destination } = await setUp(lab, binDir);
  const changes = new SeededChanges(ask);
  const files = join(lab.root, "archive", "orders-db");
  const caughtUp = async (standby: string) => {
    const [{ lsn } = {}] = await ask("postgres", "select pg_current_wal_lsn() as lsn");
    await eventually(
      "the standby has replayed everything",
      60_000,
      async () =>
        (await on(standby)("postgres", `select '${lsn}' <= pg_last_wal_replay_lsn() as is`))[0]?.is === true,
    );
  };
  const requireRestored = async (
    backup: ArchivedBackup,
    release: Pick<typeof current, "planRestore" | "restoreFromArchive"> = current,
  ) => {
    const plan = await release.planRestore(place, null, signal);
    assert.equal(plan.backup.name, backup.name);
    const folder = join(lab.root, "restored");
    {
      await using server = (await release.restoreFromArchive({ ...archive.request, plan, folder }, signal))
        .server;
      assert.deepEqual(await digestOf(askerOn(server, signal)), await digestOf(ask));
    }
    rmSync(folder, { recursive: true });
  };
  const requireIncremental = async (member: string, base: ArchivedBackup) => {
    const backup = await backUpFrom(member);
    assert.deepEqual([backup.base?.name, backup.whyFull, backup.member], [base.name, undefined, member]);
    await requireRestored(backup);
    return backup;
  };
  const addTablespace = async (name: string) => {
    await ask("postgres", `create tablespace ${name} location '${archive.directory(name)}'`);
    await ask(
      "seeded",
      `create table ${name} tablespace ${name} as select id, 'open' as text from generate_series(1, 20000) id`,
    );
  };
  /** Each step builds on the ones before. */
  const step = async (fact: string, check: () => Promise<unknown>) => {
    let isTrue = false;
    await t.test(fact, async () => {
      await check();
      isTrue = true;
    });
    assert.ok(isTrue, "the later steps were not tried");
  };

  await changes.begin();
  for (const name of ["kept", "dropped"]) await addTablespace(name);
  for (const name of ["seeded_gone", "seeded_again"]) await ask("postgres", `create database ${name}`);
  await ask("seeded_again", "create table old as select 1 as id");
  let full = await backUpFrom("pg-a");
  let last = full;

  await step(
    "after truncations, vacuums, dropped and copied databases, and changed tablespaces",
    async () => {
      const [{ oid } = {}] = await ask(
        "postgres",
        "select oid from pg_database where datname = 'seeded_again'",
      );
      for (const name of ["seeded_gone", "seeded_again"]) await ask("postgres", `drop database ${name}`);
      // Its files have the paths of files in the base, and no WAL names their pages.
      await ask("template1", "create table template as select 2 as id");
      await ask("postgres", `create database seeded_again oid ${oid} strategy file_copy`);
      await ask("seeded", "drop table dropped");
      await ask("postgres", "drop tablespace dropped");
      await addTablespace("added");
      await ask("seeded", "update kept set text = 'paid' where id % 1000 = 0");
      await changes.round();
      last = await requireIncremental("pg-a", full);
      assert.ok(last.bytes < full.bytes / 2, `${last.bytes} of ${full.bytes} bytes`);
    },
  );

  await step(
    "the files are those of pg_combinebackup, also if the copy is interrupted after each piece",
    async () => {
      const unpacked = [];
      for (const backup of [full, last]) {
        const directory = mkdtempSync(join(lab.root, "unpacked-"));
        const pieces = await listPieces(place, backup, signal);
        for (const { name } of backup.files) {
          const parts = pieces
            .filter(({ file }) => file === name)
            .map(({ stored }) => place.get(stored?.name ?? "", signal));
          const input = Buffer.concat((await Promise.all(parts)) as Buffer[]);
          const into = join(directory, /^\d/.test(name) ? `pg_tblspc/${Number.parseInt(name, 10)}` : "");
          mkdirSync(into, { recursive: true });
          if (name.endsWith(".tar"))
            execFileSync(
              "tar",
              ["-xC", into, ...(name === "base.tar" ? ["--exclude=pg_tblspc/[0-9]*"] : [])],
              { input },
            );
          else writeFileSync(join(into, name), input);
        }
        unpacked.push(directory);
      }
      const [theirs, ours] = [join(lab.root, "theirs"), join(lab.root, "ours")];
      execFileSync(join(binDir, "pg_combinebackup"), [
        "--no-sync",
        "--no-manifest",
        "-o",
        theirs,
        ...unpacked,
      ]);
      let [done, isDone, runs] = [{ file: 0, bytes: 0 }, false, 0];
      for (; !isDone; runs++) {
        const sink = new DirectorySink(ours, join(ours, "pg_tblspc"), findOsUser(undefined), true, {
          isResuming: 0 < runs,
        });
        const onPiece = async (_: number, at: typeof done) => {
          if (at.bytes === 0 || (at.file === done.file && at.bytes <= done.bytes)) return;
          done = at;
          throw new EvalError("interrupted");
        };
        isDone = await fetchBase(
          { place, backup: last, base: full, sink, done, withManifest: true, onPiece },
          signal,
        ).then(
          () => true,
          (error) => !(error instanceof EvalError) && assert.fail(error),
        );
        await sink.close();
      }
      assert.ok(5 < runs);
      execFileSync("diff", ["-rq", theirs, ours], { stdio: "inherit" });
      for (const directory of [...unpacked, theirs, ours]) rmSync(directory, { recursive: true });
    },
  );

  await step("a trial restore and a verification pass", async () => {
    const mark = await archive.mark();
    await archive.ship();
    const { damages, bytes } = await archive.trial(mark);
    assert.deepEqual([damages, bytes], [[], full.bytes + last.bytes]);
  });

  await step("a missing or damaged base is named before any data is written", async () => {
    const piece = join(files, "base", full.name, readdirSync(join(files, "base", full.name)).at(-2) ?? "");
    const altered = readFileSync(piece).map((byte, at) => (at === 1000 ? byte ^ 1 : byte));
    const damages = [
      [join(files, "backups", `${full.name}.json`)],
      [piece],
      [piece, altered],
      [piece, altered.subarray(0, 500)],
    ] as const;
    for (const [path, content] of damages) {
      renameSync(path, join(lab.root, "aside"));
      if (content) writeFileSync(path, content);
      const message = new RegExp(`needs the full backup ${full.name}`);
      await assert.rejects(current.planRestore(place, null, signal), {
        code: "HOLDFAST_ARCHIVE_DAMAGED",
        message,
      });
      const found = await current.verifyArchive(place, onProgress, signal, last.takenAt);
      assert.ok(
        found.damages.some(({ file }) => file.includes(full.name)),
        path,
      );
      await pruneArchive(place, 0, Date.now() + day, signal);
      renameSync(join(lab.root, "aside"), path);
    }
    // This clears the records of the damage.
    assert.deepEqual((await current.verifyArchive(place, onProgress, signal)).damages, []);
    await requireRestored(last);
  });

  await step("release 0.8.0 skips it, restores from its base, and deletes neither", async () => {
    const parts = ["adapters/adapters.ts", "adapters/postgres/archive/prune.ts"];
    const released = (await importRelease("a11552022", "src", parts)) as typeof current & {
      pruneArchive: typeof pruneArchive;
    };
    const theirs = released.openDestination(destination, "orders-db");
    const stored = async () => [await place.list("backups/", signal), await place.list("base/", signal)];
    const before = await stored();
    await released.pruneArchive(theirs, 0, Date.now() + 400 * day, signal);
    assert.deepEqual(await stored(), before);
    assert.deepEqual((await released.verifyArchive(theirs, onProgress, signal)).damages, []);
    await requireRestored(full, released);
    await requireRestored(last);
  });

  await step("a standby is seeded from it, and lacks the WAL summaries for the next one", async () => {
    const said: string[] = [];
    ok(await b.rejoin({ upstream: lab.upstream("pg-a", 1), onProgress: (text) => said.push(text) }, signal));
    assert.ok(
      said.some((text) => text.includes(place.title)),
      said.join("\n"),
    );
    await changes.round();
    await caughtUp("pg-b");
    assert.deepEqual(await digestOf(on("pg-b")), await digestOf(ask));
    full = await backUpFrom("pg-b");
    assert.match(full.whyFull ?? "", /pg-b refused .*WAL summaries/);
    assert.ok(
      full.changed && 0 < full.changed.bytes && full.changed.bytes < full.bytes / 2,
      JSON.stringify(full.changed),
    );
    await requireRestored(full);
  });

  await step("from an idle standby, and from a busy one", async () => {
    await requireIncremental("pg-b", full);
    await changes.round();
    await ask("postgres", "checkpoint");
    await caughtUp("pg-b");
    await requireIncremental("pg-b", full);
  });

  await step("after a failover, from the new primary and from the rewound one", async () => {
    await changes.round();
    await caughtUp("pg-b");
    ok(await b.seal({ basis: 1 }, signal));
    await ask("seeded", "update a set text = 'lost'");
    await ask("postgres", "checkpoint");
    ok(await a.end(signal));
    ok(await b.promote({ epoch: 2, ...alone }, signal));
    [archive.primary, archive.primaryName] = [b, "pg-b"];
    await changes.round();
    await requireIncremental("pg-b", full);
    await ask("postgres", "checkpoint");
    ok(await a.rejoin({ upstream: lab.upstream("pg-b", 2), onProgress }, signal));
    await changes.round();
    await caughtUp("pg-a");
    last = await backUpFrom("pg-a");
    t.diagnostic(`from the former primary: ${last.whyFull ?? "incremental"}`);
    await requireRestored(last);
    full = await backUpFrom("pg-b", Date.now());
    await changes.round();
    await requireIncremental("pg-a", full);
  });

  await step("after a restore in place from an incremental backup", async () => {
    const [mark, before] = [await archive.mark(), await digestOf(ask)];
    await changes.round();
    await backUpFrom("pg-b", Date.now());
    const from = await archive.plan(mark.to);
    assert.equal(from.plan.base?.name, full.name);
    const member = lab.member("pg-b");
    await current.stageRestore(
      { ...archive.request, member, passwords: secrets, request: "in place", from },
      signal,
    );
    ok(await a.end(signal));
    ok(await b.initialize({ epoch: 3, restores: true }, signal));
    ok(await b.promote({ epoch: 3, ...alone }, signal));
    assert.deepEqual(await digestOf(ask), before);
    await changes.round();
    last = await backUpFrom("pg-b");
    t.diagnostic(`after the restore: ${last.whyFull ?? "incremental"}`);
    assert.equal((last.base ?? full).name, full.name, "never the newer backup of the abandoned branch");
    await requireRestored(last);
    full = last.base ? full : last;
    await changes.round();
    last = await requireIncremental("pg-b", full);
  });

  await step("a damaged base is replaced, and an older chain stands in for it", async () => {
    const newer = await backUpFrom("pg-b", Date.now());
    await backUpFrom("pg-b");
    rmSync(join(files, "base", newer.name), { recursive: true });
    assert.match((await archive.plan(null)).plan.skipped ?? "", new RegExp(newer.name));
    await requireRestored(last);
    assert.notEqual((await backUpFrom("pg-b")).base?.name, newer.name);
    full = await backUpFrom("pg-b", Date.now());
  });

  await step(
    "retention keeps a base that is older than the period, and removes earlier chains whole",
    async () => {
      last = await backUpFrom("pg-b");
      await pruneArchive(place, 0, Date.now() + day, signal);
      const { backups } = await current.readHistory(place, signal);
      const left = backups.map(({ name }) => name);
      assert.deepEqual(left.slice(-2), [full.name, last.name]);
      assert.deepEqual(
        backups.filter(({ base }) => base && !left.includes(base.name)),
        [],
      );
      assert.deepEqual(readdirSync(join(files, "base")).sort(), left);
      await requireRestored(last);
    },
  );

  await step(
    "the first backup of a month is full, and only full ones are kept as monthly backups",
    async () => {
      const wall = () => Date.now() + 32 * day;
      const store = { ...lab.store, members: [lab.member("pg-b")], archive: { ...policy, keepMonths: 12 } };
      const next = await backUp(lab, place, signal, {
        store,
        clock: { now: wall, wall },
        earlier: [full],
        fullAfter: 0,
      });
      assert.equal(next.base, undefined);
      await archive.mark();
      await archive.ship();
      await pruneArchive(place, day, wall() + 2 * day, signal, 12);
      const { backups } = await current.readHistory(place, signal);
      assert.deepEqual(
        backups.filter(({ base }) => base),
        [],
      );
      assert.deepEqual([backups.length, (await current.listMonthly(place, signal)).size], [2, 1]);
    },
  );
});

for (const { name, binDir: programs } of await installations())
  test(`${name}: a version without correct incremental backups runs no summarizer, takes full ones, and says why`, async () => {
    await using lab = await Lab.make(programs, ["pg-a", "pg-b"]);
    const { ask, backUpFrom } = await setUp(lab, programs);
    const refusal = refuseIncrementals((await backUpFrom("pg-a")).oldestVersion ?? "");
    const { base, whyFull = null } = await backUpFrom("pg-a");
    const summarizers = await ask(
      "postgres",
      "select from pg_stat_activity where backend_type = 'walsummarizer'",
    );
    assert.deepEqual(
      [whyFull, base === undefined, summarizers.length],
      [refusal, refusal !== null, refusal ? 0 : 1],
    );
  });
