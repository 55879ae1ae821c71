/** Installation and routine operations. Each function follows the page of docs/guide/ that its comment names. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { hostViews } from "../../../src/core/model/status.ts";
import { version } from "../../../src/core/model/version.ts";
import { checkHealthy, checkProtected, checkTls } from "./checks.ts";
import {
  addresses,
  addSecondHost,
  currentPackage,
  joinCommands,
  packagedMajor,
  queryMember,
  type Site,
  secrets,
} from "./site.ts";
import { within } from "./within.ts";

export const defineCommands =
  "mkdir -p /etc/holdfast; echo 'scheduler: { run: [/usr/bin/sleep, infinity], as: postgres }' > /etc/holdfast/commands.yaml";
export const createArchiveDirectory = "install -d -o postgres /srv/archive";
export const installPostgres18 =
  "mkdir -p /usr/lib/postgresql; ln -sfn /opt/holdfast-postgres/18 /usr/lib/postgresql/18";

/** installation.md. Nothing is protected halfway, as the guide says. */
export async function install(site: Site): Promise<void> {
  const [west, central, north] = await Promise.all([
    site.provision("west"),
    site.provision("central"),
    site.provision("north"),
  ]);
  const regions = `--region west=${west.address} --region central=${central.address} --witness north=${north.address}`;
  const commands = joinCommands(await west.run(`holdfast init --name shop --install ${regions}`));
  site.hosts.set("west", west);
  await site.join(central, commands[0]);
  await site.join(north, commands[1]);
  await site.logIn("app");
  await site.sql("create table orders (id int primary key)");
  site.application.start();
  await within(60, () => checkTls(site));
}

/** backups.md and singletons.md */
export async function backups(site: Site): Promise<void> {
  await site.any.run("age-keygen > /share/archive.key");
  await site.onDatabaseHosts(
    `install -o postgres -m 600 /share/archive.key /share/archive-s3 ${secrets}; ${defineCommands}`,
  );
  await site.host("central").run(createArchiveDirectory);
  // In 0.4.0, the restore tests of two destinations destroy each other.
  await applyArchive(site, site.package === currentPackage ? ["far", "near"] : ["far"]);
  await checkHealthy(site);
  await site.host("central").run("holdfast backup verify");
}

/** `far` is the bucket, and any other name the directory on `central`. */
export async function applyArchive(site: Site, destinations: readonly string[]): Promise<void> {
  const s3 = {
    endpoint: "http://10.0.0.1:9000",
    bucket: "archive",
    region: "us-east-1",
    jurisdiction: "home",
    credentialsFile: `${secrets}/archive-s3`,
  };
  const folder = { region: "central", path: "/srv/archive" };
  const places = destinations.map((name) => ({ name, to: name === "far" ? { s3 } : { folder } }));
  await site.apply((named) => {
    named("shop-db").setIn(["spec", "archive"], { places, keyFile: `${secrets}/archive.key` });
    named("shop-db").setIn(["spec", "singletons"], [{ run: "scheduler" }]);
  });
  site.expected.destinations = destinations;
  site.expected.hasSingleton = true;
}

/** upgrades.md, from a released package to this checkout's. */
export async function holdfastUpgrade(site: Site): Promise<void> {
  site.package = currentPackage;
  for (const host of site.running.toReversed()) {
    const units = host.name === "north" ? "holdfast-agent" : "holdfast-fencer holdfast-edge holdfast-agent";
    await host.run(`holdfast maintenance ${host.name} --begin --grace 1s --reason upgrade`);
    await host.run(`apt-get install -qq ${site.package}; systemctl restart ${units}`);
    // The upgrade steps of the changelog.
    await host.run("apt-get install -qq etcd-client; systemctl restart holdfast-etcd");
    await host.run(`holdfast maintenance ${host.name} --end`);
    await host.run("holdfast upgrade --wait");
    await checkProtected(site);
  }
  for (const host of hostViews(await site.status())) assert.equal(host.version, version);
  await applyArchive(site, ["far", "near"]);
}

/** maintenance.md, and then a reboot without warning. */
export async function reboots(site: Site): Promise<void> {
  const host = await site.primary();
  await host.run(`holdfast maintenance ${host.name} --begin --grace 1s --reason 'new kernel'`);
  await host.shutDown();
  await checkProtected(site);
  await host.boot();
  await host.run(`holdfast maintenance ${host.name} --end`);
  // Exit code 0 promises that a standby can take over at once.
  const primary = await site.primary();
  await primary.cutPower();
  await checkProtected(site);
  await primary.boot();
}

