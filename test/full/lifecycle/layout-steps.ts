/** What an operator does with each layout, by docs/guide/choose-a-layout.md. Every step begins with the primary in west. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import pg from "pg";
import { type Document, parseAllDocuments } from "yaml";
import { probeListener } from "../../../src/adapters/adapters.ts";
import { exit } from "../../../src/cli/exit.ts";
import type { Layout } from "../../../src/core/config/starter.ts";
import { urlOf } from "../../../src/core/model/address.ts";
import { Terminal } from "../../cli/terminal.ts";
import { addresses, bridge, type LayoutSite } from "./layout-site.ts";
import { joinCommands, secrets } from "./site.ts";
import { within } from "./within.ts";

type Step = (site: LayoutSite) => Promise<void>;

export const steps: Readonly<Record<string, Step>> = {
  host: loseHost,
  home: loseHome,
  remote: loseRegion("east"),
  witness: loseRegion("north"),
  offers,
  "ipv6-firewall": firewall,
  "to-zones": moveToZones,
  cut: cutSites,
  disaster,
  "move-votes": moveVotes,
};

export const defaultSteps: Readonly<Record<Layout, readonly string[]>> = {
  synchronous: ["home", "remote", "witness", "offers", "to-zones"],
  zones: ["host", "remote", "witness", "home"],
  "two-regions": ["host", "remote", "cut", "disaster", "move-votes"],
};

const zones = ["west", "west-b", "west-c"] as const;
const east = `--region east=${addresses.east}`;
const witness = `--witness north=${addresses.north}`;
const home = `--region west=${zones.map((name) => addresses[name]).join(",")}`;
const offered = "--archive /srv/archive --pager slack=/share/slack-url";
const setups = {
  synchronous: {
    hosts: ["west", "east", "north"],
    options: `--region west=${addresses.west} ${east} ${witness} ${offered}`,
  },
  zones: { hosts: [...zones, "east", "north"], options: "" },
  "two-regions": { hosts: [...zones, "east"], options: `--layout two-regions ${home} ${east}` },
} as const;

let pages = 0;

export async function install(site: LayoutSite): Promise<void> {
  const { hosts, options } = setups[site.layout];
  createServer((_, response) => response.end("ok", () => pages++)).listen(9001, bridge);
  writeFileSync("share/slack-url", `${urlOf({ host: bridge, port: 9001 })}/hook\n`);
  await site.provision(hosts);
  const startedAt = performance.now();
  using terminal = options === "" ? new Terminal("holdfast init", site.host("west").prefix) : null;
  const output = terminal
    ? await answerQuestions(terminal)
    : await site.host("west").run(`holdfast init --name shop --mode approve --install ${options}`);
  const loss = /^ {2}west lost +(?:no write is lost|at most the last (\d+) s)/m.exec(output);
  const [, seconds = 0] = loss ?? assert.fail("init did not print the possible loss");
  site.regionLossMs = 1000 * Number(seconds);
  const commands = joinCommands(output);
  await Promise.all(hosts.slice(1).map((name, index) => site.host(name).run(`${commands[index]} --install`)));
  if (options.includes(offered)) await site.host("east").run("install -d -o postgres /srv/archive");
  await site.untilProtected();
  if (terminal) assert.equal(await terminal.exitCode(), 0);
  console.log(output.slice(output.indexOf("The layout")).split("\n\n")[0]);
  console.log(
    `${site.layout}: ${Math.round((performance.now() - startedAt) / 1000)} s from init to protection`,
  );
}

/** Installs the layout zones without options. Resolves with the output so far, while `init` waits for the other hosts. */
async function answerQuestions(terminal: Terminal): Promise<string> {
  await terminal.answer([
    [/Name of your service/, "shop"],
    [/Layout \[/, "zones"],
    [/Region of this host \[west\]/, ""],
    [/address at which/, ""],
    [/two other zones/, `${addresses["west-b"]}, ${addresses["west-c"]}`],
    [/second region/, "east"],
    [/address of its host/, addresses.east],
    [/third region/, "north"],
    [/address of its host/, addresses.north],
    ...[/database\?/, /RPO/, /approval/, /Port/, /stale reads/, /Replay/, /Archive/, /Pager/].map(
      (question) => [question, ""] as const,
    ),
    [/Install this layout\?/, ""],
    [/Programs are missing/, ""],
  ]);
  return terminal.until(/Ctrl-C ends only this view/, 300);
}

/** docs/reference/hosts.md. All later steps run behind these rules. */
async function firewall(site: LayoutSite): Promise<void> {
  const reachesEtcd = async () => (await probeListener({ host: addresses.west, port: 2379 }, "tcp", 2000)).ok;
  assert.equal(await reachesEtcd(), true);
  for (const host of site.running) {
    host.setFirewall(await host.run(`holdfast config firewall --clients ${bridge}`));
    await host.run("ip neighbour flush all");
  }
  assert.equal(await reachesEtcd(), false);
}

async function offers(site: LayoutSite): Promise<void> {
  const before = pages;
  await site.host("north").run("test -s /etc/holdfast/secrets/on-call-slack");
  await site.host("east").run("holdfast incident notify on-call");
  await within(30, () => assert.ok(before < pages));
  await within(120, async () => assert.ok((await site.status("east")).archives?.[0]?.from));
}

/** Approves the failover, and waits for a primary on a host that `isExpected`. */
async function approve(
  site: LayoutSite,
  host: string,
  isExpected: (primary: string) => boolean,
): Promise<void> {
  await within(90, async () => assert.ok((await site.status(host)).dataStores[0]?.asks));
  await site.host(host).run("holdfast approve shop-db --reason 'the primary is gone'");
  await within(60, async () => assert.ok(isExpected((await site.primary(host)) ?? "")));
}

async function failBack(site: LayoutSite): Promise<void> {
  await site.untilProtected();
  await site.underWrites("failback", "east", 0, () =>
    site.host("east").run("holdfast failback --reason 'west is back'"),
  );
  assert.match((await site.primary("east")) ?? "", /^west/);
}

async function loseHost(site: LayoutSite): Promise<void> {
  const lost = (await site.primary("east")) ?? "";
  const neighbour = zones.find((name) => name !== lost) ?? "";
  await site.underWrites("host lost", neighbour, 0, async () => {
    await site.host(lost).cutPower();
    await approve(site, neighbour, (primary) => primary !== lost && primary.startsWith("west"));
  });
  await site.host(lost).boot();
}

function loseRegion(region: string): Step {
  return async (site) => {
    const { primaries, pauseMs } = await site.underWrites(`${region} lost`, "west", 0, async () => {
      await site.host(region).cutPower();
      // Longer than the RPO, the lease, and the withdrawal of a standby.
      await sleep(15_000);
    });
    assert.equal(new Set(primaries).size, 1);
    assert.ok(pauseMs < 14_000, "writes waited for the lost region");
    await site.host(region).boot();
  };
}

const cutPowerAtHome = (site: LayoutSite) => Promise.all(site.hostsIn("west").map((host) => host.cutPower()));
const bootHome = (site: LayoutSite) => Promise.all(site.hostsIn("west").map((host) => host.boot()));

async function loseHome(site: LayoutSite): Promise<void> {
  await site.underWrites("west lost", "east", site.regionLossMs, async () => {
    await cutPowerAtHome(site);
    await approve(site, "east", (primary) => primary === "east");
  });
  await bootHome(site);
  await failBack(site);
}

/** The planned move, and a cut between the sites while the primary is remote. Clients reach both sides throughout. */
async function cutSites(site: LayoutSite): Promise<void> {
  const remote = site.host("east");
  await site.underWrites("planned move", "west", 0, () =>
    remote.run("holdfast switchover --to east --reason 'planned move'"),
  );
  await site.untilProtected();
  await site.underWrites("cut", "west", site.regionLossMs, async () => {
    await remote.run("ip route add blackhole 10.1.0.0/16");
    await approve(site, "west", (primary) => primary.startsWith("west"));
    await sleep(5000);
    await remote.run("ip route delete blackhole 10.1.0.0/16");
  });
}

/** The home region is lost, the remote one serves reads and then recovers, and the home region returns. */
async function disaster(site: LayoutSite): Promise<void> {
  const remote = site.host("east");
  await site.underWrites("west lost", "east", site.regionLossMs, async () => {
    await cutPowerAtHome(site);
    const url = await site.urlAt("east");
    await within(60, async () => {
      const client = new pg.Client({ connectionString: url, connectionTimeoutMillis: 20_000 }).on(
        "error",
        () => {},
      );
      await client.connect();
      const { rows } = await client
        .query("select pg_is_in_recovery() as standby from ledger limit 1")
        .finally(() => void client.end());
      assert.deepEqual(rows, [{ standby: true }]);
    });
    const risks = await remote.run("holdfast server store recover --dry-run");
    assert.match(risks, /the RPO is 5 s/);
    assert.doesNotMatch(risks, /no complete copy/);
    await remote.run(
      `holdfast server store recover --confirm-off ${zones.join(",")} --reason 'west is destroyed'`,
    );
  });
  const { primaries } = await site.underWrites("west returns", "east", 0, async () => {
    await bootHome(site);
    for (const host of site.hostsIn("west")) await host.run("holdfast join");
    await remote.run("holdfast join");
  });
  assert.deepEqual(new Set(primaries), new Set(["pg-east"]));
  assert.notEqual((await remote.attempt("systemctl is-active holdfast-etcd")).code, 0);
  await failBack(site);
  await site.untilProtected();
  await loseRegion("east")(site);
}

/** From the layout synchronous to the layout zones, while clients write. */
async function moveToZones(site: LayoutSite): Promise<void> {
  const added = ["west-b", "west-c"] as const;
  const west = site.host("west");
  const command = `holdfast config apply --layout zones ${home}`;
  const { primaries, errors } = await site.underWrites("move to zones", "west", 0, async () => {
    const provisioned = site.provision(added);
    await west.run(command);
    assert.equal((await west.attempt(command)).code, exit.refused, "the new hosts have no copy yet");
    await provisioned;
    const join = async (name: string) =>
      site.host(name).run(`${joinCommands(await west.run(`holdfast invite ${name}`))[0]} --install`);
    await Promise.all(added.map(join));
    await west.run(command);
    await within(60, async () => {
      const { dataStores } = await site.status("west");
      assert.deepEqual(dataStores[0]?.durable.standbys.toSorted(), ["pg-west-b", "pg-west-c"]);
    });
  });
  assert.deepEqual({ primaries, errors }, { primaries: ["pg-west"], errors: [] });
  site.regionLossMs = 5000;
}

/** A planned move after which the former home region can be switched off, and the same move back. */
async function moveVotes(site: LayoutSite): Promise<void> {
  await site.underWrites("votes move", "east", 0, async () => {
    await site.host("east").run("holdfast switchover --to east --reason 'planned move'");
    await moveHome(site, "west", "east");
    await cutPowerAtHome(site);
    await sleep(10_000);
  });
  await bootHome(site);
  await site.untilProtected();
  await site.underWrites("votes return", "west", 0, () => moveHome(site, "east", "west"));
  await failBack(site);
}

async function moveHome(site: LayoutSite, from: string, to: string): Promise<void> {
  const field = ["spec", "store", "etcd", "endpoints"];
  const endpointsOf = (region: string) =>
    site.hostsIn(region).map(({ address }) => `https://${address}:2379`);
  await apply(site, (named) => named("shop").setIn(field, [...endpointsOf(from), ...endpointsOf(to)]));
  for (const host of site.hostsIn(to)) await host.run("holdfast join");
  await apply(site, (named) => {
    named(to).deleteIn(["spec", "votes"]);
    named(from).setIn(["spec", "votes"], false);
    named("shop").setIn(field, endpointsOf(to));
  });
  await Promise.all(site.hostsIn(from).map((host) => host.run("systemctl disable --now holdfast-etcd")));
  const tls = `--cacert ${secrets}/etcd-ca.pem --cert ${secrets}/etcd-cert.pem --key ${secrets}/etcd-key.pem`;
  const members = await site.host(to).read(`etcdctl --endpoints ${endpointsOf(to)[0]} ${tls} member list`);
  assert.equal(members.split("\n").length, endpointsOf(to).length, members);
}

/** Edits the documents of the running topology, and applies them. */
async function apply(site: LayoutSite, edit: (named: (name: string) => Document) => void): Promise<void> {
  const host = site.host("east");
  const all: Document[] = parseAllDocuments(await host.read("holdfast config apply --print"));
  edit((name) => all.find((one) => one.getIn(["metadata", "name"]) === name) ?? assert.fail(name));
  writeFileSync("share/next.yaml", all.map((one) => one.toString({ directives: true })).join(""));
  await host.run("holdfast config apply /share/next.yaml");
}
