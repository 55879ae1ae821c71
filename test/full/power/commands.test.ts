/**
 * Cuts the power of all three hosts at a seeded moment during each command, and again just after its repetition has succeeded. One
 * member has its WAL on the data disk, and the other on a second disk.
 */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import {
  chmodSync,
  existsSync,
  globSync,
  mkdtempDisposableSync,
  readFileSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Random } from "../../../src/core/model/primitives/random.ts";
import { memberAndWalCopyViews, type StatusView } from "../../../src/core/model/status.ts";
import { whyNoDisks } from "../../../src/lab/scenarios/requirements.ts";
import { programsOf } from "../../lab/major-upgrade.ts";
import { Application } from "../lifecycle/application.ts";
import { within } from "../lifecycle/within.ts";
import { Machine } from "./machine.ts";

const skip = whyNoDisks() ?? ([15, 18].map(programsOf).includes("") && "needs PostgreSQL 15 and 18");
const seed = Number(process.env.HOLDFAST_TEST_SEED ?? 1);
const addresses = { west: "127.0.8.1", east: "127.0.8.2", north: "127.0.8.3" };
const program = join(import.meta.dirname, "../../../bin/holdfast.mjs");

test(`what a command has reported as done survives a power cut (seed ${seed})`, { skip }, async (t) => {
  using directory = mkdtempDisposableSync(join(tmpdir(), "power-"));
  chmodSync(directory.path, 0o755);
  await using machine = new Machine(directory.path);
  const chance = new Random(seed, "power cuts");
  const application = new Application([addresses.west]);
  t.after(() => application.stop());
  const path = (relative: string) => join(machine.disk, relative);
  const readJson = (relative: string) => JSON.parse(readFileSync(path(relative), "utf8"));
  const shell = (script: string) =>
    execFileSync("sh", ["-ec", `${script}; sync -f . ${machine.walDisk}`], { cwd: machine.disk });
  const place = (host: string) => `--config-dir ${path(`${host}/etc`)} --state-dir ${path(`${host}/state`)}`;
  const holdfast = (words: string) =>
    machine.run([process.execPath, program, ...words.split(" ")], {
      HOLDFAST_PG_BIN: programsOf(15),
      PATH: `${process.env.PATH}:${programsOf(18)}`,
    });
  const client = `--topology ${path("west/etc/holdfast.yaml")} --token-file ${path("west/etc/secrets/token")}`;
  const status = async () => JSON.parse((await holdfast(`status --json ${client}`)).stdout) as StatusView;
  const sql = (text: string) => within(90, () => application.query(addresses.west, text));

  const reboot = async (whileOff = () => {}) => {
    await machine.cutPower();
    const segments = globSync([path("west/state/pg-*/pg_wal/0*"), join(machine.walDisk, "wal/0*")]);
    assert.deepEqual(
      segments.filter((file) => statSync(file).size === 0),
      [],
    );
    whileOff();
    await machine.boot();
    // Like an init system, which starts only the hosts whose processes were once started.
    for (const host of started)
      void holdfast(`server run ${place(host)}`).then(({ stderr }) => logs.set(host, stderr));
  };
  const [started, logs] = [new Set<string>(), new Map<string, string>()];
  let hasPassed = false;
  t.after(() => {
    if (hasPassed) return;
    for (const [host, log] of logs)
      console.error(`${host}:\n${log.replace(/^.*"caller".*\n/gm, "").slice(-5000)}`);
  });
  const cutDuring = async (words: string, withinMs: number) => {
    const afterMs = chance.between(withinMs / 5, withinMs);
    console.log(`${words.slice(0, 18)}: cut after ${afterMs} ms`);
    const running = holdfast(words);
    await Promise.race([running, sleep(afterMs)]);
    await reboot();
    await running;
  };
  const succeed = async (words: string) => {
    const { code, stdout, stderr } = await holdfast(words);
    assert.equal(code, 0, `${words}\n${stderr}${stdout}`);
    return stdout;
  };
  const cutAfter = async (words: string, whileOff?: () => void) => {
    const output = await succeed(words);
    await sleep(chance.between(0, 1500));
    await reboot(whileOff);
    return output;
  };
  const untilSettled = () =>
    within(180, async () => {
      const {
        dataStores: [store],
        requests,
        servedBy,
      } = await status();
      assert.ok(store?.primary, servedBy);
      assert.equal(memberAndWalCopyViews(store).filter(({ streaming }) => streaming).length, 2, servedBy);
      assert.deepEqual(requests, []);
      return store;
    });
  const checkRows = async () => {
    const store = await untilSettled();
    const acknowledged = [...application.acknowledged];
    const stored = new Set(await sql("select id from orders"));
    assert.deepEqual(
      acknowledged.filter((id) => !stored.has(id)),
      [],
    );
    return store;
  };

  shell("mkdir archive");
  await machine.boot();
  const regions = `--region west=${addresses.west} --region east=${addresses.east} --witness north=${addresses.north}`;
  const init = `init --name shop --mode auto ${regions} --here west --archive ${path("archive")} ${place("west")} --user root`;
  await cutDuring(init, 6000);
  const tokens = (await cutAfter(init, () => started.add("west"))).match(/join \S{30,}/g) ?? [];
  const [east, north] = ["east", "north"].map(
    (host, index) => `${tokens[index]} ${place(host)} --user root`,
  ) as [string, string];
  await within(60, status);
  await cutDuring(east, 8000);
  await within(60, () => assert.ok(existsSync(path("west/state/run.pid"))));
  await sleep(5000);
  await succeed(east);
  started.add("east");
  await cutAfter(north, () => {
    started.add("north");
    shell(`cd west/state/pg-east; mv pg_wal ${machine.walDisk}/wal; ln -s ${machine.walDisk}/wal pg_wal`);
  });
  await untilSettled();
  application.login = { user: "app", password: readJson("west/etc/secrets/postgres.json").app };
  await sql("create table if not exists orders (id int primary key)");
  application.start();

  const rotate = `security secrets rotate replicator ${client}`;
  await cutDuring(rotate, 4000);
  await checkRows();
  const oldPassword = readJson("west/etc/secrets/postgres.json").replicator;
  await cutAfter(rotate, () => {
    for (const host of ["west", "east"])
      assert.notEqual(readJson(`${host}/etc/secrets/postgres.json`).replicator, oldPassword);
  });

  const lead = async (region: string) => {
    await checkRows();
    // After a boot, the primary may move once more, away from an edge that starts late.
    await within(120, async () => {
      if ((await untilSettled()).primary?.region !== region)
        await succeed(`switchover --to ${region} ${client}`);
    });
  };
  const member = "west/state/pg-east.holdfast/member.json";
  const markDamaged = () => {
    const state = readJson(member);
    writeFileSync(
      path(member),
      JSON.stringify({
        ...state,
        damage: { failures: 1, since: Date.now(), incarnation: state.incarnation },
      }),
    );
    shell(":");
  };
  const reseed = `reseed shop-db --region east ${client}`;
  await lead("west");
  await reboot(markDamaged);
  await checkRows();
  const { incarnation } = readJson(member);
  await cutDuring(reseed, 5000);
  await checkRows();
  if (readJson(member).incarnation === incarnation) await cutAfter(reseed);
  assert.notEqual(readJson(member).incarnation, incarnation);

  // The archive's directory is on the host of east.
  await lead("east");
  await succeed(`backup now ${client}`);
  await application.stop();
  const target = Date.now() + 1;
  await sleep(100);
  await sql("create table if not exists mistake ()");
  await within(60, async () => assert.ok(target + 1000 < ((await status()).archives?.[0]?.completeAt ?? 0)));
  const restore = `restore --to ${new Date(target).toISOString()} --in-place --reason test ${client.replaceAll("west", "east")}`;
  await cutDuring(restore, 12_000);
  await lead("east");
  // The interrupted restore may have finished, and a repetition is then refused without the epoch.
  await cutAfter(`${restore} --if-epoch ${(await untilSettled()).epoch}`);
  await checkRows();
  assert.deepEqual(await sql("select to_regclass('mistake')"), [null]);
  application.start();

  const major = async () => (await sql("select current_setting('server_version_num')::int / 10000"))[0];
  const upgrade = `upgrade postgres shop-db --to 18 ${client}`;
  await cutDuring(upgrade, 25_000);
  await checkRows();
  // Waits for the interrupted run, which may finish or roll back.
  await holdfast(`upgrade postgres shop-db ${client}`);
  await checkRows();
  await ((await major()) === 15 ? cutAfter(upgrade) : reboot());
  await checkRows();
  assert.equal(await major(), 18);
  assert.ok(application.acknowledged.length > 20 && machine.lossyCuts > 8);
  hasPassed = true;
});
