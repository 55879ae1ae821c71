/** An installation of three hosts that an earlier release sets up and uses, so that its own code writes everything that it stores. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { copyFileSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { generateX25519Identity } from "age-encryption";
import pg from "pg";
import type { Checkout } from "../../bench/upgrade/checkout.ts";
import { openDestination, planRestore, readCatalogue } from "../../src/adapters/adapters.ts";
import { isOlder } from "../../src/core/model/version.ts";
import { Hosts, tokensIn } from "../cli/hosts.ts";
import { holdfast } from "../cli/run.ts";
import { eventually } from "../eventually.ts";

const addresses = { west: "127.0.41.1", east: "127.0.41.2", north: "127.0.41.3" } as const;
export const members = ["pg-west", "pg-east"];
type Host = keyof typeof addresses;

/** The table `kept` has the numbers up to this one. The second half is written after the first backup and a switchover. */
export const rowCount = 200;

export class Installation extends Hosts<Host> {
  readonly topologyFile = join(this.configDir("west"), "holdfast.yaml");
  readonly secretsDir = join(this.configDir("west"), "secrets");
  readonly #version: string;
  readonly #stops: (() => void)[] = [];

  constructor({ folder, version }: Checkout) {
    super(addresses);
    this.#version = version;
    this.command = [process.execPath, join(folder, "src/cli/cli.ts")];
  }

