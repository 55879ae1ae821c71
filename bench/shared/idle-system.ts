/** Starts idle Holdfast regions on this machine, and waits until they are healthy. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, existsSync, mkdirSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { killTree } from "../../src/adapters/postgres/server/process/process-tree.ts";
import { findFreePorts } from "../../src/adapters/system/free-port.ts";
import { writeDelays } from "../../src/agent/history/stored-delays.ts";
import type { StatusView } from "../../src/core/model/status.ts";
import { packageDirectory } from "../../src/host/program-file.ts";
import { eventually } from "../../test/eventually.ts";

/** Each has a member of every data store. Further regions have an agent and an edge. */
const databaseRegions = ["west", "central", "north"];
const roles = ["fencer", "edge", "agent"] as const;
const wholeWithinMs = 300_000;

export interface IdleSystem {
  /** The processes of the primary's region, by role. */
  readonly processes: Readonly<Record<(typeof roles)[number], number>>;
  readonly topologyFile: string;
  /** With these, a command asks the agents. */
  readonly clientOptions: readonly string[];
  /** Asks the agent of the primary's region. */
  get(path: string): Promise<Response>;
  /** How many leases that region holds now, and their length if it is fitted. */
  leases(): Promise<string>;
  /** Kills every process of that region. Resolves with the time until each data store has a primary elsewhere, in ms. */
  loseRegion(): Promise<number>;
  close(): Promise<void>;
}

export interface IdleOptions {
  readonly stores: number;
  /** Default: none. Servers in this process respond to their health checks. */
  readonly services?: number;
  /** Default: 3. */
  readonly regions?: number;
  /** The script that `node` runs for the CLI. */
  readonly program: string;
  /** undefined: the program's default. */
  readonly profile: string | undefined;
}

export async function startIdleSystem(folder: string, options: IdleOptions): Promise<IdleSystem> {
  const { stores, program } = options;
  const further = Array.from({ length: (options.regions ?? 3) - 3 }, (_, n) => `region-${n + 4}`);
  const regions = [...databaseRegions, ...further];
  const origins = databaseRegions.map(() =>
    createServer((_request, response) => response.end())
      .listen(0, "127.0.0.1")
      .unref(),
  );
  await Promise.all(origins.map((origin) => once(origin, "listening")));
  const originPorts = origins.map((origin) => (origin.address() as AddressInfo).port);
  const ports = [...(await findFreePorts(regions.length * (3 + 3 * stores)))];
  const take = () => ports.pop() as number;
  const agents = Object.fromEntries(regions.map((region) => [region, take()]));
  const dataDirs: string[] = [];
  const topology = join(folder, "holdfast.yaml");
  mkdirSync(folder, { recursive: true });
  chmodSync(folder, 0o755);
  writeFileSync(topology, describe(folder, options, agents, take, dataDirs, originPorts));
  for (const region of regions) {
    mkdirSync(join(folder, `state-${region}`));
    await writeDelays(join(folder, `state-${region}`), { hours: [20], longestMs: 0, ranMs: 0 });
  }

  const children = new Map<string, ChildProcess>();
  const log = openSync(join(folder, "log"), "a");
  const start = (region: string, role: (typeof roles)[number]): number => {
    const words = role === "edge" ? ["edge", "run"] : [role];
    const own = ["--topology", topology, "--region", region, "--state-dir", join(folder, `state-${region}`)];
    const secrets = role === "fencer" ? [] : ["--secrets-dir", join(folder, "secrets")];
    const child = spawn(process.execPath, [program, ...words, ...own, ...secrets], {
      // As under a service manager: Linux divides CPU time among sessions first.
      detached: true,
      stdio: ["ignore", log, log],
      env: { ...process.env, NODE_NO_WARNINGS: "1", ...(role === "agent" && unitEnvironment()) },
    });
    children.set(`${role} ${region}`, child);
    return child.pid as number;
  };
  const onSignal = () =>
    void close().finally(() => {
      rmSync(folder, { recursive: true, force: true });
      process.exit(130);
    });
  process.on("SIGINT", onSignal).on("SIGTERM", onSignal);
  const close = async () => {
    for (const child of children.values()) await kill(child);
    for (const origin of origins) origin.close();
    for (const dataDir of dataDirs) await killPostgres(dataDir);
    process.off("SIGINT", onSignal).off("SIGTERM", onSignal);
  };
  try {
    // One process creates the secrets, and the others read them.
    const first = start("west", "agent");
    while (!existsSync(join(folder, "secrets", "postgres.json"))) {
      if (children.get("agent west")?.exitCode !== null)
        throw new Error(
          `the agent does not start: ${readFileSync(join(folder, "log"), "utf8").slice(0, 2000)}`,
        );
      await sleep(50);
    }
    await sleep(300);
    const processes = { agent: first, fencer: start("west", "fencer"), edge: start("west", "edge") };
    for (const region of regions.slice(1))
      for (const role of roles)
        if (role !== "fencer" || databaseRegions.includes(region)) start(region, role);
    const token = readFileSync(join(folder, "secrets", "token"), "utf8").trim();
    const headers = { authorization: `Bearer ${token}` };
    const get = (path: string, region = "west") =>
      fetch(`http://127.0.0.1:${agents[region]}${path}`, { headers });
    const status = (region?: string) =>
      get("/v1/status", region)
        .then((response) => response.json() as Promise<StatusView>)
        .catch(() => null);
    const isWhole = async () =>
      (await status())?.dataStores?.every(
        ({ members }) => members.filter((one) => one.streaming).length === 2,
      ) === true;
    await eventually("every standby streams", wholeWithinMs, isWhole, 500);
    const leases = async () => {
      const held = (await status())?.dataStores.filter(({ primary }) => primary?.region === "west") ?? [];
      return held[0]?.fitted ? `${held.length} of ${held[0].fitted.leaseMs} ms` : String(held.length);
    };
    const loseRegion = async () => {
      const lostAt = performance.now();
      await Promise.all(roles.map((role) => kill(children.get(`${role} west`))));
      await Promise.all(dataDirs.filter((path) => path.endsWith("-west")).map(killPostgres));
      const hasMoved = async () =>
        (await status("central"))?.dataStores.every(({ primary }) => primary && primary.region !== "west") ===
        true;
      await eventually("every primary has left the lost region", wholeWithinMs, hasMoved, 250);
      return performance.now() - lostAt;
    };
    const clientOptions = ["--topology", topology, "--token-file", join(folder, "secrets", "token")];
    return { processes, topologyFile: topology, clientOptions, get, leases, loseRegion, close };
  } catch (error) {
    await close();
    throw error;
  }
}

