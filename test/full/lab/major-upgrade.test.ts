/** `holdfast upgrade postgres` on three regions with real processes. */

import assert from "node:assert/strict";
import { existsSync, globSync, readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import {
  openDestination,
  planRestore,
  readCatalogue,
  restoreFromArchive,
  systemClock,
} from "../../../src/adapters/adapters.ts";
import { until } from "../../../src/adapters/postgres/until.ts";
import type { StatusView } from "../../../src/core/model/status.ts";
import { archiveIn, untilBackedUp } from "../../../src/lab/dropped-table.ts";
import { type OldDeployment, programsOf, startOldDeployment } from "../../lab/major-upgrade.ts";

const options = {
  timeout: 600_000,
  skip: [15, 18].map(programsOf).includes("") && "needs PostgreSQL 15 and 18 with pg_upgrade",
};
const upgrade = "--to 18 --accept unlogged --max-pause 3m";

async function expectExit(command: ReturnType<OldDeployment["upgrade"]>, expected: number): Promise<void> {
  const { code, output } = await command;
  assert.equal(code, expected, output);
}

function stopScratchCopy({ members }: OldDeployment): number {
  const [pidFile = ""] = globSync(`${members[1]?.dataDir}/holdfast-diverged/*/old/postmaster.pid`);
  const pid = Number.parseInt(readFileSync(pidFile, "utf8"), 10);
  process.kill(pid, "SIGSTOP");
  return pid;
}

async function statusOf({ holdfast, demo }: OldDeployment): Promise<StatusView> {
  return JSON.parse((await holdfast("status", "--json", "--state", demo.world.ownStateFile)).output);
}

const besideData = ({ members }: OldDeployment) =>
  members
    .map(({ dataDir }) => join(dataDir, "holdfast-diverged"))
    .flatMap((path) => (existsSync(path) ? readdirSync(path) : []));

test(
  "an upgrade fails no client, both versions stay restorable, and a rollback returns the old data",
  options,
  async (t) => {
    const { signal } = t;
    await using site = await startOldDeployment({
      from: 15,
      to: 18,
      megabytes: 1,
      archive: archiveIn,
      tls: true,
      signal,
    });
    const { topology, world } = site.demo;
    const place = openDestination(topology.dataStores[0]?.archive?.places[0] ?? assert.fail(), "orders-db");
    await untilBackedUp(topology, signal);
    const dump = await site.dump();

    let stoppedAt = 0;
    const result = await site.underLoad(async () => {
      const interrupted = site.upgrade(upgrade);
      await until(() => site.lease()?.handover ?? interrupted.child.exitCode ?? undefined, 5, signal);
      if (interrupted.child.exitCode !== null) assert.fail((await interrupted).output);
      interrupted.child.kill("SIGKILL");
      // A stopped scratch copy makes the pause longer than edges usually hold clients.
      const pid = stopScratchCopy(site);
      await sleep(18_000);
      const { account } = await statusOf(site);
      assert.deepEqual(
        [account?.you, account?.customers.served],
        ["wait", "unknown"],
        JSON.stringify(account),
      );
      stoppedAt = Date.now();
      process.kill(pid, "SIGCONT");
      const resumed = await until(
        () => (site.lease()?.phase === "committed" ? site.lease() : undefined),
        10,
        signal,
      );
      await expectExit(site.upgrade(), 0);
      assert.equal(resumed.durable.acknowledgements, 1);
    });
    t.diagnostic(`pause: ${result.pauseMs} ms`);
    assert.deepEqual([result.lost, result.sqlErrors, result.failedRequests], [[], [], []]);
    assert.deepEqual(site.majors(), [18, 18, 18]);
    for (const member of site.members) assert.deepEqual(await site.dump(member), dump);

    const rowsAt = async (to: number | null, major: number) => {
      const plan = await until(
        () => planRestore(place, to, signal).catch(() => undefined),
        1000,
        AbortSignal.timeout(60_000),
      );
      assert.equal(plan.backup.major, major);
      const folder = join(world.layout.root, `restored-${to}`);
      const restored = await restoreFromArchive(
        { place, plan, folder, binDir: undefined, runAs: undefined, clock: systemClock, onProgress() {} },
        signal,
      );
      await using server = restored.server;
      return (await server.ask("orders", "select from public.ledger", 10_000, signal)).length;
    };
    await until(
      async () => (await readCatalogue(place, signal)).backups.at(-1)?.major === 18 || undefined,
      500,
      signal,
    );
    const [earlier] = (await statusOf(site)).archives?.[0]?.earlier ?? [];
    assert.equal((await planRestore(place, earlier?.from ?? 0, signal)).backup.major, 15);
    const rowsBefore = await rowsAt(stoppedAt, 15);
    assert.ok(rowsBefore < (await rowsAt(null, 18)));

    await site.asAdmin((client) =>
      client.query("update shop.order_lines set weight = 0; delete from shop.audit; checkpoint"),
    );
    await expectExit(site.upgrade("--roll-back --accept unlogged"), 5);
    await expectExit(site.upgrade("--roll-back --accept unlogged,data-loss"), 0);
    assert.deepEqual(site.majors(), [15, 15, 15]);
    assert.equal((await site.ledger()).length, rowsBefore);
    await expectExit(site.upgrade("--drop-old"), 0);
    assert.deepEqual(besideData(site), []);
    for (const member of site.members) assert.deepEqual(await site.dump(member), dump);
    await site.asAdmin((client) => client.query("insert into ledger values (0)"));
    const writtenAt = Date.now();
    await site.asAdmin((client) => client.query("select pg_sleep(0.1); insert into ledger values (-1)"));
    await until(
      async () => (await planRestore(place, writtenAt + 1, signal)).isProven || undefined,
      500,
      signal,
    );
    assert.equal(await rowsAt(writtenAt + 1, 15), rowsBefore + 1);
  },
);

test(
  "an agent or a region that dies in an upgrade leaves one version, with every acknowledged write",
  options,
  async (t) => {
    const { signal } = t;
    await using site = await startOldDeployment({ from: 15, to: 18, megabytes: 1, signal });
    const { world } = site.demo;
    const dump = await site.dump();
    const killAgent = async (region: string) => {
      world.one(region, "agent").stop()();
    };
    const killRegion = async (region: string) => {
      const { epoch = 0 } = site.lease() ?? {};
      const restart = world.killRegion(region);
      await world.endPostgres(region);
      await until(() => epoch < (site.lease()?.primary?.epoch ?? 0) || undefined, 100, signal);
      await restart(signal);
    };
    const isConverting = () => {
      const aside = join(site.primary().dataDir, "holdfast-diverged");
      return (
        site.lease()?.phase === "vacant" &&
        readdirSync(aside).some((name) => existsSync(join(aside, name, "data/pg_upgrade_output.d")))
      );
    };
    const isSwitched = (phase: string) => () =>
      site.lease()?.phase === phase && site.lease()?.cutover?.before !== undefined;
    for (const [when, isDue, kill, major] of [
      ["agent, during pg_upgrade", isConverting, killAgent, 15],
      ["region, during the switch", isSwitched("vacant"), killRegion, 15],
      ["region, as writes resume", isSwitched("committed"), killRegion, 18],
    ] as const) {
      const result = await site.underLoad(async () => {
        const command = site.upgrade(upgrade);
        await until(() => isDue() || command.child.exitCode !== null || undefined, 5, signal);
        if (command.child.exitCode !== null) assert.fail((await command).output);
        await kill(site.primary().region);
        await expectExit(command, major === 18 ? 0 : 1);
        await site.redundant();
      });
      t.diagnostic(
        `${when}: ${JSON.stringify({ ...result, sqlErrors: result.sqlErrors.length, failedRequests: result.failedRequests.length })}`,
      );
      assert.deepEqual([result.lost, site.majors()], [[], [major, major, major]], when);
      assert.deepEqual(await site.dump(), dump);
      await until(() => besideData(site).length === (major === 18 ? 3 : 0) || undefined, 100, signal);
    }
  },
);

test(
  "an upgrade that is cancelled, exceeds --max-pause or fails in pg_upgrade resumes the old version without a client error",
  options,
  async ({ signal }) => {
    await using site = await startOldDeployment({ from: 15, to: 18, megabytes: 1, witness: true, signal });
    const untilAnnounced = () => until(() => site.lease()?.handover ?? undefined, 5, signal);
    const cancel = () => expectExit(site.upgrade("--cancel"), 0);
    const cases: Record<string, readonly [string, () => Promise<unknown>]> = {
      "cancelled before the pause": ["3m", () => until(() => besideData(site)[0], 20, signal).then(cancel)],
      "cancelled in the pause": [
        "3m",
        () =>
          untilAnnounced()
            .then(() => stopScratchCopy(site))
            .then(() => until(() => site.lease()?.durable.final || undefined, 20, signal))
            .then(cancel),
      ],
      "too long": ["12s", () => untilAnnounced().then(() => stopScratchCopy(site))],
      // Version 17 has removed this column, and the check of pg_upgrade does not look at views.
      "not restorable": [
        "3m",
        () =>
          site.asAdmin((client) =>
            client.query("create view public.old as select checkpoints_timed from pg_stat_bgwriter"),
          ),
      ],
    };
    for (const [name, [maxPause, disturb]] of Object.entries(cases)) {
      const result = await site.underLoad(async () => {
        await Promise.all([expectExit(site.upgrade(`${upgrade} --max-pause ${maxPause}`), 1), disturb()]);
        await site.redundant();
      });
      assert.deepEqual([result.lost, result.sqlErrors, result.failedRequests], [[], [], []], name);
      assert.deepEqual([site.majors(), besideData(site)], [[15, 15], []], name);
    }
  },
);

test(
  "PROOF-9: a standby takes over from a new primary that it has never streamed from",
  options,
  async ({ signal }) => {
    await using site = await startOldDeployment({ from: 15, to: 18, megabytes: 1, witness: true, signal });
    const { world } = site.demo;
    const first = site.primary();
    const standby = site.members.find((one) => one !== first) ?? assert.fail();
    const untilPhase = (phase: string) => until(() => site.lease()?.phase === phase || undefined, 2, signal);
    const result = await site.underLoad(async () => {
      const command = site.upgrade(upgrade);
      await untilPhase("claimed");
      const restartAgent = world.one(standby.region, "agent").stop();
      await untilPhase("committed");
      const restart = world.killRegion(first.region);
      await world.endPostgres(first.region);
      restartAgent();
      await until(
        () => site.lease()?.primary?.member === standby.name || undefined,
        100,
        AbortSignal.timeout(60_000),
      );
      assert.equal(site.lease()?.cutover?.intactSince, site.lease()?.epoch);
      await restart(signal);
      await expectExit(command, 0);
      await site.redundant();
    });
    assert.deepEqual([result.lost, site.majors()], [[], [18, 18]]);
    assert.deepEqual(await site.dump(first), await site.dump(standby));
  },
);
