/** Unattended installation by docs/guide/unattended-installation.md, with the Ansible role and the boot script of examples/. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parse } from "yaml";
import { exit } from "../../../src/cli/exit.ts";
import { Random } from "../../../src/core/model/primitives/random.ts";
import { holdfast } from "../../cli/run.ts";
import type { Host } from "./host.ts";
import { compareWithGuide } from "./install-guide.ts";
import { addresses, bridge, type LayoutSite, type Name } from "./layout-site.ts";
import { ansible, changes } from "./playbook-steps.ts";
import { examples, generate, guide, hostsOf, installCommand, writeRepository } from "./repository.ts";
import { secrets } from "./site.ts";
import { within } from "./within.ts";

export const steps: Readonly<Record<string, (site: LayoutSite) => Promise<void>>> = {
  ansible,
  changes,
  boot,
  "power-cuts": powerCuts,
  rotate,
  recreate,
  "recreate-first": (site) => recreateUnderWrites(site, "west"),
  "keep-volume": keepVolume,
  revoke,
  restore,
};

/** The script of the cloud-init example, with its two sources replaced. */
function bootScript(name: string, wait = "4m"): string {
  const { write_files: files } = parse(readFileSync(join(examples, "cloud-init/user-data.yaml"), "utf8"));
  return (files[0].content as string)
    .replace(/^curl .*/m, "cp /share/holdfast.deb /share/holdfast.yaml .")
    .replace(/^vault .*/m, `cp /share/secrets/${name}.pem host.pem`)
    .replace("--wait 24h\n", `--wait ${wait}`);
}

async function assertStops(host: Host, command: string, exitCode: number, code: string): Promise<string> {
  const result = await host.attempt(`${command} --json`);
  const report = JSON.parse(result.stdout.slice(result.stdout.indexOf("{\n")));
  assert.deepEqual([result.code, report.code, report.changed], [exitCode, code, false], result.stderr);
  await host.read("for path in /etc/holdfast /var/lib/holdfast /usr/bin/etcd; do test ! -e $path; done");
  return report.message;
}

/** In reverse order, and behind the generated firewall. */
async function boot(site: LayoutSite): Promise<void> {
  await writeRepository(site);
  const start = async (name: Name, index: number) => {
    await sleep(4000 * index);
    const host = await site.create(name);
    const rules = await holdfast([
      "config",
      "firewall",
      "share/holdfast.yaml",
      "--host",
      name,
      "--clients",
      bridge,
    ]);
    assert.equal(rules.code, 0, rules.stderr);
    host.setFirewall(rules.stdout);
    await host.run(bootScript(name));
  };
  await Promise.all(hostsOf[site.layout].toReversed().map(start));
  await site.untilProtected();
}

/** Ten first boots. In each, one host or all lose power at a seeded moment, in another tenth of the time that a first boot takes. */
async function powerCuts(site: LayoutSite): Promise<void> {
  await writeRepository(site);
  const firstBoot = async (cut?: { readonly victims: readonly Name[]; readonly afterMs: number }) => {
    for (const host of site.running) await host.destroy();
    for (const name of readdirSync("share/archive")) rmSync(join("share/archive", name), { recursive: true });
    const hosts = await Promise.all(hostsOf[site.layout].map((name) => site.create(name)));
    const startedAt = performance.now();
    const install = async (host: Host) => {
      if (cut?.victims.some((name) => name === host.name)) {
        const interrupted = host.attempt(`exec 2>&1; ${bootScript(host.name)}`);
        await sleep(cut.afterMs);
        await host.cutPower();
        const lastLine = (await interrupted).stdout.trim().split("\n").at(-1);
        console.log(
          `${host.name} loses power after ${Math.round(cut.afterMs)} ms: ${lastLine?.slice(0, 100)}`,
        );
        await host.boot();
      }
      await host.run(bootScript(host.name));
    };
    await Promise.all(hosts.map(install));
    const tookMs = performance.now() - startedAt;
    await site.untilProtected();
    await site.host("east").run(`psql '${await site.urlAt("east")}' -c 'create table written ()'`);
    return tookMs;
  };
  let shortestMs = await firstBoot();
  for (let seed = 1; seed <= 10; seed++) {
    const random = new Random(seed, "power cut");
    const names = hostsOf[site.layout];
    const victims = random.pick([names, ...names.map((name) => [name])]);
    const afterMs = (shortestMs * (seed - random.fraction())) / 10;
    shortestMs = Math.min(shortestMs, await firstBoot({ victims, afterMs }));
  }
}

