/** What must hold after every step and halfway through it. The evidence comes from clients, PostgreSQL and the hosts' disks. */
import assert from "node:assert/strict";
import { globSync, statSync } from "node:fs";
import { hostViews, memberAndWalCopyViews, type StatusView } from "../../../src/core/model/status.ts";
import type { Host } from "./host.ts";
import { queryMember, type Site, secrets } from "./site.ts";
import { within } from "./within.ts";

/** Enough for a failover, a rewind or a clone on a busy machine. */
const settleSeconds = 120;

/** Halfway through a step: hosts may be missing, but the others protect the data. */
export async function checkProtected(site: Site): Promise<void> {
  const since = Date.now();
  await checkTls(site);
  await checkRows(site);
  await within(settleSeconds, async () => {
    const members = await Promise.all(site.databaseHosts.map(inspect));
    const primary = checkQuorum(site, members);
    const status = await site.status();
    checkStatus(site, status, primary);
    checkArchive(site, status, since);
    if (site.expected.hasSingleton) await checkSingleton(site, status, primary);
  });
}

/** After a step: additionally, a standby can take over, and nothing needs an operator. */
export async function checkHealthy(site: Site): Promise<void> {
  await checkProtected(site);
  await within(settleSeconds, async () => {
    const { dataStores, account, archives = [] } = await site.status();
    assert.equal(dataStores[0]?.takeover?.needs, "nothing");
    assert.deepEqual(account?.now, []);
    for (const { place, from, proof } of archives) {
      assert.notEqual(from, null, `${place} has no base backup`);
      assert.equal(proof?.problem ?? "", "");
    }
  });
  // A new session loads the installed library into the running server.
  await site.sql("do $$ begin end $$");
}

async function checkRows(site: Site): Promise<void> {
  const { application } = site;
  const before = application.acknowledged.length;
  await within(settleSeconds, () => assert.ok(before < application.acknowledged.length, "no write succeeds"));
  const acknowledged = [...application.acknowledged];
  const stored = new Set(await within(settleSeconds, () => site.sql("select id from orders")));
  assert.deepEqual(
    acknowledged.filter((id) => !stored.has(id)),
    [],
    "acknowledged rows are lost",
  );
}

export async function checkTls(site: Site): Promise<void> {
  for (const host of site.running) {
    const token = await host.read(`test -e ${secrets}/trust/required; cat ${secrets}/token`);
    const { status } = await within(settleSeconds, () =>
      fetch(`http://${host.address}:7400/v1/status`, {
        headers: { authorization: `Bearer ${token}`, connection: "close" },
        signal: AbortSignal.timeout(5000),
      }),
    );
    assert.ok([401, 403].includes(status), `${host.name} responds to plain HTTP with ${status}`);
  }
}

interface Member {
  readonly host: string;
  readonly major: number;
  readonly isPrimary: boolean;
  readonly streaming: readonly string[];
  readonly synchronous: readonly string[];
}

async function inspect(host: Host): Promise<Member> {
  const standbys =
    "select split_part(application_name, '_', 1) from pg_stat_replication where state = 'streaming'";
  const sql = `select json_build_object(
    'host', '${host.name}',
    'major', current_setting('server_version_num')::int / 10000,
    'isPrimary', not pg_is_in_recovery(),
    'streaming', array(${standbys}),
    'synchronous', array(${standbys} and sync_state in ('sync', 'quorum')))`;
  return JSON.parse(await queryMember(host, sql)) as Member;
}

const standbyOn = (host: string) => (host === "north" ? "shop-db-wal" : `pg-${host}`);
const regionOf = (host: string) => host.split("-")[0];

/** Every running host streams, and those of other regions are in the commit quorum. Returns the primary. */
function checkQuorum(site: Site, members: readonly Member[]): Member {
  const [primary, ...others] = members.filter(({ isPrimary }) => isPrimary);
  assert.ok(primary && others.length === 0, JSON.stringify(members));
  for (const { major } of members) assert.equal(major, site.expected.major);
  const isRemote = (host: string) => regionOf(host) !== regionOf(primary.host);
  // QUORUM-3: the witness counts only while the loss of one more member would block commits.
  const needsWitness = members.filter(({ host }) => isRemote(host)).length < 2;
  for (const { name } of site.running.filter((host) => host.name !== primary.host)) {
    const isInQuorum: boolean = name === "north" ? needsWitness : isRemote(name);
    const standbys: readonly string[] = isInQuorum ? primary.synchronous : primary.streaming;
    assert.ok(standbys.includes(standbyOn(name)), `${name} is missing: ${JSON.stringify(primary)}`);
  }
  return primary;
}

function checkStatus(site: Site, status: StatusView, primary: Member): void {
  const store = status.dataStores[0] ?? assert.fail("the status has no data store");
  const running = site.running.map(({ name }) => name);
  assert.deepEqual(
    {
      primary: store.primary?.member,
      alive: hostViews(status)
        .flatMap(({ name, agentAlive }) => (agentAlive ? name : []))
        .sort(),
      streaming: memberAndWalCopyViews(store)
        .flatMap(({ name, streaming }) => (streaming ? name : []))
        .sort(),
      synchronous: store.durable.standbys.toSorted(),
      acknowledgements: store.durable.acknowledgements,
    },
    {
      primary: `pg-${primary.host}`,
      alive: running.toSorted(),
      streaming: running
        .filter((name) => name !== primary.host)
        .map(standbyOn)
        .sort(),
      synchronous: primary.synchronous.toSorted(),
      acknowledgements: 1,
    },
  );
  if (site.databaseHosts.length === 1) assert.equal(store.takeover?.needs, "repair");
}

/** Each reachable destination has everything up to `since`. The step `total-loss` proves that by a restore. */
function checkArchive(site: Site, { archives = [] }: StatusView, since: number): void {
  const central = site.running.find(({ name }) => name === "central");
  const reachable = site.expected.destinations.filter((name) => name === "far" || central);
  for (const name of reachable) {
    const archive = archives.find(({ place }) => place === name);
    assert.ok(since <= (archive?.completeAt ?? 0), `${name} is stale: ${JSON.stringify(archive)}`);
  }
  if (!central || reachable.every((name) => name === "far")) return;
  const timelines = globSync(central.pathOf("/srv/archive/shop-db/wal/*"));
  assert.ok(
    timelines.some((path) => since <= statSync(path).mtimeMs),
    "the directory receives no WAL",
  );
}

async function checkSingleton(site: Site, status: StatusView, primary: Member): Promise<void> {
  for (const host of site.databaseHosts) {
    const count = await host.read("pgrep --count --exact --full '/usr/bin/sleep infinity' || true");
    assert.equal(Number(count), host.name === primary.host ? 1 : 0, `singletons on ${host.name}`);
  }
  const shown = status.dataStores[0]?.members.filter(({ remarks = [] }) =>
    remarks.some(({ key }) => key.startsWith("singleton")),
  );
  assert.deepEqual(
    shown?.map(({ name }) => name),
    [`pg-${primary.host}`],
  );
}
