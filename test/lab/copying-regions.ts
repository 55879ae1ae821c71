/**
 * Two regions with real agents, fencers and edges, whose members replicate from or adopt an external cluster;
 * optionally with a third, voting region.
 */
import assert from "node:assert/strict";
import { type ChildProcess, spawn } from "node:child_process";
import { chmodSync, existsSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { killTree } from "../../src/adapters/postgres/server/process/process-tree.ts";
import { dropSharedMemory } from "../../src/adapters/postgres/server/process/shared-memory.ts";
import { findFreePorts } from "../../src/adapters/system/free-port.ts";
import { programFile } from "../../src/host/program-file.ts";
import { holdfast, type Run } from "../cli/run.ts";

const cli = programFile("src/cli/cli.ts");
const regions = ["west", "central"] as const;
const portsEach = 6;
/** It only votes. */
const witness = "north";
type RegionName = (typeof regions)[number] | typeof witness;

function topology(root: string, ports: readonly number[], hasWitness: boolean): string {
  const records = regions.map((name, index) => {
    const at = (offset: number) => `"127.0.0.1:${ports[index * portsEach + offset]}"`;
    const dataDir = join(root, `pg-${name}`, "data");
    return {
      member: `    - { name: pg-${name}, region: ${name}, address: ${at(4)}, gate: ${at(5)}, dataDir: "${dataDir}" }`,
      region: `apiVersion: holdfast/v1
kind: Region
metadata: { name: ${name} }
spec: { jurisdiction: eu, agent: ${at(0)} }`,
      edge: `apiVersion: holdfast/v1
kind: Edge
metadata: { name: edge-${name} }
spec: { region: ${name}, http: ${at(1)}, admin: ${at(2)}, tcp: { shop-db: ${at(3)} }, stateDir: ./edge-${name} }`,
    };
  });
  return [
    `apiVersion: holdfast/v1
kind: Topology
metadata: { name: copying }
spec: { leaseProfile: balanced, store: { embedded: { path: ./store.db } } }`,
    ...records.map(({ region }) => region),
    ...(hasWitness
      ? [
          `apiVersion: holdfast/v1
kind: Region
metadata: { name: ${witness} }
spec: { jurisdiction: eu, agent: "127.0.0.1:${ports.at(-1)}" }`,
        ]
      : []),
    `apiVersion: holdfast/v1
kind: DataStore
metadata: { name: shop-db }
spec:
  members:
${records.map(({ member }) => member).join("\n")}`,
    ...records.map(({ edge }) => edge),
  ].join("\n---\n");
}

export class CopyingRegions implements AsyncDisposable {
  /** Where clients reach the data store through the edge of the first region, and of the second. */
  readonly port: number;
  readonly secondPort: number;
  readonly #cwd: string;
  readonly #password: string;
  readonly #hasWitness: boolean;
  readonly #running = new Map<RegionName, readonly ChildProcess[]>();

  private constructor(cwd: string, ports: readonly number[], password: string, hasWitness: boolean) {
    this.#cwd = cwd;
    this.port = ports[3] as number;
    this.secondPort = ports[portsEach + 3] as number;
    this.#password = password;
    this.#hasWitness = hasWitness;
  }

  /** `password`: that of the old primary's superuser. */
  static async make(password: string, hasWitness = false): Promise<CopyingRegions> {
    const ports = await findFreePorts(regions.length * portsEach + 1);
    const cwd = mkdtempSync(join(tmpdir(), "holdfast-copying-"));
    chmodSync(cwd, 0o755);
    writeFileSync(join(cwd, "holdfast.yaml"), topology(cwd, ports, hasWitness));
    return new CopyingRegions(cwd, ports, password, hasWitness);
  }

  async start(): Promise<void> {
    const all: readonly RegionName[] = this.#hasWitness ? [...regions, witness] : regions;
    for (const region of all) {
      this.startRegion(region);
      // The first region creates the secrets for all.
      while (!existsSync(join(this.#cwd, "secrets", "token"))) await sleep(50);
    }
  }

  startRegion(region: RegionName): void {
    const secrets = ["--secrets-dir", join(this.#cwd, "secrets")];
    const state = this.#stateOf(region);
    mkdirSync(state, { recursive: true });
    const own = ["--topology", "holdfast.yaml", "--region", region, "--state-dir", state];
    const data = [["fencer"], ["edge", "run", ...secrets]];
    const all = [...(region === witness ? [] : data), ["agent", ...secrets]];
    this.#running.set(
      region,
      all.map((args) => spawn(process.execPath, [cli, ...args, ...own], { cwd: this.#cwd, stdio: "ignore" })),
    );
  }

  /** Kills every process of the region at once, except PostgreSQL. */
  killRegion(region: RegionName): void {
    for (const child of this.#running.get(region) ?? []) child.kill("SIGKILL");
  }

  #stateOf(region: RegionName): string {
    return join(this.#cwd, `state-${region}`);
  }

  release(): Promise<Run> {
    const folders = ["--state-dir", this.#stateOf("west"), "--secrets-dir", join(this.#cwd, "secrets")];
    return holdfast(["release", "shop-db", ...folders], { cwd: this.#cwd, timeoutMs: 90_000 });
  }

  switchover(to: RegionName): Promise<Run> {
    return this.#run("switchover", "shop-db", "--to", to);
  }

  adopt(...more: readonly string[]): Promise<Run> {
    return this.#run("adopt", "shop-db", ...more);
  }

  status(): Promise<Run> {
    return this.#run("status");
  }

  /** When the first member's PostgreSQL last logged `text`, or null if it never has. */
  saidAt(text: string): number | null {
    const log = readFileSync(join(this.#cwd, "pg-west", "data.holdfast", "postgresql.log"), "utf8");
    const line = log.split("\n").findLast((one) => one.includes(text));
    return line === undefined ? null : Date.parse(line.slice(0, 27).replace(" UTC", "Z"));
  }

  #run(...args: readonly string[]): Promise<Run> {
    const token = ["--token-file", join(this.#cwd, "secrets", "token")];
    const env = { PGPASSWORD: this.#password };
    return holdfast([...args, ...token], { cwd: this.#cwd, timeoutMs: 180_000, env });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const region of this.#running.keys()) this.killRegion(region);
    for (const region of regions) {
      const dataDir = join(this.#cwd, `pg-${region}`, "data");
      await killTree({ dataDir, pidFile: join(dataDir, "postmaster.pid") }, AbortSignal.timeout(5000));
      await dropSharedMemory(dataDir);
    }
    rmSync(this.#cwd, { recursive: true, force: true, maxRetries: 10, retryDelay: 100 });
  }
}

export function done({ code, stdout, stderr }: Run): string {
  assert.equal(code, 0, stdout + stderr);
  return stdout;
}
