/** Runs Django under gunicorn in each region of the lab, with a plain HAProxy beside the edge. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseAllDocuments, stringify } from "yaml";
import { readLagMaxMs } from "../../src/core/traffic/standby-lag.ts";
import { startDemo } from "../../src/lab/demo.ts";
import { compileLayout } from "../../src/lab/layout.ts";
import type { World } from "../../src/lab/world.ts";

/** Each region has its own network, so these ports are free. */
export const site = { ports: [8001, 8002], haproxyPort: 8000, workers: 2, workMs: 500, queries: 2 };

export interface Application {
  /** The WSGI module in this directory. */
  readonly module: string;
  readonly gunicornFlags: readonly string[];
  readonly env: Readonly<Record<string, string>>;
  /** Name -> text of the files in its working directory. */
  readonly files: Readonly<Record<string, string>>;
  /** Name -> further fields of a service. With several services, the first segment of a path selects one. */
  readonly services: Readonly<Record<string, object>>;
}

export const shop: Application = {
  module: "shop",
  gunicornFlags: [`--workers=${site.workers}`],
  env: { WORK_MS: String(site.workMs) },
  files: {},
  services: { orders: {} },
};

/** Starts three regions that are 70, 80 and 140 ms apart, with the application in each. */
export async function startDistantSite(
  app: Application,
  python: string,
  stack: AsyncDisposableStack,
  signal: AbortSignal,
) {
  const folder = mkdtempSync(join(tmpdir(), "holdfast-plain-"));
  chmodSync(folder, 0o755);
  stack.defer(() => rmSync(folder, { recursive: true, force: true }));
  const demo = await startDemo({
    profile: "fitted",
    witness: false,
    store: "etcd",
    rtoMs: 30_000,
    rpoMs: 0,
    folder,
    stateFile: null,
    roundTripMs: 12,
    readLagMaxMs,
    withLoad: false,
    rates: { orders: 0, reads: 0 },
    version: "bench",
    compile: (text, file) => compileWith(app, text, file),
    reportProgress: console.error,
    signal,
  });
  stack.defer(() => demo.close());
  demo.setRoundTrips([
    [0, 70, 80],
    [70, 0, 140],
    [80, 140, 0],
  ]);
  const regions = await startInstances(demo.world, app, python, stack, signal);
  await sleep(10_000, undefined, { signal });
  return { demo, regions };
}

/** Replaces the service of the lab's topology with the application's, which have every other default. */
function compileWith({ services }: Application, text: string, file: string) {
  const documents = parseAllDocuments(text).map((document) => document.toJS());
  const service = documents.find(({ kind }) => kind === "Service");
  const { objectives, dataStores } = service.spec;
  const endpoints = service.spec.endpoints.flatMap(({ region, url }: { region: string; url: string }) =>
    site.ports.map((port) => ({ region, url: `http://${new URL(url).hostname}:${port}` })),
  );
  const own = Object.entries(services).map(([name, more]) => ({
    ...service,
    metadata: { name },
    spec: { objectives, dataStores, endpoints, ...more },
  }));
  const all = documents.flatMap((document) => (document === service ? own : document));
  const changed = all.map((document) => stringify(document)).join("---\n");
  writeFileSync(file, changed);
  return compileLayout(changed, file);
}

function startInstances(
  world: World,
  app: Application,
  python: string,
  stack: AsyncDisposableStack,
  signal: AbortSignal,
) {
  const regions = world.layout.regions.map(async ({ name, host, ports, prefix }) => {
    world.one(name, "service").stop();
    const cwd = join(world.layout.root, `site-${name}`);
    mkdirSync(cwd);
    for (const [file, text] of Object.entries(app.files)) writeFileSync(join(cwd, file), text);
    const database = new URL(world.databaseUrl(ports.edgeTcp, host));
    const env = {
      ...process.env,
      ...app.env,
      PYTHONPATH: import.meta.dirname,
      PYTHONDONTWRITEBYTECODE: "1",
      PGHOST: host,
      PGPORT: database.port,
      READS_PORT: String(ports.edgeReads),
      PGUSER: database.username,
      PGPASSWORD: decodeURIComponent(database.password),
      PGDATABASE: database.pathname.slice(1),
    };
    const run = (...command: string[]) => {
      signal.throwIfAborted();
      const child = spawn("env", [...prefix, ...command], {
        cwd,
        env,
        stdio: ["ignore", "ignore", "inherit"],
      });
      stack.defer(() => void child.kill());
      return child;
    };
    const running = new Map<number, ChildProcess>();
    const start = async (port: number) => {
      const flags = ["--preload", "--log-level=error", ...app.gunicornFlags, `--bind=${host}:${port}`];
      const child = run(python, "-m", "gunicorn", ...flags, app.module);
      running.set(port, child);
      while (!(await fetch(`http://${host}:${port}/healthz`).catch(() => null))) {
        if (child.exitCode !== null) throw new Error(`gunicorn exited in ${name}`);
        await sleep(200, undefined, { signal });
      }
    };
    const startAll = () => Promise.all(site.ports.map(start));
    await startAll();
    writeFileSync(join(cwd, "haproxy.cfg"), haproxyConfig(world, host));
    run("haproxy", "-q", "-db", "-f", "haproxy.cfg");
    return {
      name,
      edge: `http://${host}:${ports.edge}`,
      haproxy: `http://${host}:${site.haproxyPort}`,
      start: startAll,
      /** Stops the instances without finishing their requests. */
      abort() {
        for (const child of running.values()) child.kill("SIGQUIT");
      },
      /** Restarts the instances, one after the other. */
      async deploy() {
        for (const [port, child] of [...running]) {
          await sleep(6000, undefined, { signal });
          child.kill();
          await once(child, "exit");
          await start(port);
        }
      },
    };
  });
  return Promise.all(regions);
}

function haproxyConfig({ layout }: World, ownHost: string): string {
  const servers = layout.regions.flatMap(({ name, host }) =>
    site.ports.map(
      (port) => `  server ${name}-${port} ${host}:${port} check${host === ownHost ? "" : " backup"}\n`,
    ),
  );
  return `global
  maxconn 2000
listen site
  bind ${ownHost}:${site.haproxyPort}
  mode http
  option redispatch
  option httpchk GET /healthz
  timeout connect 5s
  timeout client 50s
  timeout server 50s
${servers.join("")}`;
}
