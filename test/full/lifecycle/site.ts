/** The hosts of the installation, and what an operator does in more than one guide. */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { Document, parseAllDocuments } from "yaml";
import type { StatusView } from "../../../src/core/model/status.ts";
import { Application } from "./application.ts";
import { debian, Host } from "./host.ts";

export const addresses = { west: "10.1.0.5", central: "10.2.0.5", north: "10.3.0.5", "west-b": "10.1.1.5" };
export type Name = keyof typeof addresses;
export const currentPackage = "/share/current.deb";
/** The version of PostgreSQL that the hosts' Debian offers. */
export const packagedMajor: number = debian === 12 ? 15 : 17;
export const secrets = "/etc/holdfast/secrets";

interface RestorePoint {
  readonly time: string;
  readonly major: number;
  readonly acknowledged: readonly number[];
}

export class Site {
  readonly application = new Application([addresses.west, addresses.central]);
  /** The hosts that have joined, whether on or off. */
  readonly hosts = new Map<string, Host>();
  /** The package that new hosts install. */
  package = currentPackage;
  /** What the steps so far have set up, and the checks therefore expect. */
  readonly expected = {
    major: packagedMajor,
    destinations: [] as readonly string[],
    hasSingleton: false,
    isHardened: true,
  };
  beforeUpgrade: RestorePoint | null = null;

  /** The present, and what a restore to it must contain. */
  restorePoint(): RestorePoint {
    const acknowledged = [...this.application.acknowledged];
    return { time: new Date(Date.now() + 1).toISOString(), major: this.expected.major, acknowledged };
  }

  host(name: string): Host {
    return this.hosts.get(name) ?? assert.fail(`${name} has not joined`);
  }

  get running(): readonly Host[] {
    return [...this.hosts.values()].filter((host) => host.isOn);
  }

  get databaseHosts(): readonly Host[] {
    return this.running.filter(({ name }) => name !== "north");
  }

  /** A running database host, for commands that work on any. */
  get any(): Host {
    return this.databaseHosts[0] ?? assert.fail("no database host is on");
  }

  async onDatabaseHosts(command: string): Promise<void> {
    await Promise.all(this.databaseHosts.map((host) => host.run(command)));
  }

  async status(): Promise<StatusView> {
    return JSON.parse(await this.any.read("holdfast status --json")) as StatusView;
  }

  async primary(): Promise<Host> {
    const { dataStores } = await this.status();
    return this.host(dataStores[0]?.primary?.member.replace("pg-", "") ?? "");
  }

  /** Boots a new host with the package installed. */
  async provision(name: Name): Promise<Host> {
    const host = new Host(name, addresses[name]);
    await host.boot();
    await host.run(`apt-get update -qq; apt-get install -qq ${this.package}`);
    return host;
  }

  async invite(name: Name): Promise<string> {
    return joinCommands(await this.any.run(`holdfast invite ${name}`))[0] ?? "";
  }

  async join(host: Host, command: string | undefined): Promise<void> {
    await host.run(`${command} --install`);
    this.hosts.set(host.name, host);
  }

  /** Edits the documents of the running topology, and applies them. */
  async apply(edit: Edit): Promise<void> {
    writeFileSync("share/next.yaml", edited(await this.any.read("holdfast apply --print"), edit));
    await this.any.run("holdfast apply /share/next.yaml");
  }

  async logIn(user: string): Promise<void> {
    const passwords = JSON.parse(await this.any.read(`cat ${secrets}/postgres.json`)) as Record<
      string,
      string
    >;
    this.application.login = { user, password: passwords[user] ?? "" };
  }

  sql(text: string): Promise<readonly unknown[]> {
    return this.application.query(this.any.address, text);
  }
}

type Edit = (named: (name: string) => Document, all: Document[]) => void;

export function edited(topology: string, edit: Edit): string {
  const all: Document[] = parseAllDocuments(topology);
  edit((name) => all.find((one) => one.getIn(["metadata", "name"]) === name) ?? assert.fail(name), all);
  return all.map((one) => one.toString({ directives: true })).join("");
}

/** Adds west-b, with a member and an edge. `first`: the address of west. */
export function addSecondHost(first: string, address: string): Edit {
  const placement = { region: "west", host: "west-b" };
  return (named, all) => {
    named("west").deleteIn(["spec", "agent"]);
    named("west").setIn(
      ["spec", "hosts"],
      [
        { name: "west", zone: "a", agent: `${first}:7400` },
        { name: "west-b", zone: "b", agent: `${address}:7400` },
      ],
    );
    named("shop-db").addIn(["spec", "members"], {
      ...placement,
      name: "pg-west-b",
      address: `${address}:7434`,
      gate: `${address}:7433`,
      dataDir: "/var/lib/holdfast/pg-west-b",
    });
    const spec = {
      ...placement,
      tcp: { "shop-db": `${address}:7432` },
      admin: `${address}:7401`,
      stateDir: "/var/lib/holdfast/edge",
    };
    all.push(
      new Document({ apiVersion: "holdfast/v1", kind: "Edge", metadata: { name: "edge-west-b" }, spec }),
    );
  };
}

export function joinCommands(output: string): readonly string[] {
  return output.match(/holdfast join [^\s"]{30,}/g) ?? [];
}

/** Queries the member of a host as the superuser, bypassing the edge and the agent. */
export function queryMember(host: Host, sql: string): Promise<string> {
  const state = `/var/lib/holdfast/pg-${host.name}.holdfast`;
  const psql = "/opt/holdfast-postgres/18/bin/psql";
  return host.read(
    `cd /; runuser -u postgres -- ${psql} -Atw -h ${state}/socket -p 7434 -U holdfast shop -c "${sql}"`,
  );
}