/** The environment that systemd gives an agent. */
function unitEnvironment(): Record<string, string> {
  const unit = readFileSync(join(packageDirectory, "systemd/holdfast-agent.service"), "utf8");
  const words = /^Environment=(.*)$/m.exec(unit)?.[1]?.split(" ") ?? [];
  return Object.fromEntries(
    words.map((word) => [word.slice(0, word.indexOf("=")), word.slice(word.indexOf("=") + 1)]),
  );
}

async function kill(child: ChildProcess | undefined): Promise<void> {
  if (child?.exitCode !== null || child.signalCode !== null) return;
  child.kill("SIGKILL");
  await once(child, "exit");
}

function killPostgres(dataDir: string): Promise<unknown> {
  return killTree({ dataDir, pidFile: join(dataDir, "postmaster.pid") }, AbortSignal.timeout(10_000));
}

function describe(
  folder: string,
  { stores, services = 0, profile }: IdleOptions,
  agents: Readonly<Record<string, number>>,
  take: () => number,
  dataDirs: string[],
  originPorts: readonly number[],
): string {
  const regions = Object.keys(agents);
  const endpoints = databaseRegions.map(
    (region, at) => `{ region: ${region}, url: "http://127.0.0.1:${originPorts[at]}" }`,
  );
  const names = Array.from({ length: stores }, (_, n) => `store-${n + 1}`);
  const member = (store: string, region: string) => {
    const dataDir = join(folder, "data", `${store}-${region}`);
    dataDirs.push(dataDir);
    return `    - { name: ${store}-${region}, region: ${region}, address: "127.0.0.1:${take()}", gate: "127.0.0.1:${take()}", dataDir: "${dataDir}" }`;
  };
  const documents = [
    `kind: Topology\nmetadata: { name: idle }\nspec: { mode: auto, ${profile ? `leaseProfile: ${profile}, ` : ""}store: { embedded: { path: "${folder}/store.db" } } }`,
    ...regions.map(
      (region) =>
        `kind: Region\nmetadata: { name: ${region} }\nspec: { jurisdiction: eu, agent: "127.0.0.1:${agents[region]}" }`,
    ),
    ...names.map(
      (store) =>
        `kind: DataStore\nmetadata: { name: ${store} }\nspec:\n  engine: postgresql\n  replication: { synchronous: { acknowledgements: 1 } }\n  members:\n${databaseRegions.map((region) => member(store, region)).join("\n")}`,
    ),
    ...Array.from(
      { length: services },
      (_, n) =>
        `kind: Service\nmetadata: { name: service-${n + 1} }\nspec:\n  objectives: { availability: 99.9%, rto: 30s, rpo: 0s }\n  dataStores: [${names[n % stores]}]\n  routes: [{ host: service-${n + 1}.example.com }]\n  endpoints: [${endpoints.join(", ")}]`,
    ),
    ...regions.map((region) => {
      const tcp = names.map((store) => `${store}: "127.0.0.1:${take()}"`).join(", ");
      return `kind: Edge\nmetadata: { name: edge-${region} }\nspec: { region: ${region}, http: "127.0.0.1:${take()}", admin: "127.0.0.1:${take()}", tcp: { ${tcp} }, stateDir: "${folder}/edge-${region}" }`;
    }),
  ];
  return documents.map((text) => `apiVersion: holdfast/v1\n${text}\n`).join("---\n");
}
