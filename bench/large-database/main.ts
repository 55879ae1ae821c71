/**
 * `npm run bench -- large-database`: an absent standby, a clone, a backup and a switchover, with much data, steady writes and slow disks.
 *
 *     npm run bench -- large-database --megabytes 10240 --disk-rate 125 --profile fitted --only absent,clone,backup,switchover --json FILE
 *     npm run bench -- large-database --megabytes 5120 --only throughput --systems a,b --disk-reads 3000 --rate 1000
 *
 * Needs Linux, root, what `holdfast test lab` needs, PostgreSQL's contrib, and disk space for five times the data. Two members and a witness
 * run with an archive that both members can read. Each member's disk writes `--disk-rate` MB/s (blkio of cgroup v1; 0: no limit).
 * A client of each member's edge commits every 50 ms. The table has one row per page, which makes it cheap to load and to dirty.
 *
 * - absent: the standby's agent and PostgreSQL are down while WAL of a fifth of the data's size is written.
 * - clone: the standby's data is deleted, and cloned while the primary writes twice its `max_slot_wal_keep_size`, which is lowered to a twentieth of the data.
 * - backup: a bucket is added to the archive, and the agents take and test its first base backup. This needs SeaweedFS or MinIO.
 * - switchover: with a fifth of the data in dirty buffers, and pg_recvlogical on a logical slot.
 * - throughput, which runs alone: each of `--systems` (Holdfast or Patroni, see `peers --list`) has three members with pgbench's tables, on
 *   disks of `--disk-reads` a second. Under `--rate` transactions a second, a region is lost and returns, the primary is switched over, and
 *   then killed. It reports the time until the first write, and from then until 90 % of the throughput is back.
 *   `--fillfactor 10` loads the same number of pages with a tenth of the rows and of the WAL.
 *
 * Exits 1 if a request fails, a row is lost, or a phase does not take the expected path.
 */

import { execFile, spawn } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { rm } from "node:fs/promises";
import { loadavg } from "node:os";
import { dirname, join } from "node:path";
import { promisify } from "node:util";
import { Client } from "pg";
import { parseAllDocuments } from "yaml";
import { treePathsOf } from "../../src/adapters/postgres/server/process/postmaster.ts";
import { killTree } from "../../src/adapters/postgres/server/process/process-tree.ts";
import { until } from "../../src/adapters/postgres/until.ts";
import type { ProfileName } from "../../src/core/model/profile.ts";
import type { Member } from "../../src/core/model/topology.ts";
import { untilRedundant } from "../../src/lab/drill.ts";
import { regionNames } from "../../src/lab/layout.ts";
import { machineAddress } from "../../src/lab/net/network.ts";
import { runTool } from "../../src/lab/net/tool.ts";
import { startS3 } from "../../test/adapters/objects/s3-server.ts";
import { cli } from "../failover/run.ts";
import { whatPeersMiss } from "../peers/requirements.ts";
import { systems } from "../peers/systems.ts";
import { benchFlags, numberFlag, refuse } from "../shared/flags.ts";
import { startBenchLab } from "../shared/lab.ts";
import { writeResults } from "../shared/results.ts";
import { canThrottle, throttleWrites } from "../shared/throttle.ts";
import { connect, Writers } from "../shared/writers.ts";
import { measureThroughput } from "./throughput.ts";

const values = benchFlags(import.meta.url, {
  megabytes: { type: "string", default: "10240" },
  "disk-rate": { type: "string", default: "125" },
  profile: { type: "string", default: "fitted" },
  only: { type: "string", default: "absent,clone,backup,switchover" },
  systems: { type: "string", default: "holdfast-default-sync,patroni-default-sync" },
  "disk-reads": { type: "string", default: "3000" },
  fillfactor: { type: "string", default: "100" },
  rate: { type: "string", default: "1000" },
  json: { type: "string" },
});
const dataMb = numberFlag("megabytes", values.megabytes, 500);
const diskRate = numberFlag("disk-rate", values["disk-rate"], 0);
if (diskRate > 0 && !canThrottle) refuse("this system has no blkio controller: pass --disk-rate 0");
if (values.only === "throughput") await compareThroughput();
const chosen = values.only.split(",");
const phases = [absent, clone, backup, switchover].filter(({ name }) => chosen.includes(name));
if (phases.length !== chosen.length)
  refuse("--only takes absent, clone, backup and switchover, or throughput alone");
const fifthMb = Math.ceil(dataMb / 5);
const pagesPerMb = 128;
const dataStore = "orders-db";
const archived = "(select restart_lsn from pg_replication_slots where slot_name = 'holdfast__archive')";
const stepWithinMs = 1_800_000;