/** upgrades.md, as unattended-upgrades does it: without any command of Holdfast. */
export async function packageUpdate(site: Site): Promise<void> {
  const updatedAt = new Date().toISOString();
  await site.onDatabaseHosts(`echo 'deb [trusted=yes] file:/srv/apt/updates ./' >> /etc/apt/sources.list
    apt-get update -qq; apt-get install -qq --reinstall postgresql{,-client}-${packagedMajor}`);
  await within(60, async () => {
    const { dataStores } = await site.status();
    const remarks = dataStores.flatMap(({ members }) => members.flatMap((one) => one.remarks ?? []));
    assert.ok(remarks.some(({ key }) => key === "replaced-programs"));
  });
  await checkProtected(site);
  await within(300, async () => {
    for (const host of site.databaseHosts)
      assert.equal(
        await queryMember(host, `select '${updatedAt}' < pg_postmaster_start_time()`),
        "t",
        `${host.name} runs the replaced programs`,
      );
  });
}

/** Longer than any time for which agents wait before they change a setting because of a silent host. */
const joinDelayMs = 130_000;

/** add-a-region.md, with a host that joins late. */
export async function newHost(site: Site): Promise<void> {
  await site.apply(addSecondHost(addresses.west, addresses["west-b"]));
  const delay = sleep(joinDelayMs);
  const host = await site.provision("west-b");
  await host.run(defineCommands);
  await checkProtected(site);
  await delay;
  await checkProtected(site);
  await site.join(host, await site.invite("west-b"));
}

/** tls.md */
export async function rotations(site: Site): Promise<void> {
  for (const secret of ["app", "replicator", "holdfast", "token", "signing-key"])
    await site.any.run(`holdfast secrets rotate ${secret}`);
  await site.any.run("holdfast security tls rotate");
  await site.logIn("app_b");
  await checkProtected(site);
  for (const secret of ["token", "signing-key", "app"])
    await site.any.run(`holdfast secrets retire ${secret}`);
  await site.any.run("holdfast security tls retire");
}

/** add-a-region.md: removes the host that `newHost` added. */
export async function removedHost(site: Site): Promise<void> {
  const host = site.host("west-b");
  await host.run("holdfast maintenance west-b --begin --grace 1s --reason decommission");
  await host.run("apt-get purge -qq holdfast");
  await host.shutDown();
  site.hosts.delete(host.name);
  await checkProtected(site);
  await site.apply((named, all) => {
    named("west").deleteIn(["spec", "hosts", 1]);
    named("shop-db").deleteIn(["spec", "members", 2]);
    all.splice(all.indexOf(named("edge-west-b")), 1);
  });
}

/** add-a-region.md. The checks cannot run afterwards, so this step reads the rows from a plain PostgreSQL. */
export async function uninstall(site: Site): Promise<void> {
  await site.host("north").run("apt-get purge -qq holdfast");
  const hosts = site.running;
  site.hosts.delete("north");
  await checkProtected(site);
  await site.application.stop();
  const primary = await site.primary();
  for (const host of [...site.running.filter((one) => one !== primary), primary])
    await host.run("holdfast uninstall --force; apt-get purge -qq holdfast");
  for (const host of hosts) {
    const leftovers =
      "find /etc/systemd/system -name 'holdfast*'; find /run -path '/run/holdfast-commands/*'; find /etc /var/lib -name holdfast.key; pgrep -a 'postgres|pg_|etcd|node|MainThread|holdfast|sleep' || true";
    assert.equal(await host.read(leftovers), "");
  }
  const output = await primary.run(`cd /var/lib/holdfast/pg-${primary.name}
    rm -rf standby.signal pg_replslot/holdfast_* && : > holdfast.role.conf
    printf '%s\\n' 'ssl = off' "unix_socket_directories = '/tmp'" >> postgresql.conf
    runuser -u postgres -- /usr/lib/postgresql/$(cat PG_VERSION)/bin/pg_ctl start -s -D . -l server.log
    runuser -u postgres -- /usr/lib/postgresql/$(cat PG_VERSION)/bin/psql -h /tmp -p 7434 -U holdfast shop -Atc 'select json_agg(id) from orders'`);
  const stored = new Set(JSON.parse(output) as number[]);
  assert.deepEqual(
    site.application.acknowledged.filter((id) => !stored.has(id)),
    [],
  );
}
