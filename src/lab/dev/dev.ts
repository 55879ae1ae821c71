/**
 * Runs a user's service in three regions on this machine, for failure drills.
 *
 * The first region starts alone, so that migrations run only once. The others start when it responds.
 */

import { randomBytes } from "node:crypto";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { LeaseRecord } from "../../core/model/record.ts";
import { regionOf as regionIn, type Topology } from "../../core/model/topology.ts";
import { untilRedundant } from "../drill.ts";
import { mountMemberDisks } from "../hung-disk.ts";
import { Observer } from "../observer.ts";
import { openSession } from "../sql-session.ts";
import { World } from "../world.ts";
import { adviceOn, isLockError } from "./advice.ts";
import { commandExists, variableOf, argvOf as wordsOfCommand } from "./command.ts";
import { type Login, urlOf } from "./database-variables.ts";
import { loadDump } from "./dump.ts";
import { additionalDatabases, type DevLayout } from "./layout.ts";
import { lockedDirectories, privateDirectories } from "./private-directories.ts";
import { otherServerPorts, privateNetwork } from "./private-network.ts";
import { type Prepared, prepare, processesOf } from "./processes.ts";
import { inspectProject } from "./project-files.ts";
import { isWrite, type RequestTemplate } from "./request-template.ts";
import { type FoundRoutes, findRoutes, firstWithinMs, type Route } from "./routes.ts";
import { ServiceLog } from "./service-log.ts";
import type { ServiceProxyState } from "./service-proxy.ts";
import type { SqlSnapshot } from "./sql-findings.ts";
import type { DrillObservations } from "./verdict.ts";
import { Visitor } from "./visitor.ts";

export interface DevOptions {
  readonly command: readonly string[];
  readonly folder: string;
  /** The topology from the project's `holdfast.yaml`, if it has one. */
  readonly own: Topology | null;
  /** Overrides the setting of `own`. Without either, it is off, as in a new installation. */
  readonly sessionContinuity?: boolean;
  /** The port of the front edge. */
  readonly port: number;
  readonly healthPath: string | null;
  /** SQL dumps to load, in addition to those in `docker-compose.yml`. */
  readonly dumps: readonly string[];
  /** The requests to send. If empty, routes are discovered. */
  readonly requests: readonly RequestTemplate[];
  readonly headers: Readonly<Record<string, string>>;
  /** Paths and globs of files that are replicated or disposable. */
  readonly ignoredFiles?: readonly string[];
  readonly perSecond: number;
  /** The round-trip time between the primary and other regions' instances during a fault. */
  readonly roundTripMs?: number | undefined;
  /** Whether each member gets a volume that can hang. Needs root. */
  readonly withDisks?: boolean;
  readonly report: (text: string) => void;
  /** Receives each line that the service prints. */
  readonly show: (region: string, line: string) => void;
  readonly signal: AbortSignal;
}

const visitorsMax = 24;
const startWithinMs = 300_000;
const progressEveryMs = 15_000;
const settleMs = 1500;

/** An error that the user can fix. It is printed without a stack trace. */
export class DevError extends Error {}

export class Dev {
  readonly places: DevLayout;
  readonly login: Login;
  readonly options: DevOptions;
  readonly world: World;
  readonly topology: Topology;
  readonly visitors: readonly Visitor[];
  readonly #logs: ReadonlyMap<string, ServiceLog>;
  #observer: Observer | null = null;
  /** Each region's time from start to first response. */
  readonly startMs = new Map<string, number>();
  #found: FoundRoutes | null = null;
  readonly startedAt = Date.now();
  /** Instances that exited unexpectedly. */
  ended: DrillObservations["ended"][number][] = [];
  /** Each region's command prefix for a private network or private directories. */
  readonly #isolationPrefixes = new Map<string, readonly string[]>();
  readonly #withPrivateDirectories = new Set<string>();
  /** Regions whose instance is currently expected to exit. */
  readonly expectedExits = new Set<string>();

