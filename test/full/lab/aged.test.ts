/** An installation with a year's history, at 70 ms and with the local member of etcd down. Prints its times beside a new one's. */
import assert from "node:assert/strict";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { untilRedundant } from "../../../src/lab/drill.ts";
import { runRestore } from "../../../src/lab/dropped-table.ts";
import { dataStoreName } from "../../../src/lab/layout.ts";
import { linksWithRoundTrip } from "../../../src/lab/net/hub.ts";
import { moveEtcdLeader } from "../../../src/lab/scenarios/etcd-leader.ts";
import { type Lab, startLab } from "../../../src/lab/scenarios/lab.ts";
import { openSession } from "../../../src/lab/sql-session.ts";
import { holdfast } from "../../cli/run.ts";
import { isLeftOut } from "../../lab/net/place-probe.ts";
import { temporaryDirectory } from "../../temporary-directory.ts";
import { changes, installAgedFixture, writeAgedFixture } from "./aged-fixture.ts";

/** `local` has the standby, and no running member of etcd. */
const [home, local] = ["eu-west", "eu-central"];
/** The fastest attempt counts, because other work on the machine only ever adds time. */
const attempts = 3;

test("after a year, an agent starts, and the status, a failover, a restore and the oldest review work", {
  timeout: 1_500_000,
}, async (t) => {
  if (isLeftOut(t)) return;
  const root = temporaryDirectory(t);
  const fixture = await writeAgedFixture(t, root);
  const { signal } = t;
  const lab = await startLab({
    topology: { profile: "balanced", witness: true, replication: "synchronous", rpo: 0, archive: true },
    links: linksWithRoundTrip(70),
    seedMegabytesPerSecond: 10,
    disks: null,
    withClocks: false,
    withNames: false,
    rtoMs: 60_000,
    reportProgress() {},
    signal,
  });
  t.after(() => lab.close());
  const { world } = lab;
  await moveEtcdLeader(world.layout, home);
  world.one(local, "etcd").stop();
  const fresh = await measure(lab, signal);

  const agents = world.layout.regions.map(({ name }) => world.one(name, "agent"));
  await Promise.all(agents.map((agent) => agent.end()));
  await installAgedFixture(lab, fixture);
  for (const agent of agents) agent.start();
  const aged = await measure(lab, signal);
  const bytes = [...fixture.records.values()].join("").length;
  t.diagnostic(
    `${bytes} bytes of records; ms when new ${JSON.stringify(fresh)}, and aged ${JSON.stringify(aged)}`,
  );

  const listed: readonly { id: string }[] = JSON.parse(await ask(lab, "incident", "list"));
  assert.ok(changes <= listed.filter(({ id }) => id.startsWith(`${dataStoreName}-`)).length);
  const oldestAlert = listed.findLast(({ id }) => id.startsWith("alarm-"))?.id ?? "";
  assert.equal(JSON.parse(await ask(lab, "incident", "review", oldestAlert)).notes.length, 1);
});

async function measure(lab: Lab, signal: AbortSignal): Promise<Readonly<Record<string, number>>> {
  const { world, observer, topology } = lab;
  const fastest: Record<string, number> = {};
  const time = async (name: string, act: () => Promise<unknown>) => {
    const startedAt = performance.now();
    await act();
    fastest[name] = Math.min(
      fastest[name] ?? Number.POSITIVE_INFINITY,
      Math.round(performance.now() - startedAt),
    );
  };
  const lease = () => observer.seen.leases.get(dataStoreName);
  const settle = () => untilRedundant(observer, topology, 120_000, signal);
  const { host, ports } = world.region(local);
  const isReady = () =>
    fetch(`http://${host}:${ports.agent}/readyz`).then(
      ({ ok }) => ok,
      () => false,
    );
  const commit = async () => {
    await using session = await openSession(world.databaseUrl(ports.edgeTcp, host), 20_000, 20_000);
    await session.query("select pg_logical_emit_message(true, 'test', '')");
  };
  for (let attempt = 0; attempt < attempts; attempt++) {
    await settle();
    if (lease()?.holder !== world.region(home).member?.name) {
      await ask(lab, "switchover", dataStoreName, "--to", home);
      await settle();
    }
    const agent = world.one(local, "agent");
    await agent.end();
    await time("start", async () => {
      agent.start();
      while (!(await isReady())) await sleep(10, null, { signal });
    });
    // A restarted agent watches a whole lease before it may claim.
    await sleep(topology.profile.leaseMs + 1000);
    await time("status", () => ask(lab, "status"));
    await time("restore", () => runRestore(world.layout, ["--to", "latest"], () => undefined, signal));
    await runRestore(world.layout, ["--end"], () => undefined, signal);
    await settle();
    const epoch = lease()?.epoch ?? 0;
    await time("failover", async () => {
      await world.endPostgres(home);
      await observer.until("a new primary", 60_000, () => epoch < (lease()?.primary?.epoch ?? 0), signal);
      while (await commit().catch(() => true)) await sleep(10, null, { signal });
    });
  }
  await settle();
  return fastest;
}

/** Runs a command against the local agent, and returns its JSON. */
async function ask({ stateFile }: Lab, ...args: readonly string[]): Promise<string> {
  const { stdout, stderr } = await holdfast([...args, "--json", "--state", stateFile, "--agent", local]);
  assert.notEqual(stdout, "", stderr);
  return stdout;
}