  /** Leaves the hosts running, with the primary in `east`. */
  async use(): Promise<void> {
    const reason = this.#since("0.4.0") ? "--reason" : "--why";
    await (this.#since("0.2.0") ? this.#initAndJoin() : this.#startByHand());
    await this.#eventuallySql("create table if not exists kept (n int primary key)");
    await this.sql(`insert into kept select generate_series(1, ${rowCount / 2})`);
    if (this.#since("0.2.0")) await this.#applyChange();
    else await this.#retried("backup", "take", "--folder", "backups", "--secrets-dir", this.secretsDir);
    await this.#retried("switchover", "--to", "east", reason, "new kernel");
    await this.#eventuallySql("select");
    await this.sql(`insert into kept select generate_series(${rowCount / 2 + 1}, ${rowCount})`);
    if (!this.#since("0.2.0")) return;
    if (this.#since("0.9.0")) await this.#retried("backup", "now");
    if (this.#since("0.3.0")) {
      await this.run("plan", "run", "leave", "west", "--planned", reason, "new memory");
      await this.#awaitArchive();
      await this.run("kit", "shop.kit", "--secrets-dir", this.secretsDir);
    } else await this.run("drain", "west", "--reason", "new memory");
    await this.run("undrain", "west");
    const users = this.#since("0.4.0") ? ["auth", "users"] : ["people"];
    await this.run(...users, "add", "on-call", "--role", "admin");
  }

  /** Runs a command on `west`, and returns its output. */
  async run(...args: readonly string[]): Promise<string> {
    const { home: cwd, command } = this;
    const env = { HOLDFAST_TOPOLOGY: this.topologyFile, HOLDFAST_TOKEN_FILE: join(this.secretsDir, "token") };
    const { code, stdout, stderr } = await holdfast(args, { cwd, command, env });
    assert.equal(code, 0, `holdfast ${args.join(" ")}: ${stderr}${stdout}`);
    return stdout;
  }

  async sql(text: string): Promise<pg.QueryResultRow[]> {
    const edge = this.#since("0.2.0")
      ? { host: addresses.west, port: 7432 }
      : { host: "127.0.0.1", port: 8112 };
    const client = new pg.Client({
      ...edge,
      user: "app",
      password: this.#passwords().app,
      database: this.#database(),
    });
    await client.on("error", () => undefined).connect();
    return (await client.query(text).finally(() => client.end())).rows;
  }

  override end(): Promise<void> {
    for (const stop of this.#stops) stop();
    return super.end(members);
  }

  #since = (version: string) => !isOlder(this.#version, version);
  #database = () => (this.#since("0.2.0") ? "shop" : "orders");
  #passwords = () => JSON.parse(readFileSync(join(this.secretsDir, "postgres.json"), "utf8"));
  #eventuallySql = (text: string) => succeeds(() => this.sql(text));
  #retried = (...args: readonly string[]) => succeeds(() => this.run(...args));

  async #initAndJoin(): Promise<void> {
    for (const host of [addresses.west, addresses.east])
      createServer((_request, response) => response.end())
        .listen(8080, host)
        .unref();
    const regions = `--region west=${addresses.west} --region east=${addresses.east} --witness north=${addresses.north}`;
    const started = await this.on(
      "west",
      ...`init --name shop --here west --service 8080 ${regions}`.split(" "),
    );
    assert.equal(started.code, 0, started.stderr);
    for (const [host, token] of tokensIn(started)) {
      const { code, stderr } = await this.on(host as Host, "join", token);
      assert.equal(code, 0, stderr);
    }
  }

  /** 0.1.0 has no `init`. Its example runs on one machine, here with SQLite as the control store. */
  async #startByHand(): Promise<void> {
    const [node = "", cli = ""] = this.command ?? [];
    const text = readFileSync(join(cli, "../../../examples/topologies/two-regions-and-witness.yaml"), "utf8")
      .replace(/^ {4}etcd:.*\n(.*\n)*?.*endpoints.*/m, "    embedded: { path: ../state/store.sqlite }")
      .replace(/\.\/(data|state)\//g, "../state/")
      .replace(
        /eu-west|eu-witness|(eu-)?central/g,
        (name) => ({ "eu-west": "west", "eu-witness": "north" })[name] ?? "east",
      );
    mkdirSync(this.configDir("west"), { recursive: true });
    mkdirSync(this.stateDir("west"));
    writeFileSync(this.topologyFile, text);
    const start = (host: Host, ...args: readonly string[]) => {
      const place = ["--topology", this.topologyFile, "--region", host, "--state-dir", this.stateDir(host)];
      const child = spawn(node, [cli, ...args, ...place], { stdio: "ignore" });
      this.#stops.push(() => child.kill());
    };
    for (const host of ["west", "east", "north"] as const) {
      start(host, "agent", "--secrets-dir", this.secretsDir);
      // The first agent creates the secrets.
      await succeeds(async () => this.#passwords());
      if (host === "north") continue;
      start(host, "fencer", "--member", `pg-${host}`);
      start(host, "edge", "run", "--secrets-dir", this.secretsDir);
    }
  }

  /** Without the templates and the catalog's comments, a backup has less than half the size. */
  async #shrink(): Promise<void> {
    const dataDir = join(this.stateDir("west"), "pg-west");
    const [, , , port, host] = readFileSync(join(dataDir, "postmaster.pid"), "utf8").split("\n");
    for (const database of ["postgres", this.#database()]) {
      const client = new pg.Client({
        host,
        port: Number(port),
        user: "holdfast",
        password: this.#passwords().admin,
        database,
      });
      await client.connect();
      await client.query("update pg_database set datistemplate = false; delete from pg_description");
      for (const name of ["template0", "template1"]) await client.query(`drop database if exists ${name}`);
      for (const sql of ["vacuum full", "select pg_switch_wal()", "checkpoint"]) await client.query(sql);
      await client.end();
    }
  }

  /** Stores a signed topology, which adds an encrypted archive. */
  async #applyChange(): Promise<void> {
    if (this.#since("0.3.0")) await this.#shrink();
    let text = readFileSync(this.topologyFile, "utf8").replace("mode: auto", "mode: approve");
    if (this.#since("0.3.0")) {
      const [path, keyFile] = [join(this.home, "archive"), join(this.home, "archive.key")];
      mkdirSync(path, { mode: 0o711 });
      writeFileSync(keyFile, `${await generateX25519Identity()}\n`, { mode: 0o600 });
      const places = [{ name: "near", to: { folder: { region: "west", path } } }];
      const archive = { places, keyFile, ...(this.#since("0.9.0") && { fullBackupEvery: "7d" }) };
      text = text.replace(/^kind: DataStore\n[\s\S]*?^spec:\n/m, `$&  archive: ${JSON.stringify(archive)}\n`);
    }
    writeFileSync(join(this.home, "next.yaml"), text);
    await this.#retried("apply", "next.yaml", "--yes");
    copyFileSync(join(this.home, "next.yaml"), this.topologyFile);
    if (this.#since("0.3.0"))
      await succeeds(async () => assert.ok((await readCatalogue(archiveIn(this.home), within())).backups[0]));
  }

  async #awaitArchive(): Promise<void> {
    const at = Date.now();
    await succeeds(async () => {
      await this.sql("create table last (); drop table last");
      const { stop } = await planRestore(archiveIn(this.home), null, within());
      assert.ok(at < Date.parse(stop.lastCommitAt ?? ""));
    });
  }
}

export function archiveIn(home: string) {
  const to = { kind: "folder", region: "west", path: join(home, "archive") } as const;
  return openDestination({ name: "near", to }, "shop-db", join(home, "archive.key"));
}

const within = () => AbortSignal.timeout(30_000);

export async function succeeds(attempt: () => Promise<unknown>): Promise<void> {
  let failure: unknown;
  const hasSucceeded = () =>
    attempt().then(
      () => true,
      (error) => {
        failure = error;
        return false;
      },
    );
  await eventually(() => String(failure), 90_000, hasSucceeded, 1000);
}