  private constructor(options: DevOptions, prepared: Prepared) {
    const { places, topology, login, token, publicKeys } = prepared;
    this.options = options;
    this.places = places;
    this.topology = topology;
    this.login = login;
    const { command, folder } = options;
    this.world = new World({
      layout: places.layout,
      topology,
      secrets: { token, publicKeys, appPassword: login.password },
      withService: false,
      more: processesOf(prepared, {
        command,
        folder,
        prefixIn: (region) => this.#isolationPrefixes.get(region) ?? [],
        onEnd: (region, how) => this.#onExit(region, how),
      }),
      client: login,
      stateFile: null,
      control: "",
      removeFolder: true,
    });
    this.#logs = new Map(
      this.places.layout.regions.map(({ name }) => [
        name,
        new ServiceLog(this.world.one(name, "service").spec.logFile, (line) => options.show(name, line)),
      ]),
    );
    this.visitors = Array.from(
      { length: visitorsMax },
      (_, number) => new Visitor(this.places.front.http, number, options.headers),
    );
  }

  /** Resolves when the service responds in all regions. On failure, stops all processes and rejects. */
  static async start(options: DevOptions): Promise<Dev> {
    const { folder, report, command } = options;
    const { command: program = "" } = wordsOfCommand(command);
    if (!commandExists(program, folder))
      throw new DevError(`there is no command "${program}" here: is it installed, and on the PATH?`);
    const project = inspectProject(folder);
    for (const note of project.notes) report(`note: ${note}`);
    const root = mkdtempSync(join(tmpdir(), "holdfast-"));
    let dev: Dev | null = null;
    try {
      dev = new Dev(options, await prepare(root, options, project));
      await dev.#startRegions([...project.dumps, ...options.dumps]);
      return dev;
    } catch (error) {
      if (dev) await dev.close();
      else rmSync(root, { recursive: true, force: true });
      throw error;
    }
  }

  async #startRegions(dumps: readonly string[]): Promise<void> {
    const { report, signal } = this.options;
    report(`starting three regions with PostgreSQL in ${this.places.layout.root}`);
    const further = additionalDatabases(this.topology).map(variableOf);
    if (further.length > 0)
      report(
        `note: the other databases of holdfast.yaml are in the same PostgreSQL here: ${further.join(", ")}`,
      );
    if (this.options.withDisks) mountMemberDisks(this.places.layout);
    await this.world.start(signal);
    this.#observer = await Observer.open(this.topology, this.places.layout.secretsDir);
    await this.#waitForDatabase();
    for (const dump of dumps) {
      report(`filling the database from ${dump}`);
      const skipped = await loadDump(dump, this.databaseUrl).catch((error: Error) => {
        throw new DevError(`cannot load the dump: ${error.message}`, { cause: error });
      });
      for (const line of skipped.slice(0, 5)) report(`left out: ${line}`);
    }
    const [first = "", ...others] = this.#regionsPrimaryFirst();
    report(`the database answers; starting "${this.options.command.join(" ")}" in ${first}`);
    const state = await this.#startService(first);
    const port = state.service?.port ?? 0;
    if (port !== this.places.proxies[first]?.port) this.#isolateNetworks(port, others);
    await Promise.all([
      untilRedundant(this.#observer, this.topology, 120_000, signal),
      this.#sendFirstRequest(first),
    ]);
    report(`${first} answers; starting ${others.join(" and ")}`);
    await Promise.all(others.map((region) => this.#startService(region)));
    // Some services open their port first, and only then detect another instance and exit.
    let isolatedCount: number;
    do {
      isolatedCount = this.#withPrivateDirectories.size;
      await sleep(settleMs, undefined, { signal });
      await this.untilAllServe();
    } while (isolatedCount < this.#withPrivateDirectories.size);
    await this.#waitForFrontEdge();
  }

  /** Some services, often in PHP, run migrations on their first request. */
  async #sendFirstRequest(region: string): Promise<void> {
    const visitor = new Visitor(this.places.proxies[region]?.http ?? 0, 0, this.options.headers);
    await visitor.request({ method: "GET", path: "/", headers: {}, body: null }, { withinMs: firstWithinMs });
    visitor.close();
  }

  /** Gives the other instances networks of their own, in which the port is free. */
  #isolateNetworks(port: number, others: readonly string[]): void {
    const { report } = this.options;
    const forwardedPorts = otherServerPorts([port, this.places.front.http]);
    for (const region of others) {
      const proxy = this.places.proxies[region];
      const network = proxy && privateNetwork(proxy.folder, [...forwardedPorts, proxy.sql.listen]);
      if (network) this.#isolationPrefixes.set(region, network);
    }
    report(
      this.#isolationPrefixes.size > 0
        ? `note: your service listens on port ${port}, and ignores PORT. In ${others.join(" and ")} it gets a network of its own: it reaches servers of this machine, and the Internet only through HTTPS_PROXY, which is set`
        : `note: your service listens on port ${port}, and ignores PORT. If no second instance can start beside it, name the port in the command: holdfast dev -- '... --port $PORT'`,
    );
  }

  /** The database URL through the front edge. */
  get databaseUrl(): string {
    return urlOf(this.login);
  }

  /** The URLs of all of the service's databases. */
  get databaseUrls(): readonly string[] {
    return (this.topology.dataStores[0]?.databases ?? []).map(({ name }) =>
      urlOf({ ...this.login, database: name }),
    );
  }

  get observer(): Observer {
    if (!this.#observer) throw new Error("it has not begun");
    return this.#observer;
  }

  get primaryRegion(): string {
    return this.#regionsPrimaryFirst()[0] ?? "";
  }

  /** Whether any instance has opened a session at the database that it was given. */
  async hasUsedDatabase(): Promise<boolean> {
    const states = await Promise.all(this.places.layout.regions.map(({ name }) => this.proxyState(name)));
    return states.some((state) => 0 < (state?.sessions ?? 0));
  }

  async sqlSnapshot(): Promise<SqlSnapshot> {
    const names = this.places.layout.regions.map(({ name }) => name);
    const states = await Promise.all(names.map((name) => this.proxyState(name)));
    return new Map(names.map((name, at) => [name, states[at]?.transactions ?? []]));
  }

  async proxyState(region: string): Promise<ServiceProxyState | undefined> {
    return (await (await this.callProxy(region, ""))?.json()) as ServiceProxyState | undefined;
  }

  /** Discovers the service's routes. A non-empty result is cached. */
  async routes(): Promise<FoundRoutes> {
    if (this.#found !== null && this.#found.routes.length > 0) return this.#found;
    const [visitor] = this.visitors;
    if (!visitor) throw new Error("no clients are running");
    const { requests } = this.options;
    this.setQuiet(true);
    try {
      this.#found = await findRoutes(visitor, requests, newRunId(), this.databaseUrls);
      await this.#warm(this.#found.routes);
    } finally {
      this.setQuiet(false);
    }
    return this.#found;
  }

  /** Warms up every instance, because development servers compile a page on its first request. */
  async #warm(routes: readonly Route[]): Promise<void> {
    const reads = routes.filter(({ template, isEndless }) => !isWrite(template) && !isEndless);
    await Promise.all(
      this.places.layout.regions.map(async ({ ports }) => {
        const visitor = new Visitor(ports.service, 0, this.options.headers);
        for (const { template } of reads) await visitor.request(template);
        visitor.close();
      }),
    );
  }

  async close(): Promise<void> {
    for (const { name } of this.places.layout.regions) this.expectedExits.add(name);
    for (const visitor of this.visitors) visitor.close();
    for (const log of this.#logs.values()) log.close();
    await this.#observer?.close();
    await this.world.close();
  }

  async #startService(region: string): Promise<ServiceProxyState> {
    const beganAt = performance.now();
    this.world.one(region, "service").start();
    this.world.publish();
    const state = await this.untilServing(region);
    this.startMs.set(region, performance.now() - beganAt);
    return state;
  }

  async untilAllServe(): Promise<void> {
    await Promise.all(this.places.layout.regions.map(({ name }) => this.untilServing(name)));
  }

  /** Resolves when the service accepts connections there. */
  async untilServing(region: string): Promise<ServiceProxyState> {
    const { report, signal, healthPath } = this.options;
    const beganAt = performance.now();
    let reportedAt = beganAt;
    for (;;) {
      signal.throwIfAborted();
      const ended = this.ended.find((one) => one.region === region);
      if (ended) throw new DevError(this.#describeExit(ended));
      const state = await this.proxyState(region);
      if (state?.service && (await this.callProxy(region, "/health"))?.ok) return state;
      const now = performance.now();
      if (startWithinMs < now - beganAt)
        throw new DevError(
          state?.service
            ? `your service in ${region} does not answer ${healthPath ?? this.places.proxies[region]?.healthPath} with 200: name another path with --health`
            : `your command in ${region} listens on no port: it has to be a server that stays in the foreground`,
        );
      if (progressEveryMs < now - reportedAt) {
        reportedAt = now;
        report(
          `${region}: still waiting until your service ${state?.service ? "passes its health check" : "listens on a port"}`,
        );
      }
      await sleep(200, undefined, { signal });
    }
  }

  #describeExit({ region, how, lastWords }: DrillObservations["ended"][number]): string {
    const command = this.options.command.join(" ");
    const message = `"${command}" has exited in ${region} (${how})${lastWords && `: ${lastWords}`}`;
    const advice = adviceOn(lastWords, command);
    if (advice !== "") return `${message}\n${advice}`;
    if (how === "exit code 0")
      return `${message}\nThe command has to stay in the foreground, as a server does`;
    return message;
  }

  #onExit(region: string, how: string): void {
    if (this.expectedExits.has(region)) return;
    const ended = { region, how, lastWords: this.#logs.get(region)?.lastWords ?? "" };
    // The instance is restarted shortly, and then uses the private directories.
    if (isLockError(ended.lastWords) && this.#isolateDirectories(region)) return;
    this.ended.push(ended);
    this.options.report(
      `your service in ${region} has exited (${how})${/ENOENT/.test(how) ? "" : ", and is started again"}`,
    );
  }

  /** Returns false if the region already has private directories, or none can be created. */
  #isolateDirectories(region: string): boolean {
    const { folder, report } = this.options;
    const place = this.places.layout.regions.find(({ name }) => name === region);
    const names = lockedDirectories(folder, this.startedAt);
    if (this.#withPrivateDirectories.has(region) || place === undefined || names.length === 0) return false;
    const own = privateDirectories(folder, names, join(place.dir, "own"));
    if (own === null) return false;
    this.#withPrivateDirectories.add(region);
    this.#isolationPrefixes.set(region, [...(this.#isolationPrefixes.get(region) ?? []), ...own]);
    report(
      `note: your command locks ${names.join(" and ")}. In ${region} it gets a private directory at that path`,
    );
    return true;
  }

  async callProxy(region: string, path: string): Promise<Response | null> {
    const proxy = this.places.proxies[region];
    return await fetch(`http://127.0.0.1:${proxy?.http}${proxy?.ownPath}${path}`, {
      signal: AbortSignal.timeout(5000),
    }).catch(() => null);
  }

  async #waitForDatabase(): Promise<void> {
    const { signal } = this.options;
    const until = performance.now() + 120_000;
    for (;;) {
      signal.throwIfAborted();
      try {
        await using client = await openSession(this.databaseUrl, 5000);
        await client.query("select 1");
        return;
      } catch (error) {
        if (until < performance.now()) throw error;
        await sleep(200, undefined, { signal });
      }
    }
  }

  /** Waits until the front edge has a routing table with the service. */
  async #waitForFrontEdge(): Promise<void> {
    const { signal } = this.options;
    for (const until = performance.now() + 30_000; performance.now() < until;) {
      const response = await fetch(`http://127.0.0.1:${this.places.front.http}/`, {
        signal: AbortSignal.any([signal, AbortSignal.timeout(20_000)]),
        redirect: "manual",
      }).catch(() => null);
      signal.throwIfAborted();
      if (response && !(response.headers.get("content-type") ?? "").includes("problem+json")) return;
      await sleep(200, undefined, { signal });
    }
  }

  setQuiet(isBrief: boolean): void {
    for (const log of this.#logs.values()) {
      log.read();
      log.isBrief = isBrief;
    }
  }

  /** Resets `troubles`, so that it reports only later errors. */
  clearLoggedErrors(): void {
    for (const log of this.#logs.values()) log.clearError();
  }

  /** Region -> the first error that the service has printed there. */
  get troubles(): ReadonlyMap<string, string> {
    return new Map(
      [...this.#logs].flatMap(([region, { firstError }]) =>
        firstError === null ? [] : [[region, firstError] as const],
      ),
    );
  }

  get lease(): LeaseRecord | undefined {
    return this.#observer?.seen.leases.get(this.topology.dataStores[0]?.name ?? "");
  }

  regionOf(member: string): string {
    const [store] = this.topology.dataStores;
    return (store && regionIn(store, member)) ?? member;
  }

  #regionsPrimaryFirst(): readonly string[] {
    const names = this.places.layout.regions.map(({ name }) => name);
    const primaryRegion = this.regionOf(this.lease?.holder ?? "");
    return [
      ...names.filter((name) => name === primaryRegion),
      ...names.filter((name) => name !== primaryRegion),
    ];
  }
}

/** Creates an ID that distinguishes one run's row markers from those of other runs. */
export function newRunId(): string {
  return randomBytes(2).toString("hex");
}
