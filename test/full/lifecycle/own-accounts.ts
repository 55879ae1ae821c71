/** singletons.md: a worker and a hook under the application's account, beside an agent that is not root. */
import assert from "node:assert/strict";
import { chmodSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { checkHealthy } from "./checks.ts";
import type { Host } from "./host.ts";
import { queryMember, type Site } from "./site.ts";
import { within } from "./within.ts";

/** Characters that a unit file or a shell could take for their own. */
const awkward = `a 'b' "c" $HOME \${x} %n \\n ;`;

/** Its child writes the epoch ten times a second, and needs a second to finish. All hosts append to the same files. */
const worker = `trap 'echo "term $HOLDFAST_EPOCH" >>/share/shop/stops; touch stopping' TERM
rm -f stopping
printf '%s\\n' "$(id -un) $HOME $PWD" "$SETTING" "$1" >started
(until [ -e stopping ]; do echo $HOLDFAST_EPOCH >>/share/shop/ticks; sleep 0.1; done
 sleep 1; echo "finished $HOLDFAST_EPOCH" >>/share/shop/stops) &
echo working; wait; wait`;

const hook = `echo "$(uname -n) $(id -un) $HOLDFAST_ROLE $HOLDFAST_EPOCH" >>/share/shop/hooks
find /etc/holdfast/secrets/ /var/lib/holdfast-secrets /var/lib/holdfast/pg-* /var/lib/holdfast/etcd -type f -readable >reachable 2>/dev/null
find /run/holdfast-commands -type s -writable >>reachable
for pid in $(pgrep -u postgres); do kill -0 $pid 2>/dev/null && echo $pid >>reachable; done
[ -e ready ] || { echo "not ready" >&2; exit 3; }`;

const commands = {
  scheduler: { run: ["/usr/bin/sleep", "infinity"], as: "postgres" },
  worker: {
    run: ["/bin/sh", "-c", worker, "worker", awkward],
    as: "shop",
    directory: "/srv/shop",
    environment: { SETTING: awkward },
  },
  note: { run: ["/bin/sh", "-c", hook], as: "shop", directory: "/srv/shop" },
};

const install = "holdfast server units --install";
const lines = (file: string) => readFileSync(`share/shop/${file}`, "utf8").split("\n").filter(Boolean);
const latestEpoch = () => Number(lines("ticks").at(-1));
const processesOf = (host: Host) => host.read("pgrep -u shop || true");

export async function ownAccounts(site: Site): Promise<void> {
  await define(site);
  await restartAgent(site);
  await switchOver(site);
  for (const signal of ["STOP", "KILL"]) await loseAgent(site, signal);
  await stallUnit(site);
  await shutDown(site);
  const ticks = lines("ticks").map(Number);
  assert.deepEqual(
    ticks,
    ticks.toSorted((a, b) => a - b),
    "two workers ran at once",
  );
}

async function define(site: Site): Promise<void> {
  mkdirSync("share/shop");
  chmodSync("share/shop", 0o777);
  writeFileSync("share/commands.yaml", JSON.stringify(commands));
  await site.onDatabaseHosts(`useradd --system --create-home --home-dir /srv/shop shop
    install -m 644 -o postgres /share/commands.yaml /etc/holdfast`);
  await site.apply((named) => {
    named("shop-db").addIn(["spec", "singletons"], { run: "worker" });
    named("shop-db").setIn(["spec", "onRoleChange"], ["note"]);
  });
  const statusShows = (text: string) =>
    within(90, async () => assert.ok(JSON.stringify(await site.status()).includes(text), text));
  await statusShows(install);
  // The agent could have written this file.
  await assert.rejects(site.any.run(install), /chown root/);
  await site.onDatabaseHosts(`chown root /etc/holdfast/commands.yaml; ${install}`);
  await statusShows("exit code 3: not ready");
  await site.onDatabaseHosts("touch /srv/shop/ready");
  await checkHealthy(site);

  await awaitSuccessor(0);
  const primary = await site.primary();
  assert.equal(
    await primary.read("cat /srv/shop/started"),
    `shop /srv/shop /srv/shop\n${awkward}\n${awkward}`,
  );
  assert.match(await primary.read("journalctl -t worker"), /working/);
  for (const host of site.databaseHosts) {
    const role = host === primary ? "primary" : "standby";
    // A hook that had no unit is retried after a pause.
    await within(90, () => {
      assert.ok(lines("hooks").includes(`${host.name} shop ${role} ${latestEpoch()}`), lines("hooks").join());
    });
    assert.equal(await host.read("cat /srv/shop/reachable"), "");
  }
}

/** Neither this nor a new definition of the worker restarts it. */
async function restartAgent(site: Site): Promise<void> {
  const host = await site.primary();
  const oldest = () => host.read("pgrep --oldest -u shop");
  const before = await oldest();
  await host.run(`sed -i s/working/busy/ /etc/holdfast/commands.yaml; ${install}`);
  await host.run("systemctl restart holdfast-agent");
  await checkHealthy(site);
  assert.equal(await oldest(), before);

  const epoch = latestEpoch();
  await host.run("systemctl stop 'holdfast-command-worker@*'");
  assert.deepEqual(lines("stops"), [`term ${epoch}`, `finished ${epoch}`]);
  await within(30, () => host.read("journalctl -t worker | grep busy"));
  writeFileSync("share/shop/stops", "");
}

async function switchOver(site: Site): Promise<void> {
  const [host, epoch] = [await site.primary(), latestEpoch()];
  await site.any.run(`holdfast switchover --to ${otherThan(site, host).name}`);
  assert.deepEqual(lines("stops"), [`term ${epoch}`, `finished ${epoch}`]);
  await awaitSuccessor(epoch);
  await checkHealthy(site);
  await within(10, async () => assert.equal(await processesOf(host), ""));
}

/** Only the fencer is left to stop the worker. */
async function loseAgent(site: Site, signal: string): Promise<void> {
  const [host, epoch, stops] = [await site.primary(), latestEpoch(), lines("stops")];
  const override = "/run/systemd/system/holdfast-agent.service.d";
  await host.run(`mkdir -p ${override}; printf '[Service]\\nRestart=no\\n' >${override}/test.conf; systemctl daemon-reload
    kill -${signal} $(systemctl show --value -p MainPID holdfast-agent)`);
  await awaitSuccessor(epoch);
  assert.equal(await processesOf(host), "");
  assert.equal(await host.read("find /run/holdfast-commands -name 'holdfast-singleton.*'"), "");
  assert.deepEqual(lines("stops"), stops);
  await host.run(`rm -r ${override}; systemctl daemon-reload`);
  await host.run(
    signal === "STOP"
      ? "kill -CONT $(systemctl show --value -p MainPID holdfast-agent)"
      : "systemctl start holdfast-agent",
  );
  await checkHealthy(site);
}

/** SINGLETON-2: while the unit cannot stop its worker, no other member becomes primary. */
async function stallUnit(site: Site): Promise<void> {
  const [host, epoch] = [await site.primary(), latestEpoch()];
  const other = otherThan(site, host);
  const script = await host.read("systemctl show --value -p MainPID 'holdfast-command-worker@*'");
  await host.run(`kill -STOP ${script}`);
  const switchover = site.any.attempt(`holdfast switchover --to ${other.name}`);
  // Longer than the worker's stopTimeout, and the wait after SIGKILL.
  await sleep(20_000);
  assert.equal(await queryMember(other, "select pg_is_in_recovery()"), "t");
  assert.equal(latestEpoch(), epoch);
  await host.run(`kill -CONT ${script}`);
  await switchover;
  await checkHealthy(site);
}

/** systemd leaves the worker to the handover, and still starts hooks. */
async function shutDown(site: Site): Promise<void> {
  const host = await site.primary();
  await within(60, () => host.read("pgrep -u shop sleep"));
  const [epoch, hooksBefore] = [latestEpoch(), lines("hooks").length];
  writeFileSync("share/shop/stops", "");
  await host.shutDown();
  assert.deepEqual(lines("stops"), [`term ${epoch}`, `finished ${epoch}`]);
  const hooks = lines("hooks").slice(hooksBefore);
  assert.ok(
    hooks.some((line) => line.startsWith(`${host.name} shop`)),
    hooks.join(),
  );
  await awaitSuccessor(epoch);
  await host.boot();
}

const awaitSuccessor = (epoch: number) => within(120, () => assert.ok(epoch < latestEpoch()));

function otherThan(site: Site, host: Host): Host {
  return site.databaseHosts.find((one) => one !== host) ?? assert.fail("there is no other database host");
}
