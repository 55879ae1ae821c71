/** Three regions that are started with the guide's commands, each in the version that it currently runs. */
import { execFile } from "node:child_process";
import { existsSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { killTree, loadOrMakeSecrets, openStore } from "../../src/adapters/adapters.ts";
import { terminateServer } from "../../src/adapters/postgres/server/process/terminate.ts";
import { timing } from "../../src/core/machine/timing.ts";
import type { Topology } from "../../src/core/model/topology.ts";
import { programFile } from "../../src/host/program-file.ts";
import { untilRedundant } from "../../src/lab/drill.ts";
import { etcdArguments } from "../../src/lab/etcd-arguments.ts";
import { dataStoreName, type LabLayout, type RegionLayout } from "../../src/lab/layout.ts";
import type { ClientLocation } from "../../src/lab/load/client.ts";
import { type LabState, writeState } from "../../src/lab/net/state-file.ts";
import { Observer } from "../../src/lab/observer.ts";
import { LabProcess, type Role } from "../../src/lab/process.ts";
import { type Reaper, startReaper } from "../../src/lab/reaper-process.ts";
import type { Checkout } from "./checkout.ts";

const redundantWithinMs = 180_000;

export class MixedSystem {
  readonly layout: LabLayout;
  readonly #topology: Topology;
  readonly #signal: AbortSignal;
  readonly #processes = new Map<string, LabProcess>();
  readonly #on = new Map<string, Checkout>();
  #observer: Observer | null = null;
  /** Stops everything if this process is killed. */
  #reaper: Reaper | null = null;

  constructor(layout: LabLayout, topology: Topology, signal: AbortSignal) {
    this.layout = layout;
    this.#topology = topology;
    this.#signal = signal;
  }

  get observer(): Observer {
    if (!this.#observer) throw new Error("nothing was started yet");
    return this.#observer;
  }

  get primary(): RegionLayout {
    const holder = this.observer.seen.leases.get(dataStoreName)?.holder;
    const found = this.layout.regions.find(({ member }) => member?.name === holder);
    if (!found) throw new Error(`nobody leads ${dataStoreName}`);
    return found;
  }

  versionOf({ name }: RegionLayout): Checkout | undefined {
    return this.#on.get(name);
  }

  async start(version: Checkout): Promise<void> {
    const { regions, profile, secretsDir } = this.layout;
    for (const { dir } of regions) mkdirSync(join(dir, "logs"), { recursive: true });
    this.#writeState();
    this.#reaper = startReaper(this.#stateFile, "", "");
    if (this.#topology.store.kind === "etcd") {
      const member = ({ name, dir, host, ports }: RegionLayout) => ({
        name,
        dataDir: join(dir, "etcd"),
        client: `http://${host}:${ports.etcdClient}`,
        peer: `http://${host}:${ports.etcdPeer}`,
      });
      for (const region of regions) {
        const args = etcdArguments(member(region), regions.map(member), profile);
        this.#run(region, "etcd", args, "serving client traffic", {}, "etcd");
      }
    }
    // A single process of the initial version creates the secrets, as the guide says.
    const [first] = regions as [RegionLayout];
    await this.#startAgent(first, version);
    while (!existsSync(join(secretsDir, "postgres.json")))
      await pause(50, undefined, { signal: this.#signal });
    await Promise.all(regions.map((region) => this.startRegion(region, version)));
    const { storeTimeoutMs } = timing(this.#topology.profile);
    this.#observer = new Observer(await openStore(this.#topology, secretsDir, storeTimeoutMs));
    await this.untilRedundant();
  }

  async startRegion(region: RegionLayout, version: Checkout): Promise<void> {
    const { member } = region;
    this.#on.set(region.name, version);
    const started = [this.#command(region, version, "edge", ["edge", "run"], "edge-started")];
    if (member)
      started.push(
        this.#command(region, version, "fencer", ["fencer", "--member", member.name], '"ready":true'),
      );
    await Promise.all(started.map((one) => one.ready(this.#signal)));
    await this.#startAgent(region, version);
    this.#startService(region);
  }

  /**
   * Follows the guide: a primary switches over first. Then the agent stops, which leaves its standby running,
   * then the fencer, and the edge, whose clients move to another one.
   */
  async replace(region: RegionLayout, version: Checkout): Promise<void> {
    if (this.primary === region) await this.handOver(region);
    await this.restart(region, version);
    await this.untilRedundant();
  }

  async restart(region: RegionLayout, version: Checkout): Promise<void> {
    for (const role of ["service", "agent", "fencer", "edge"] as const) await this.#end(region, role);
    await this.startRegion(region, version);
  }

  async handOver(from: RegionLayout): Promise<void> {
    const to = this.layout.regions.find((region) => region !== from && region.member);
    const asked = await this.ask(from, "switchover", dataStoreName, "--to", String(to?.name));
    if (asked.code !== 0) throw new Error(`no switchover to ${to?.name}: ${asked.output}`);
    await this.untilRedundant();
  }

  /** Simulates a power cut, after which the region returns with the same version. */
  async killAndReturn(region: RegionLayout): Promise<void> {
    const { epoch = 0 } = this.observer.seen.leases.get(dataStoreName) ?? {};
    const ended = (["service", "agent", "fencer", "edge"] as const).map((role) => {
      const one = this.#processes.get(`${role} ${region.name}`);
      one?.kill("SIGKILL");
      return one?.gone();
    });
    await Promise.all([...ended, this.#endPostgres(region)]);
    await this.observer.until(
      "another primary",
      60_000,
      ({ leases }) => {
        const lease = leases.get(dataStoreName);
        return lease?.phase === "committed" && lease.epoch > epoch;
      },
      this.#signal,
    );
    await this.startRegion(region, this.#on.get(region.name) as Checkout);
    await this.untilRedundant();
  }

  untilRedundant(): Promise<void> {
    return untilRedundant(this.observer, this.#topology, redundantWithinMs, this.#signal);
  }

  /** Runs a CLI command in the version of `region`, against its agent. */
  ask(region: RegionLayout, command: string, ...args: readonly string[]) {
    return this.askWith(this.#on.get(region.name) as Checkout, command, ...args, "--agent", region.name);
  }

  /** Runs a CLI command in another version, against any agent. */
  askWith({ folder }: Checkout, command: string, ...args: readonly string[]) {
    const { topologyFile, secretsDir } = this.layout;
    const connection = ["--topology", topologyFile, "--token-file", join(secretsDir, "token")];
    return new Promise<{ readonly code: number; readonly output: string }>((resolve) => {
      execFile(
        process.execPath,
        [join(folder, "src/cli/cli.ts"), command, ...args, ...connection],
        { timeout: 90_000, env: { ...process.env, NO_COLOR: "1", NODE_NO_WARNINGS: "1" } },
        (error, stdout, stderr) =>
          resolve({ code: error ? Number(error.code ?? 1) : 0, output: `${stdout}${stderr}`.trim() }),
      );
    });
  }

  pidOf({ name }: RegionLayout, role: Role): number {
    const pid = this.#processes.get(`${role} ${name}`)?.pid;
    if (!pid) throw new Error(`no ${role} runs in ${name}`);
    return pid;
  }

  placesOf(): ClientLocation[] {
    const edges = this.layout.regions.map(({ name, ports }) => ({
      name,
      url: `http://127.0.0.1:${ports.edge}`,
    }));
    return edges.map((own) => ({
      name: own.name,
      edges: [own.url, ...edges.filter((edge) => edge !== own).map(({ url }) => url)],
    }));
  }

  databaseUrl(port: number): string {
    const { postgres } = loadOrMakeSecrets(this.layout.secretsDir);
    return `postgres://app:${encodeURIComponent(postgres.app)}@127.0.0.1:${port}/orders`;
  }

  /** Processes that exited unexpectedly. */
  get restarts(): readonly string[] {
    return [...this.#processes].filter(([, { crashes }]) => crashes.length > 0).map(([name]) => name);
  }

  async close(): Promise<void> {
    await this.#observer?.close();
    const all = [...this.#processes.values()];
    const end = (...roles: readonly Role[]) =>
      Promise.all(all.filter(({ spec }) => roles.includes(spec.role)).map((one) => one.end(3000)));
    await end("service", "agent");
    await Promise.all(
      this.layout.regions.map(async ({ member }) => member && terminateServer(member.dataDir)),
    );
    await end("edge", "fencer", "etcd");
    this.#reaper?.dismiss();
  }

  get #stateFile(): string {
    return join(this.layout.root, "state.json");
  }

  #writeState(): void {
    const members = this.layout.regions.flatMap(({ member }) => (member ? [member] : []));
    const processes = [...this.#processes.values()].flatMap(({ pid }) => (pid === null ? [] : [{ pid }]));
    writeState(this.#stateFile, { schema: 1, members, processes } as unknown as LabState);
  }

  async #startAgent(region: RegionLayout, version: Checkout): Promise<void> {
    this.#on.set(region.name, version);
    const settings = ["--pg-setting", "dynamic_shared_memory_type=mmap"];
    await this.#command(region, version, "agent", ["agent", ...settings], "agent-started").ready(
      this.#signal,
    );
  }

  #startService(region: RegionLayout): void {
    if (!region.member) return;
    this.#run(region, "service", [programFile("examples/orders/main.ts")], "listening", {
      HOST: region.host,
      PORT: String(region.ports.service),
      REGION: region.name,
      DATABASE_URL: this.databaseUrl(region.ports.edgeTcp),
      DATABASE_URL_READ: this.databaseUrl(region.ports.postgres),
    });
  }

  #command(
    region: RegionLayout,
    { folder }: Checkout,
    role: Role,
    command: readonly string[],
    readyText: string,
  ): LabProcess {
    const { topologyFile, secretsDir } = this.layout;
    const place = [
      "--topology",
      topologyFile,
      "--region",
      region.name,
      "--state-dir",
      join(region.dir, "state"),
    ];
    const secrets = role === "fencer" ? [] : ["--secrets-dir", secretsDir];
    return this.#run(
      region,
      role,
      [join(folder, "src/cli/cli.ts"), ...command, ...place, ...secrets],
      readyText,
    );
  }

  #run(
    region: RegionLayout,
    role: Role,
    args: readonly string[],
    readyText: string,
    env: Readonly<Record<string, string>> = {},
    command = process.execPath,
  ): LabProcess {
    const name = `${role} ${region.name}`;
    const running = this.#processes.get(name);
    if (running?.pid) return running;
    const logFile = join(region.dir, "logs", `${role}.log`);
    const own = { TMPDIR: this.layout.root, ...env };
    const one = new LabProcess({
      name,
      role,
      region: region.name,
      command,
      args,
      env: own,
      logFile,
      readyText,
    });
    this.#processes.set(name, one);
    one.start();
    this.#writeState();
    return one;
  }

  async #end(region: RegionLayout, role: Role): Promise<void> {
    await this.#processes.get(`${role} ${region.name}`)?.end(15_000);
  }

  async #endPostgres({ member }: RegionLayout): Promise<void> {
    if (!member) return;
    const { dataDir } = member;
    await killTree({ dataDir, pidFile: join(dataDir, "postmaster.pid") }, AbortSignal.timeout(10_000));
  }
}
