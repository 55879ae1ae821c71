/** The container's entry point as plain processes: two regions and a witness, each with its own address and volume. */
import { type ChildProcess, execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, chownSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { parse } from "yaml";
import { AgentClient, operatorConnector } from "../../../src/adapters/client.ts";
import { issueFirstCertificates } from "../../../src/agent/process/keys/issuer.ts";
import { secretSeparator } from "../../../src/cli/container/mounted-secrets.ts";
import { isProtected } from "../../../src/cli/setup/follow.ts";
import { scopesInMaintenance } from "../../../src/core/model/shutdown-blockers.ts";
import { memberAndWalCopyViews, type StatusView } from "../../../src/core/model/status.ts";
import { topologyOf } from "../../core/config/text.ts";

const program = join(import.meta.dirname, "../../../bin/holdfast.mjs");
const account = process.getuid?.() === 0 ? { uid: 65534, gid: 65534 } : null;
export const regions = ["west", "east", "north"] as const;
export const newTopology = [
  ...["--name", "shop", "--image", "localhost/holdfast:1"],
  ...["--region", "west=10.200.0.1", "--region", "east=10.200.0.2", "--witness", "north=10.200.0.3"],
];

/** Adds the host west-b, with a member and an edge, to the text of `newTopology`. */
export function withSecondHost(topology: string): string {
  const hosts =
    '[{ name: west, zone: a, agent: "10.200.0.1:7400" }, { name: west-b, zone: a, agent: "10.200.0.4:7400" }]';
  const member =
    '{ name: pg-west-b, region: west, host: west-b, address: "10.200.0.4:7434", gate: "10.200.0.4:7433", dataDir: /var/lib/holdfast/pg }';
  return `${topology.replace('agent: "10.200.0.1:7400"', `hosts: ${hosts}`).replace("    - name: pg-east", `    - ${member}\n$&`)}---
apiVersion: holdfast/v1
kind: Edge
metadata: { name: edge-west-b }
spec:
  region: west
  host: west-b
  tcp: { shop-db: "10.200.0.4:7432" }
  http: "10.200.0.4:7480"
  admin: "10.200.0.4:7401"
  stateDir: /var/lib/holdfast/edge
`;
}

export async function holdfast(...args: readonly string[]): Promise<string> {
  return (await promisify(execFile)(process.execPath, [program, ...args])).stdout;
}

/** Errors count as "not yet". */
export async function eventually(what: string, isTrue: () => unknown, withinMs = 120_000): Promise<void> {
  let cause: unknown;
  for (const until = performance.now() + withinMs; performance.now() < until; await sleep(500))
    try {
      if (await isTrue()) return;
    } catch (error) {
      cause = error;
    }
  throw new Error(`not within ${withinMs / 1000} s: ${what}`, { cause });
}

/** `directory`: as `holdfast kubernetes` wrote it. */
export async function statusAt(host: string, directory: string): Promise<StatusView> {
  const tokenFile = join(directory, "secrets/token");
  const token = readFileSync(tokenFile, "utf8").trim();
  const client = new AgentClient({
    address: { host, port: 7400 },
    token,
    timeoutMs: 5000,
    connector: operatorConnector([tokenFile]),
  });
  try {
    return await client.status();
  } finally {
    await client.close();
  }
}

export function databaseAt(host: string, directory: string) {
  const { app } = JSON.parse(readFileSync(join(directory, "secrets/postgres.json"), "utf8")) as {
    app: string;
  };
  return { host, port: 7432, user: "app", password: app, database: "shop" };
}

export const primaryOf = (view: StatusView) => view.dataStores[0]?.primary?.member;

export function isHealthy(view: StatusView): boolean {
  return (
    isProtected(view) &&
    view.requests.length === 0 &&
    scopesInMaintenance(view).length === 0 &&
    view.dataStores
      .flatMap(memberAndWalCopyViews)
      .every(({ role, streaming }) => role === "primary" || streaming)
  );
}

export class Containers implements AsyncDisposable {
  /** Not in the runner's /dev/shm: the sandbox lets PostgreSQL create no file in a parent directory of the secrets. */
  readonly directory = mkdtempSync("/var/tmp/containers-");
  readonly #started: { readonly child: ChildProcess; readonly exited: Promise<unknown> }[] = [];
  /** The output of all containers. */
  log = "";

  /** The hosts get the addresses 1 to 3 of `network`. `more`: further documents of the topology. */
  async configure(network: string, more: string): Promise<void> {
    const { directory } = this;
    chmodSync(directory, 0o755);
    await holdfast("kubernetes", directory, ...newTopology);
    const topology = readFileSync(join(directory, "holdfast.yaml"), "utf8")
      .replaceAll("10.200.0.", `${network}.`)
      .replace(
        /\/var\/lib\/holdfast(\/\w+)-?(\w*)/g,
        (_all, name, region) => this.volume(region || "north") + name,
      );
    writeFileSync(join(directory, "holdfast.yaml"), topology + more);
    for (const region of regions) {
      mkdirSync(join(directory, region, "secrets"), { recursive: true });
      writeFileSync(join(directory, region, "holdfast.yaml"), topology + more);
      const { secrets } = parse(readFileSync(join(directory, `${region}.secrets.yaml`), "utf8"));
      // The witness's certificates name its address, which has changed.
      const reissued = await issueFirstCertificates(
        topologyOf(topology + more),
        region,
        join(directory, "secrets"),
      );
      for (const [name, text] of Object.entries<string>({ ...secrets, ...reissued }))
        writeFileSync(join(directory, region, "secrets", name.replaceAll("/", secretSeparator)), text);
    }
  }

  volume(region: string): string {
    return join(this.directory, region, "v");
  }

  /** `stop` sends SIGTERM, and resolves with the exit code. */
  start(region: string, host = region, sidecars = "") {
    const volume = this.volume(region);
    mkdirSync(volume, { recursive: true });
    if (account) chownSync(volume, account.uid, account.gid);
    const child = spawn(
      process.execPath,
      [program, "run", "--from", join(this.directory, region), "--state-dir", volume],
      {
        ...account,
        cwd: "/",
        env: {
          ...process.env,
          HOLDFAST_HOST: host,
          HOLDFAST_SIDECARS: sidecars,
          HOLDFAST_HANDOVER: "40s",
          NODE_COMPILE_CACHE: join(volume, "cache"),
        },
        stdio: ["ignore", "pipe", "pipe"],
      },
    );
    for (const stream of [child.stdout, child.stderr])
      stream.on("data", (text) => {
        this.log += `[${region}] ${text}`;
      });
    const exited = once(child, "exit").then(() => child.exitCode);
    this.#started.push({ child, exited });
    return {
      exited,
      stop(signal: NodeJS.Signals = "SIGTERM") {
        child.kill(signal);
        return exited;
      },
    };
  }

  /** Starts a container, and the chart's sidecar for its etcd. `interrupt` stops both without a handover. */
  startPod(region: string) {
    const shared = join(this.volume(region), "sidecars");
    for (const path of ["commands", "requests"].map((name) => join(shared, name))) {
      rmSync(path, { recursive: true, force: true });
      mkdirSync(path, { recursive: true });
      if (account) chownSync(path, account.uid, account.gid);
    }
    const main = this.start(region, region, "etcd");
    const script = readFileSync(join(program, "../../charts/holdfast/sidecar.sh"), "utf8");
    const child = spawn("sh", ["-c", script.replaceAll("/run/sidecar", shared), "sidecar", "etcd"], {
      ...account,
      cwd: "/",
      stdio: "ignore",
    });
    const exited = once(child, "exit");
    this.#started.push({ child, exited });
    return {
      async interrupt() {
        child.kill();
        await Promise.all([main.stop("SIGINT"), exited]);
      },
    };
  }

  /** Runs a command as `kubectl exec` would. Rejects with its exit code. */
  async exec(region: string, ...args: readonly string[]): Promise<string> {
    const volume = this.volume(region);
    const directories = ["--config-dir", join(volume, "config"), "--state-dir", volume];
    const options = {
      ...account,
      cwd: "/",
      env: { ...process.env, NODE_COMPILE_CACHE: join(volume, "cache") },
    };
    return (await promisify(execFile)(process.execPath, [program, ...args, ...directories], options)).stdout;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    for (const { child } of this.#started) child.kill("SIGINT");
    await Promise.all(this.#started.map(({ exited }) => exited));
    rmSync(this.directory, { recursive: true, force: true });
  }
}
