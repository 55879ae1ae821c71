/** Compares a DBA's tasks on Debian's own cluster with those on new and adopted members, before and after a switchover. */
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { appendFileSync, existsSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { type TestContext, test } from "node:test";
import { promisify } from "node:util";
import { inspectCluster, markForAdoption } from "../../../../../src/adapters/postgres/adopt/adopt.ts";
import { starterText } from "../../../../../src/core/config/starter.ts";
import { findProgram } from "../../../../../src/host/find-program.ts";
import { programFile } from "../../../../../src/host/program-file.ts";
import type { Database } from "../../../../../src/ports/database.ts";
import { Lab } from "../../../../adapters/postgres/lab.ts";
import { OldCluster } from "../../../../adapters/postgres/old-cluster.ts";
import { ok, within } from "../../../../contract/database.ts";
import {
  configurePgBackRest,
  logIn,
  type Primary,
  settingsFor,
  setUp,
  sql,
  tasks,
  waitFor,
} from "./tasks.ts";

const binDir = "/usr/lib/postgresql/15/bin";
const hasParts =
  findProgram("pgbackrest") &&
  ["pg_cron", "pgaudit", "pg_partman_bgw"].every((name) => existsSync(`${binDir}/../lib/${name}.so`));
const options = {
  skip:
    !(hasParts && process.getuid?.() === 0) &&
    "needs root, and the parts of scripts/install-test-parts.sh on Debian 12",
  timeout: 900_000,
};

test("a DBA's tasks work on a new cluster, before and after a switchover", options, async (t) => {
  await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
  const first = await startPrimary(lab, settingsFor(lab.root));
  await setUp(primaryOf(lab, "pg-a", "holdfast"));
  await compare(t, lab, first, "holdfast", settingsFor(lab.root));
});

test("a DBA's tasks work on Debian's cluster, before and after its adoption", options, async (t) => {
  await using lab = await Lab.make(binDir, ["pg-a", "pg-b"]);
  // On Debian, pg_cron needs the socket or a password file.
  const settings = { ...settingsFor(lab.root), "cron.host": "/var/run/postgresql", logging_collector: "on" };
  await using old = await OldCluster.make(
    Object.entries(settings)
      .map(([name, value]) => `${name} = '${value}'\n`)
      .join(""),
  );
  const { dataDir, port } = old;
  const member = primaryOf(lab, "pg-a", "postgres");
  const debian = { ...member, round: "debian", dataDir, port, socketDir: "/var/run/postgresql" };
  await setUp(debian);
  await runTasks(t, debian);

  const inspect = () => inspectCluster({ member: lab.member("pg-a"), dataDir });
  await t.test(
    "adoption reports a pg_cron job for another server, and does not enable cron.use_background_workers",
    async () => {
      await sql(
        debian,
        "insert into cron.job (schedule, command, nodename, nodeport, active) values ('0 0 1 1 *', '', 'other.invalid', 5432, false)",
      );
      const { survey } = await inspect();
      await sql(debian, "delete from cron.job where not active");
      assert.equal(survey.brings.settings["cron.use_background_workers"], undefined);
      assert.match(survey.notes.join(), /other\.invalid:5432/);
    },
  );
  await sql(debian, "alter system reset work_mem", "select pg_reload_conf()");
  const found = await inspect();
  assert.ok(found.survey.notes.join().includes(`pg1-path=${member.dataDir}`));
  await markForAdoption(lab.member("pg-a"), found);
  const first = await startPrimary(lab, {});
  assert.equal(await sql(member, "show logging_collector"), "on");
  await t.test(
    "an edit of Debian's configuration files after adoption is reported, because they are no longer used",
    async () => {
      const file = join(found.adoption.former.configDir, "conf.d/own.conf");
      appendFileSync(file, "work_mem = 9MB\n");
      await warns(first, file);
    },
  );
  await compare(t, lab, first, "postgres", {});
});

test(
  "a cluster of an earlier release still rejects logins of new roles, and warnings say what pg_cron and postgres_fdw need",
  options,
  async () => {
    await using lab = await Lab.make(binDir, ["pg-a"]);
    const member = await startPrimary(lab, { shared_preload_libraries: "pg_cron" });
    const primary = primaryOf(lab, "pg-a", "holdfast");
    for (const name of ["adopted", "defaults"]) rmSync(join(primary.dataDir, `holdfast.${name}.json`));
    await member.close();
    const older = await lab.open("pg-a", { settings: { shared_preload_libraries: "pg_cron" } });
    ok(await older.restart({ as: "primary" }, within(60_000)));
    await sql(primary, "create role carol login password 'secret'");
    await assert.rejects(logIn(primary, "carol", "postgres"), { code: "28000" });
    await warns(older, "cron.use_background_workers");
    await sql(
      primary,
      `create extension postgres_fdw;
    create server itself foreign data wrapper postgres_fdw options (host '${lab.root}');
    create user mapping for current_user server itself`,
    );
    await assert.rejects(sql(primary, "import foreign schema public from server itself into public"));
    await warns(older, 'server "itself"');
  },
);

type Settings = Readonly<Record<string, string>>;

async function compare(t: TestContext, lab: Lab, first: Database, superuser: string, settings: Settings) {
  const [before, after] = [primaryOf(lab, "pg-a", superuser), primaryOf(lab, "pg-b", superuser)];
  await runTasks(t, before);
  // The members share a host, so the standby must not replay the creation of a tablespace.
  const second = await lab.open("pg-b", { settings });
  ok(
    await second.rejoin({ upstream: lab.upstream("pg-a", 1), onProgress: () => undefined }, within(120_000)),
  );
  assert.equal(await shell(lab, "-Atc", "show cluster_name"), "pg-a\n");

  const rule = `host all ${before.round} samehost md5`;
  appendFileSync(join(before.dataDir, "pg_hba.conf"), `${rule}\n`);
  await warns(first, "spec.hba");
  await warns(first, "work_mem = 7MB");
  const signal = within(120_000);
  ok(await first.stopGracefully(signal));
  ok(await second.seal({ basis: 2 }, signal));
  configurePgBackRest(after);
  ok(await second.promote({ epoch: 2, acknowledgements: 0, standbys: [] }, signal));
  ok(await first.startSealed({ basis: 0 }, signal));

  await t.test(
    "manual edits of pg_hba.conf and postgresql.auto.conf that a switchover discards are saved and reported",
    async () => {
      for (const [name, line] of Object.entries({
        "pg_hba.conf": rule,
        "postgresql.auto.conf": "work_mem = '7MB'",
      })) {
        const file = `${before.dataDir}.holdfast/dropped-edits/${name}`;
        assert.equal(readFileSync(file, "utf8"), `${line}\n`);
        await warns(first, file);
      }
      assert.equal(existsSync(`${after.dataDir}.holdfast/dropped-edits`), false);
    },
  );
  await t.test("holdfast psql finds the new primary, and returns psql's exit code", async () => {
    assert.equal(
      await shell(lab, "template1", "-At", "-c", "show cluster_name", "-c", "select current_database()"),
      "pg-b\ntemplate1\n",
    );
    await assert.rejects(shell(lab, "--member", "pg-a", "-c", "create table t ()"), {
      code: 1,
      stderr: /standby/,
    });
    await assert.rejects(shell(lab, "--member", "pg-x"), { code: 3 });
  });
  await logIn(after, before.round, before.round);
  for (const role of ["holdfast", "holdfast_reader"])
    await assert.rejects(logIn(after, role, "postgres"), { code: "28000" });
  await second.inspect(5000);
  await runTasks(t, after);
}

async function runTasks(t: TestContext, primary: Primary): Promise<void> {
  configurePgBackRest(primary);
  for (const [name, task] of Object.entries(tasks))
    await t.test(`${primary.round}: ${name}`, () => task(primary));
}

async function startPrimary(lab: Lab, settings: Settings): Promise<Database> {
  const member = await lab.open("pg-a", { settings });
  ok(await member.initialize({ epoch: 1 }, within(120_000)));
  ok(await member.promote({ epoch: 1, acknowledgements: 0, standbys: [] }, within(30_000)));
  await member.inspect(5000);
  return member;
}

function primaryOf(lab: Lab, name: string, superuser: string): Primary {
  const { dataDir, address } = lab.member(name);
  return {
    round: name === "pg-a" ? "before_switchover" : "after_switchover",
    root: lab.root,
    binDir,
    dataDir,
    socketDir: `${dataDir}.holdfast/socket`,
    port: address.port,
    superuser,
    logFile: `${dataDir}.holdfast/postgresql.log`,
  };
}

const warns = (member: Database, text: string) =>
  waitFor(async () => ((await member.inspect(5000)).refused ?? "").includes(text));

/** Runs `holdfast psql` with the topology of `holdfast init`, changed to the lab's members. */
async function shell(lab: Lab, ...args: readonly string[]): Promise<string> {
  const regions = ["a", "b", "c"].map((name, at) => ({
    name,
    host: `127.0.0.${at + 1}`,
    votesOnly: name === "c",
  }));
  let text = starterText({
    name: "shop",
    mode: "auto",
    regions,
    servicePort: null,
    etcd: [],
    stateDir: lab.root,
  }).replace(/ +databases: .*\n/, "");
  for (const { name, address, dataDir } of lab.store.members)
    text = text.replace(":7434", `:${address.port}`).replace(join(lab.root, name), dataDir);
  const file = join(lab.root, "holdfast.yaml");
  writeFileSync(file, text);
  const command = [programFile("src/cli/cli.ts"), "psql", "--topology", file, ...args];
  return (await promisify(execFile)(process.execPath, command, { cwd: "/" })).stdout;
}
