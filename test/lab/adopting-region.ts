/** One region with a real agent, fencer and edge, for a cluster that is adopted by the commands alone. */
import { type ChildProcess, spawn } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { findFreePorts } from "../../src/adapters/system/free-port.ts";
import { programFile } from "../../src/host/program-file.ts";
import type { OldCluster } from "../adapters/postgres/old-cluster.ts";
import { holdfast, type Run } from "../cli/run.ts";

const cli = programFile("src/cli/cli.ts");

function topology([agent, http, admin, tcp, address, gate]: readonly number[], dataDir: string): string {
  return `apiVersion: holdfast/v1
kind: Topology
metadata: { name: adopted }
spec: { leaseProfile: balanced, store: { embedded: { path: ./store.db } } }
---
apiVersion: holdfast/v1
kind: Region
metadata: { name: west }
spec: { jurisdiction: eu, agent: "127.0.0.1:${agent}" }
---
apiVersion: holdfast/v1
kind: DataStore
metadata: { name: shop-db }
spec:
  members:
    - { name: pg-west, region: west, address: "127.0.0.1:${address}", gate: "127.0.0.1:${gate}", dataDir: "${dataDir}" }
---
apiVersion: holdfast/v1
kind: Edge
metadata: { name: edge-west }
spec: { region: west, http: "127.0.0.1:${http}", admin: "127.0.0.1:${admin}", tcp: { shop-db: "127.0.0.1:${tcp}" }, stateDir: ./edge }
`;
}

export class AdoptingRegion implements Disposable {
  /** Where clients reach the cluster through the edge. */
  readonly port: number;
  readonly #cwd: string;
  readonly #old: OldCluster;
  readonly #running: ChildProcess[] = [];

  private constructor(old: OldCluster, cwd: string, port: number) {
    this.#old = old;
    this.#cwd = cwd;
    this.port = port;
  }

  static async make(old: OldCluster): Promise<AdoptingRegion> {
    const ports = await findFreePorts(6);
    const cwd = join(old.root, "west");
    mkdirSync(join(cwd, "state"), { recursive: true });
    // Only the command line gives the cluster's location.
    writeFileSync(join(cwd, "holdfast.yaml"), topology(ports, join(cwd, "data")));
    return new AdoptingRegion(old, cwd, ports[3] as number);
  }

  start(): void {
    const secrets = ["--secrets-dir", join(this.#cwd, "secrets")];
    const own = ["--topology", "holdfast.yaml", "--region", "west", "--state-dir", join(this.#cwd, "state")];
    for (const args of [["fencer"], ["edge", "run", ...secrets], ["agent", ...secrets]])
      this.#running.push(
        spawn(process.execPath, [cli, ...args, ...own], { cwd: this.#cwd, stdio: "ignore" }),
      );
  }

  adopt(...more: readonly string[]): Promise<Run> {
    const place = ["--data-dir", this.#old.dataDir, "--token-file", join(this.#cwd, "secrets", "token")];
    return this.#run("adopt", "shop-db", ...place, ...more);
  }

  /** As "holdfast release" prints it. */
  adoptAgain(): Promise<Run> {
    return this.#run("adopt", "shop-db", "--token-file", join(this.#cwd, "secrets", "token"));
  }

  release(): Promise<Run> {
    const folders = ["--state-dir", join(this.#cwd, "state"), "--secrets-dir", join(this.#cwd, "secrets")];
    return this.#run("release", "shop-db", ...folders);
  }

  upgrade(...more: readonly string[]): Promise<Run> {
    return this.#run(
      "upgrade",
      "postgres",
      "shop-db",
      "--token-file",
      join(this.#cwd, "secrets", "token"),
      ...more,
    );
  }

  #run(...args: readonly string[]): Promise<Run> {
    return holdfast(args, { cwd: this.#cwd, timeoutMs: 90_000 });
  }

  [Symbol.dispose](): void {
    for (const child of this.#running) child.kill("SIGKILL");
  }
}
