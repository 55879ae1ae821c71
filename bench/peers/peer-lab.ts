/**
 * The environment of the peers: the same networks as Holdfast's lab, a directory, processes, and their
 * cleanup.
 */
import type { ChildProcess } from "node:child_process";
import { chmodSync, chownSync, cpSync, existsSync, mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { basename, dirname, join } from "node:path";
import { findOsUser } from "../../src/adapters/postgres/server/os-user.ts";
import { terminateServer } from "../../src/adapters/postgres/server/process/terminate.ts";
import { regionNames } from "../../src/lab/layout.ts";
import { makeDisk, removeDisksBelow } from "../../src/lab/net/disk.ts";
import { linksWithRoundTrip, makeDistantNetwork } from "../../src/lab/net/hub.ts";
import {
  describeNetwork,
  makeNetwork,
  type Network,
  removeNetwork,
  takeSlot,
} from "../../src/lab/net/network.ts";
import type { NetworkSite } from "../../src/lab/net/site.ts";
import { writeState } from "../../src/lab/net/state-file.ts";
import { LabProcess, type ProcessSpec, type Role } from "../../src/lab/process.ts";
import { type Reaper, startReaper } from "../../src/lab/reaper-process.ts";
import { directoryPrefix, labsDirectory, stateFileOf } from "../../src/lab/scenarios/labs.ts";

export interface PeerRegion {
  readonly name: string;
  readonly place: NetworkSite;
  readonly address: string;
  /** Owned by the unprivileged user, like everything in it. */
  readonly dir: string;
  readonly member: string;
  readonly dataDir: string;
}

/** Every region has an address of its own, so the ports are the well-known ones. */
export const ports = {
  postgres: 5432,
  monitor: 5431,
  writer: 5000,
  http: 8000,
  patroni: 8008,
  service: 8080,
  etcdClient: 2379,
  etcdPeer: 2380,
} as const;

export class PeerLab {
  readonly root: string;
  readonly network: Network;
  readonly regions: readonly PeerRegion[];
  readonly #account = findOsUser(undefined);
  readonly #stateFile: string;
  readonly #dataDirs: string[] = [];
  readonly #processes: LabProcess[] = [];
  readonly #reaper: Reaper;
  #hub: ChildProcess | null = null;

  constructor() {
    mkdirSync(labsDirectory, { recursive: true, mode: 0o755 });
    this.network = describeNetwork(takeSlot(), regionNames);
    this.root = mkdtempSync(join(tmpdir(), directoryPrefix));
    chmodSync(this.root, 0o755);
    this.#stateFile = stateFileOf(this.network.record.slot);
    this.regions = this.network.regions.map((place) => {
      const dir = this.makeFolder(place.name);
      const dataDir = join(this.makeFolder(place.name, "disk"), "data");
      this.#dataDirs.push(dataDir);
      const member = `pg-${place.name.split("-")[1]}`;
      return { name: place.name, place, address: place.address, dir, member, dataDir };
    });
    this.#writeState();
    this.#reaper = startReaper(this.#stateFile, this.root, this.#stateFile);
  }

  async connect(roundTripMs: number, rateMbit?: number): Promise<void> {
    if (roundTripMs === 0) return makeNetwork(this.network);
    const links = linksWithRoundTrip(roundTripMs, rateMbit);
    this.#hub = await makeDistantNetwork(this.network, links, join(this.root, "hub.json"));
  }

  /** Mounts a new disk at the parent of each `dataDir`. */
  makeDisks(sizeMb: number): void {
    for (const { name, dataDir } of this.regions) {
      makeDisk(dirname(dataDir), false, sizeMb);
      this.makeFolder(name, "disk");
    }
  }

  /** Creates a directory below the root for the unprivileged user, and returns its path. */
  makeFolder(...names: string[]): string {
    const path = join(this.root, ...names);
    mkdirSync(path, { recursive: true, mode: 0o700 });
    chownSync(path, this.#account.uid, this.#account.gid);
    return path;
  }

  /** Registers a PostgreSQL outside a region's `dataDir`, to be stopped with the rest. */
  addDataDir(path: string): void {
    this.#dataDirs.push(path);
    this.#writeState();
  }

  /** A process of the unprivileged user in the region's network; not started yet. */
  add(
    region: PeerRegion,
    role: Role,
    title: string,
    { program, ...rest }: Pick<ProcessSpec, "args" | "readyText" | "priority"> & { readonly program: string },
    env: Readonly<Record<string, string>> = {},
  ): LabProcess {
    const { name, place, dir } = region;
    const spec: ProcessSpec = {
      name: `${title} ${name}`,
      role,
      region: name,
      command: program,
      ...rest,
      env: { HOME: dir, TMPDIR: dir, ...env },
      logFile: join(dir, `${title}.log`),
      // `nsenter` selects the network namespace and the user.
      prefix: [
        ...place.prefix,
        `--wd=${dir}`,
        `--setuid=${this.#account.uid}`,
        `--setgid=${this.#account.gid}`,
      ],
    };
    const process = new LabProcess(spec);
    this.#processes.push(process);
    return process;
  }

  of(region: string): readonly LabProcess[] {
    return this.#processes.filter((one) => one.spec.region === region);
  }

  region(name: string): PeerRegion {
    const found = this.regions.find((region) => region.name === name);
    if (!found) throw new Error(`no region ${name}; known regions: ${regionNames.join(", ")}`);
    return found;
  }

  keepLogs(to: string): void {
    for (const { spec } of this.#processes)
      if (existsSync(spec.logFile)) cpSync(spec.logFile, join(to, spec.region, basename(spec.logFile)));
  }

  /** Adds the last output of the processes that exited unexpectedly. */
  explain(error: Error): Error {
    const tails = this.#processes.map(
      (one) => `--- ${one.spec.name}${one.pid === null ? " (it has ended)" : ""}\n${one.logTail(6)}`,
    );
    return new Error([error.message, ...tails].join("\n"), { cause: error });
  }

  /** Resolves when everything is stopped and removed. */
  async close(): Promise<void> {
    // Processes that would restart PostgreSQL are killed first.
    for (const one of this.#processes) one.kill("SIGKILL");
    await Promise.all(this.#processes.map((one) => one.gone()));
    await Promise.all(this.#dataDirs.map((dataDir) => terminateServer(dataDir)));
    this.#hub?.kill("SIGKILL");
    removeNetwork(this.network.record);
    removeDisksBelow(this.root);
    rmSync(this.root, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 });
    this.#reaper.dismiss();
    rmSync(this.#stateFile, { force: true });
  }

  /** For the reaper, and for "holdfast lab down". */
  #writeState(): void {
    writeState(this.#stateFile, {
      schema: 1,
      pid: process.pid,
      topologyFile: join(this.root, "none"),
      profile: "",
      control: "",
      tokenFile: "",
      network: this.network.record,
      regions: [],
      members: this.#dataDirs.map((dataDir) => ({ name: "", region: "", dataDir, gate: "", direct: "" })),
      processes: [],
    });
  }
}