async function compareThroughput(): Promise<never> {
  const compared = values.systems
    .split(",")
    .map(
      (name) =>
        systems.find((one) => one.name === name && one.family !== "pg_auto_failover") ??
        refuse(`--systems takes those of Holdfast and Patroni in "peers --list", not ${name}`),
    );
  const missing = [
    ...whatPeersMiss(compared),
    ...(canThrottle ? [] : ["this system has no blkio controller"]),
  ];
  if (missing.length > 0) refuse(missing.join("; "));
  const stop = new AbortController();
  for (const name of ["SIGINT", "SIGTERM"] as const) process.on(name, () => stop.abort());
  const setting = {
    megabytes: dataMb,
    fillfactor: numberFlag("fillfactor", values.fillfactor, 10),
    readsPerSecond: numberFlag("disk-reads", values["disk-reads"], 100),
    transactionsPerSecond: numberFlag("rate", values.rate, 100),
  };
  const results = [];
  for (const system of compared)
    results.push(...(await measureThroughput(system, { ...setting, signal: stop.signal })));
  writeResults(values.json, { ...setting, results });
  process.exit();
}

function configure(written: string, file: string): string {
  const documents = parseAllDocuments(written);
  const store = documents.find((one) => one.get("kind") === "DataStore");
  const path = join(dirname(file), "archive");
  mkdirSync(path, { mode: 0o711 });
  store?.setIn(["spec", "archive"], {
    places: [{ name: "shared", to: { folder: { region: regionNames[0], path } } }],
  });
  store?.setIn(["spec", "settings"], {
    shared_buffers: `${Math.ceil(1.4 * fifthMb)}MB`,
    max_wal_size: `${fifthMb}MB`,
    // The default, at the default size.
    wal_keep_size: `${Math.ceil(dataMb / 40)}MB`,
    wal_level: "logical",
  });
  store?.setIn(["spec", "hba"], ["host orders cdc samehost scram-sha-256"]);
  const text = documents.join("");
  writeFileSync(file, text);
  return text;
}

const disks = { of: "members", canBeSlow: false, sizeMb: 4 * dataMb } as const;
const { lab, signal } = await startBenchLab(values.profile as ProfileName, 0, configure, disks, true);
const { observer, world } = lab;
const members = lab.topology.dataStores[0]?.members ?? [];
const [primary, standby] = members as readonly [Member, Member];
const lease = () => observer.seen.leases.get(dataStore);
const edgeUrl = ({ region }: Member) =>
  world.databaseUrl(world.region(region).ports.edgeTcp, world.region(region).host);
const agentLog = ({ region }: Member) => readFileSync(world.one(region, "agent").spec.logFile, "utf8");
const incarnation = () =>
  lease()?.durable.standbys.find(({ member }) => member === standby.name)?.incarnation;
const waitFor = (check: () => unknown) =>
  until(
    async () => (await check()) || undefined,
    1000,
    AbortSignal.any([signal, AbortSignal.timeout(stepWithinMs)]),
  );

/** Runs as the superuser, and resolves with the first value. */
async function sql(text: string, { dataDir, address }: Member = primary): Promise<string> {
  signal.throwIfAborted();
  const client = new Client({
    host: `${dataDir}.holdfast/socket`,
    port: address.port,
    user: "holdfast",
    database: "orders",
  });
  await client.on("error", () => undefined).connect();
  try {
    const [result] = [await client.query({ text, rowMode: "array" })].flat();
    return String(result?.rows[0]?.[0]);
  } finally {
    await client.end();
  }
}

async function untilReplayed(): Promise<void> {
  const position = await sql("select pg_current_wal_lsn()");
  await waitFor(
    async () =>
      (await sql(`select pg_last_wal_replay_lsn() >= '${position}'`, standby).catch(String)) === "true",
  );
  await untilRedundant(observer, lab.topology, stepWithinMs, signal);
}

/** Inserts rows at the pace of the archive, and lets the primary remove what it does not retain. Resolves with the MB of WAL. */
async function writeWal(megabytes: number): Promise<number> {
  const from = await sql("select pg_current_wal_lsn()");
  const since = async (position: string) =>
    Number(await sql(`select pg_current_wal_lsn() - ${position}`)) / 2 ** 20;
  while ((await since(`'${from}'::pg_lsn`)) < megabytes) {
    await sql("truncate bulk; insert into bulk select repeat('x', 1900) from generate_series(1, 8000)");
    await waitFor(async () => (await since(archived)) < dataMb / 30);
  }
  await sql("checkpoint");
  return Math.round(await since(`'${from}'::pg_lsn`));
}