/** Leaves the repository's topology and secrets out of date. */
async function rotate(site: LayoutSite): Promise<void> {
  const west = site.host("west");
  for (const name of ["token", "signing-key", "authority"])
    await west.run(`holdfast security secrets rotate ${name}; holdfast security secrets retire ${name}`);
  for (const name of ["replicator", "holdfast"]) await west.run(`holdfast security secrets rotate ${name}`);
  await west.run(
    `sed 's/{ name: "shop" }/&, { name: added }/' /share/holdfast.yaml > next.yaml; holdfast config apply next.yaml`,
  );
  assert.match(await west.read("holdfast config apply --print"), /name: added/);
}

async function recreate(site: LayoutSite): Promise<void> {
  await recreateUnderWrites(site, "west", async (host) => {
    host.setFirewall(
      "table inet cut { chain input { type filter hook input priority 0; iif != lo drop; }; }",
    );
    await assertStops(host, bootScript("west", "5s"), exit.waiting, "silent-hosts");
    host.setFirewall("flush ruleset");
    await generate("other");
    await assertStops(host, installCommand("west", "other"), exit.refused, "wrong-secrets");
    await assertStops(host, installCommand("east"), exit.refused, "wrong-host");
  });
  // Configuration management has put the old file in the place of the host's own.
  await recreateUnderWrites(site, "east", (host) =>
    host.run("install -D -m 644 /share/holdfast.yaml /etc/holdfast/holdfast.yaml"),
  );
  await recreateUnderWrites(site, "north");
  await site
    .host("north")
    .read(`cd ${secrets}; for key in passwords.key etcd-ca.key trust/authority.key; do test ! -e $key; done`);
}

async function recreateUnderWrites(
  site: LayoutSite,
  name: Name,
  beforeBoot?: (host: Host) => Promise<unknown>,
): Promise<void> {
  const survivor = name === "east" ? "west" : "east";
  const running = await site
    .host(survivor)
    .read("holdfast config apply --print | sed '/^# holdfast base:/d'");
  await site.underWrites(`${name} is recreated`, survivor, 0, async () => {
    const host = await site.create(name);
    await beforeBoot?.(host);
    const output = await host.run(bootScript(name));
    if (name === "north") compareWithGuide(guide, "holdfast install", output);
    await site.untilProtected();
  });
  for (const host of site.running)
    assert.equal(JSON.parse(await host.read("cat /var/lib/holdfast/topology.json")).text.trim(), running);
  const etcdctl = `etcdctl --endpoints https://${addresses[name]}:2379 --cacert etcd-ca.pem --cert etcd-cert.pem --key etcd-key.pem`;
  const members = await site.host(name).read(`cd ${secrets}; ${etcdctl} member list`);
  assert.deepEqual(
    members.split("\n").map((line) => /, started, .*, false$/.test(line)),
    [true, true, true],
  );
}

/** Only the root disk is new, so the member is not cloned again. */
async function keepVolume(site: LayoutSite): Promise<void> {
  const old = site.host("east");
  const incarnation = async () =>
    JSON.parse(await site.host("east").read("cat /var/lib/holdfast/pg-east.holdfast/member.json"))
      .incarnation;
  const before = (await incarnation()) ?? assert.fail("member.json has no incarnation");
  await recreateUnderWrites(site, "east", (host) => {
    execFileSync("mv", [old.pathOf("/var/lib/holdfast"), "share/volume"]);
    return host.run("mount --mkdir --bind /share/volume /var/lib/holdfast");
  });
  assert.equal(await incarnation(), before);
}

async function revoke(site: LayoutSite): Promise<void> {
  const north = await site.create("north");
  await site.host("west").run("holdfast security tls revoke --file /share/secrets/north.pem --no-wait");
  await assertStops(north, bootScript("north"), exit.refused, "revoked");
  rmSync("share/secrets/north.pem");
  await generate();
  await north.run(bootScript("north"));
  await site.untilProtected();
}

async function restore(site: LayoutSite): Promise<void> {
  const query = async (sql: string) =>
    site.host("east").read(`psql '${await site.urlAt("east")}' -Atc '${sql}'`);
  await query("create table kept as select 42 as answer");
  await within(120, () => site.host("east").run("holdfast backup now"));
  await within(60, () => site.host("east").run("holdfast backup verify"));
  const hosts = await Promise.all(hostsOf[site.layout].map((name) => site.create(name)));
  const stop = (host: Host) => assertStops(host, bootScript(host.name), exit.refused, "restore-needed");
  for (const message of await Promise.all(hosts.map(stop)))
    assert.match(message, /holdfast restore --to latest --as-first/);
  const east = site.host("east");
  await east.run(`${installCommand("east")} --alone`);
  assert.equal((await east.attempt(installCommand("east"))).code, exit.refused);
  await east.run("holdfast restore --to latest --as-first");
  await Promise.all(hosts.map((host) => host.run(bootScript(host.name))));
  await site.untilProtected();
  assert.equal((await east.attempt(`${installCommand("east")} --alone`)).code, exit.refused);
  assert.equal(await query("select answer from kept"), "42");
}
