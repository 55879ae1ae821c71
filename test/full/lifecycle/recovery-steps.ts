/** Operations that replace data or hosts. Each function follows the page of docs/guide/ that its comment names. */
import assert from "node:assert/strict";
import { exit } from "../../../src/cli/exit.ts";
import { checkHealthy, checkProtected, checkTls } from "./checks.ts";
import type { Host } from "./host.ts";
import { applyArchive, createArchiveDirectory, defineCommands, installPostgres18 } from "./routine-steps.ts";
import { joinCommands, packagedMajor, type Site } from "./site.ts";
import { within } from "./within.ts";

/** upgrades.md */
export async function majorUpgrade(site: Site): Promise<void> {
  site.beforeUpgrade = site.restorePoint();
  await site.onDatabaseHosts(installPostgres18);
  const upgrade = "holdfast upgrade postgres shop-db";
  await Promise.all([site.any.run(`${upgrade} --to 18 --rehearse`), checkProtected(site)]);
  await site.any.run(`${upgrade} --to 18`);
  site.expected.major = 18;
  await checkProtected(site);
  await site.any.run(`${upgrade} --drop-old`);
}

/** point-in-time-recovery.md: a restore in place, to before the major upgrade if there was one, and its undo. */
export async function restore(site: Site): Promise<void> {
  const { application, expected } = site;
  const target = site.beforeUpgrade ?? site.restorePoint();
  const accept = target.major === expected.major ? "" : "--accept version-change";
  const command = `holdfast restore --to ${target.time} --in-place --reason 'wrong migration'`;
  if (accept) assert.equal((await site.any.attempt(command)).code, exit.refused);
  await checkProtected(site);
  const before = site.restorePoint();
  await site.any.run(`${command} ${accept}`);
  application.acknowledged = [...target.acknowledged];
  expected.major = target.major;
  await checkHealthy(site);
  assert.deepEqual(await site.sql(`select id from orders where id = ${before.acknowledged.at(-1)}`), []);

  const undo = "holdfast restore --back --reason 'it was not the migration'";
  if (accept) assert.equal((await site.any.attempt(undo)).code, exit.failed);
  await site.any.run(`${undo} ${accept}`);
  application.acknowledged = [...before.acknowledged];
  expected.major = before.major;
}

/** add-a-region.md, "Replace a lost host". The host takes one archive destination with it. */
export async function replacedHost(site: Site): Promise<void> {
  await site.host("central").cutPower();
  const [host] = await Promise.all([site.provision("central"), checkProtected(site)]);
  const command = await site.invite("central");
  await prepare(site, host, command);
  await host.run(defineCommands);
  await site.join(host, command);
  await host.run(createArchiveDirectory);
  await applyArchive(site, ["far", "near-2"]);
}

/** point-in-time-recovery.md, "Recover from the loss of all members". Only the kit and the bucket are left. */
export async function totalLoss(site: Site): Promise<void> {
  await site.any.run("holdfast kit /share/shop.kit");
  const archived = site.restorePoint();
  await checkProtected(site);
  await Promise.all(site.running.map((host) => host.cutPower()));
  site.hosts.clear();
  site.expected.isHardened = true;

  const [west, central, north] = await Promise.all([
    site.provision("west"),
    site.provision("central"),
    site.provision("north"),
  ]);
  site.application.acknowledged = [...archived.acknowledged];
  const init = "holdfast init --kit /share/shop.kit";
  await prepare(site, west, init);
  const commands = joinCommands(await west.run(`${init} --install`));
  site.hosts.set("west", west);
  await west.run("holdfast restore --to latest --as-first");
  await prepare(site, central, commands[0]);
  await central.run(defineCommands);
  await site.join(central, commands[0]);
  await central.run(createArchiveDirectory);
  await site.join(north, commands[1]);
  await within(60, () => checkTls(site));
}

/** Debian offers only an older PostgreSQL, so a setup command must refuse a host for data of version 18. */
async function prepare(site: Site, host: Host, setupCommand: string | undefined): Promise<void> {
  if (site.expected.major === packagedMajor) return;
  assert.equal((await host.attempt(`${setupCommand} --install`)).code, exit.refused);
  await host.run(`${installPostgres18}; apt-get install -qq postgresql-common`);
}