async function requestSwitchover(): Promise<boolean> {
  const kind = "switchover";
  const ifEpoch = lease()?.epoch ?? 0;
  await observer.submit({
    id: kind,
    kind,
    dataStore,
    toRegion: standby.region,
    ifEpoch,
    by: "bench",
    why: "bench:large-database",
    at: Date.now(),
  });
  const record = () => observer.seen.requests.get(kind);
  await waitFor(() => !["pending", "running"].includes(record()?.status ?? "pending"));
  console.error(`${kind}: ${record()?.status}: ${record()?.detail}`);
  return record()?.status === "succeeded";
}

const secondsSince = (at: number) => Math.round((performance.now() - at) / 1000);

async function stopStandby() {
  const startAgain = world.one(standby.region, "agent").stop();
  await killTree(treePathsOf(standby.dataDir), signal);
  return startAgain;
}

async function absent() {
  const before = incarnation();
  const startAgain = await stopStandby();
  const walMb = await writeWal(fifthMb);
  const from = performance.now();
  startAgain();
  await untilReplayed();
  const usedArchive = agentLog(standby).includes("catching up from");
  return { from, walMb, usedArchive, isExpected: incarnation() === before };
}

async function clone() {
  const limitMb = Math.ceil(dataMb / 20);
  await sql(`alter system set max_slot_wal_keep_size = ${limitMb}`);
  await sql("select pg_reload_conf()");
  const startAgain = await stopStandby();
  await rm(standby.dataDir, { recursive: true });
  startAgain();
  const [from, logFrom] = [performance.now(), agentLog(standby).length];
  const logged = (text: string) => agentLog(standby).includes(text, logFrom);
  await waitFor(() => logged("seeded "));
  const walMb = await writeWal(2 * limitMb);
  await untilReplayed();
  const usedArchive = logged("catching up from");
  await sql("alter system reset max_slot_wal_keep_size");
  await sql("select pg_reload_conf()");
  return {
    limitMb,
    walMb,
    from,
    usedArchive,
    isExpected: usedArchive && !logged("rejoin of"),
  };
}

async function updatePages(megabytes: number): Promise<void> {
  for (let page = 0; page < megabytes * pagesPerMb; page += 8192)
    await sql(`update filler set n = n + 1 where ctid >= '(${page},0)' and ctid < '(${page + 8192},0)'`);
}

async function backup() {
  const { root, topologyFile } = world.layout;
  await using server = await startS3(machineAddress(lab.network.record.slot));
  const { kind: _, ...s3 } = server.place;
  const documents = parseAllDocuments(readFileSync(topologyFile, "utf8"));
  const store = documents.find((one) => one.get("kind") === "DataStore");
  const { places } = store?.toJS().spec.archive ?? {};
  store?.setIn(["spec", "archive", "places"], [...places, { name: "bucket", to: { s3 } }]);
  const next = join(root, "with-bucket.yaml");
  writeFileSync(next, documents.join(""));
  const logStarts = members.map((member) => agentLog(member).length);
  const [from, trafficBefore] = [performance.now(), primaryTrafficMb()];
  await promisify(execFile)(process.execPath, [cli, "config", "apply", next, "--state", lab.stateFile]);
  const loggedBy = async (event: string) => {
    const find = () => members.find((member, at) => agentLog(member).includes(event, logStarts[at]));
    await waitFor(find);
    return find()?.region;
  };
  const takenIn = await loggedBy("has the base backup");
  const backupSeconds = secondsSince(from);
  const testedIn = await loggedBy("had a trial restore");
  const isComplete = agentLog(standby).includes("the restored data was complete", logStarts[1]);
  const trafficMb = Math.round(primaryTrafficMb() - trafficBefore);
  const isExpected = takenIn === standby.region && isComplete && trafficMb < dataMb / 20;
  return { from, backupSeconds, takenIn, testedIn, trafficMb, isExpected };
}

/** What the primary's region has sent and received, including WAL and etcd. Any copy between the two members would be in it. */
function primaryTrafficMb(): number {
  const namespace = lab.network.regions.find(({ name }) => name === primary.region)?.namespace ?? "";
  const [{ stats64 }] = JSON.parse(
    runTool("ip", ["-n", namespace, "-json", "-stats", "link", "show", "eth0"]),
  );
  return (stats64.rx.bytes + stats64.tx.bytes) / 2 ** 20;
}

