/** Runs Django under gunicorn in each region of the lab, with a plain HAProxy beside the edge. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseAllDocuments, stringify } from "yaml";
import { compileLayout } from "../../src/lab/layout.ts";
import type { World } from "../../src/lab/world.ts";

/** Each region has its own network, so these ports are free. */
export const site = { ports: [8001, 8002], haproxyPort: 8000, workers: 2, workMs: 500, queries: 2 };

/** Gives the service of the lab's topology the site's instances, and every default. */
export const withSite: typeof compileLayout = (text, file) => {
  const documents = parseAllDocuments(text).map((document) => document.toJS());
  const service = documents.find(({ kind }) => kind === "Service");
  const { objectives, dataStores } = service.spec;
  const endpoints = service.spec.endpoints.flatMap(({ region, url }: { region: string; url: string }) =>
    site.ports.map((port) => ({ region, url: `http://${new URL(url).hostname}:${port}` })),
  );
  service.spec = { objectives, dataStores, endpoints };
  const changed = documents.map((document) => stringify(document)).join("---\n");
  writeFileSync(file, changed);
  return compileLayout(changed, file);
};

/** Returns a function that restarts the instances of every region, one after the other. */
export async function startSite(
  world: World,
  python: string,
  stack: AsyncDisposableStack,
  signal: AbortSignal,
) {
  const deployments = world.layout.regions.map(async ({ name, host, ports, prefix }) => {
    world.one(name, "service").stop();
    const cwd = join(world.layout.root, `site-${name}`);
    mkdirSync(cwd);
    const database = new URL(world.databaseUrl(ports.edgeTcp, host));
    const env = {
      ...process.env,
      PYTHONPATH: import.meta.dirname,
      PYTHONDONTWRITEBYTECODE: "1",
      WORK_MS: String(site.workMs),
      PGHOST: host,
      PGPORT: database.port,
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
      const flags = ["--preload", "--log-level=error", `--workers=${site.workers}`, `--bind=${host}:${port}`];
      const child = run(python, "-m", "gunicorn", ...flags, "shop");
      running.set(port, child);
      while (!(await fetch(`http://${host}:${port}/healthz`).catch(() => null))) {
        if (child.exitCode !== null) throw new Error(`gunicorn exited in ${name}`);
        await sleep(200, undefined, { signal });
      }
    };
    await Promise.all(site.ports.map(start));
    writeFileSync(join(cwd, "haproxy.cfg"), haproxyConfig(world, host));
    run("haproxy", "-q", "-db", "-f", "haproxy.cfg");
    return async () => {
      for (const [port, child] of [...running]) {
        await sleep(6000, undefined, { signal });
        child.kill();
        await once(child, "exit");
        await start(port);
      }
    };
  });
  const deployers = await Promise.all(deployments);
  return () => Promise.all(deployers.map((deploy) => deploy()));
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