async function switchover() {
  const failover = Number(await sql("show server_version_num")) < 170_000 ? "" : ", failover => true";
  await sql(`select pg_create_logical_replication_slot('feed', 'pgoutput'${failover})`);
  const options = [
    "-S",
    "feed",
    "--start",
    "-f",
    "-",
    "-o",
    "proto_version=1",
    "-o",
    "publication_names=feed",
  ];
  const url = Object.assign(new URL(edgeUrl(primary)), { username: "cdc", password: "cdc" });
  const consumer = spawn("pg_recvlogical", ["-d", url.href, ...options], { stdio: "ignore" });
  const hasSlot = async (condition: string, member: Member) =>
    (await sql(
      `select count(*) from pg_replication_slots where slot_name = 'feed' and ${condition}`,
      member,
    ).catch(String)) === "1";
  try {
    await waitFor(async () => (await hasSlot("active", primary)) && hasSlot("not temporary", standby));
    // Nothing may clean the buffers before the switchover does.
    for (const setting of [
      "bgwriter_lru_maxpages = 0",
      "checkpoint_timeout = '1h'",
      `max_wal_size = ${2 * dataMb}`,
    ])
      await sql(`alter system set ${setting}`);
    await sql("select pg_reload_conf()");
    await sql("checkpoint");
    let dirtyMb = 0;
    // One pass evicts some of the pages that it has dirtied.
    for (let pass = 0; pass < 5 && dirtyMb < fifthMb; pass++) {
      await updatePages(1.1 * fifthMb);
      await untilReplayed();
      dirtyMb = Number(await sql(`select count(*) / ${pagesPerMb} from pg_buffercache where isdirty`));
      console.error(`${dirtyMb} MB of ${await sql("show shared_buffers")} are dirty`);
    }
    const from = performance.now();
    const isDone = await requestSwitchover();
    const seconds = secondsSince(from);
    const steps = /stopped for the handover: ([^"\n]*)/.exec(agentLog(primary))?.[1];
    if (isDone) await waitFor(() => hasSlot("active", standby));
    await untilRedundant(observer, lab.topology, stepWithinMs, signal);
    return { from, dirtyMb, seconds, steps, isExpected: isDone && steps !== undefined && fifthMb <= dirtyMb };
  } finally {
    consumer.kill();
  }
}

const throttle = (rate: number) => {
  for (const { dataDir } of members) throttleWrites(dirname(dataDir), rate);
};

try {
  throttle(0);
  // The first trial restore would otherwise run on the primary's disk during a measurement.
  await waitFor(() => agentLog(primary).includes("had a trial restore"));
  await sql(`create table ticks (id int primary key); grant all on ticks to app; create table bulk (pad text);
    create table filler (n int, pad text) with (fillfactor = 10, autovacuum_enabled = off);
    create extension pg_buffercache; create publication feed for table ticks;
    create role cdc login replication password 'cdc'; grant connect on database orders to cdc`);
  for (let loadedMb = 0; loadedMb < dataMb; loadedMb += 128)
    await sql(`insert into filler select 0, repeat('x', 400) from generate_series(1, ${128 * pagesPerMb})`);
  await sql("checkpoint");
  await untilReplayed();
  await sql("checkpoint", standby);
  const size = await sql("select pg_size_pretty(pg_database_size('orders'))");
  console.log(`${size} of data, disks at ${diskRate} MB/s, lease profile ${values.profile}`);
  throttle(diskRate);
  const writers = new Writers(Object.fromEntries(members.map((member) => [member.name, edgeUrl(member)])));
  const results = [];
  for (const phase of phases) {
    const preparedFrom = performance.now();
    const { from, ...result } = await phase();
    const pauseSince = (at: number) => Math.max(...members.map(({ name }) => writers.longestGapMs(name, at)));
    results.push({
      phase: phase.name,
      seconds: secondsSince(from),
      ...result,
      pauseMs: pauseSince(from),
      pauseWithPreparationMs: pauseSince(preparedFrom),
      failures: writers.failures.splice(0),
      load: loadavg()[0],
    });
    console.log(JSON.stringify(results.at(-1)));
  }
  await writers.stop();
  const changeAt = writers.acknowledged.findIndex(({ epoch }, _, [first]) => epoch !== first?.epoch);
  const [last, next] = [writers.acknowledged[changeAt - 1], writers.acknowledged[changeAt]];
  if (last && next)
    console.log(`${Math.round(next.at - last.at)} ms between the commits of the two primaries`);
  const client = await connect(edgeUrl(standby));
  const lost = await writers.lost(client);
  await client.end();
  console.log(`${writers.acknowledged.length} rows acknowledged, ${lost} lost`);
  writeResults(values.json, { size, diskRate, results, lost });
  process.exitCode =
    lost === 0 && results.every(({ isExpected, failures }) => isExpected && failures.length === 0) ? 0 : 1;
} catch (error) {
  throw world.withLogs(error);
} finally {
  throttle(0);
  await lab.close();
}
process.exit();
