/**
 * `npm run bench -- plain-balancer`: Django under gunicorn without a fault, through edges and through a plain HAProxy in each region.
 *
 *     npm run bench -- plain-balancer --django PYTHON [--replicas] [--loads 10,50,80] [--seconds 60] [--json FILE]
 *
 * Needs root, HAProxy, and a Python with Django, psycopg2 and gunicorn. The regions are 70, 80 and 140 ms apart. Users log in and open
 * three pages, at 10 %, 50 % and 80 % of what a distant region can serve, while every instance is restarted once.
 *
 * Exits 1 if edges fail more requests than HAProxy at any load. A lost session counts as a failure.
 *
 * With --replicas, pages have 20 queries and use the guide's replica configuration, and one request in ten writes. It compares
 * `readYourWrites` with the other placements, and exits 1 if its users miss a write or get an error.
 */
import { resolve } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { percentile } from "../../src/core/model/primitives/percentile.ts";
import { prepareEnvironment } from "../../src/lab/own-environment.ts";
import { benchFlags, numberFlag, refuse } from "../shared/flags.ts";
import { writeResults } from "../shared/results.ts";
import { compareReplicaPlacements } from "./placements.ts";
import { shop, site, startDistantSite } from "./site.ts";

const values = benchFlags(import.meta.url, {
  django: { type: "string" },
  seconds: { type: "string", default: "60" },
  replicas: { type: "boolean", default: false },
  loads: { type: "string", default: "10,50,80" },
  json: { type: "string" },
});
const python = resolve(
  values.django ?? refuse("--django must name a Python with Django, psycopg2 and gunicorn"),
);
const seconds = numberFlag("seconds", values.seconds);
const loads = values.loads.split(",").map((percent) => numberFlag("loads", percent) / 100);
const stop = new AbortController();
for (const event of ["SIGINT", "SIGTERM"]) process.on(event, () => stop.abort(new Error("interrupted")));
const { signal } = stop;
const paths = ["/login", "/page", "/page", "/page"];
const capacityRps = (1000 * site.ports.length * site.workers) / (site.workMs + 80 * site.queries);

/** A user leaves after the first failure. Status 0 means that there was no response. */
async function visit(origin: string) {
  const results: { status: number; ms: number }[] = [];
  const cookies: string[] = [];
  for (const path of paths) {
    const since = performance.now();
    const response = await fetch(origin + path, {
      method: path === "/login" ? "POST" : "GET",
      headers: cookies.length === 0 ? {} : { cookie: cookies.join("; ") },
      redirect: "manual",
    }).catch(() => null);
    await response?.text();
    results.push({ status: response?.status ?? 0, ms: performance.now() - since });
    if (response?.status !== 200) break;
    cookies.push(...response.headers.getSetCookie().map((text) => text.replace(/;.*/, "")));
    await sleep(500);
  }
  return results;
}

async function runUsers(origins: readonly string[], load: number) {
  const everyMs = (1000 * paths.length) / (load * capacityRps * origins.length);
  const visits = Array.from({ length: (1000 * seconds) / everyMs }, async (_, index) => {
    await sleep(index * everyMs, undefined, { signal });
    return visit(origins[index % origins.length] as string);
  });
  const results = (await Promise.all(visits)).flat();
  const times = results.map(({ ms }) => Math.round(ms)).sort((a, b) => a - b);
  return {
    requests: results.length,
    failed: results.filter(({ status }) => status !== 200).length,
    logouts: results.filter(({ status }) => status === 302).length,
    p50Ms: percentile(times, 0.5),
    p90Ms: percentile(times, 0.9),
  };
}

async function measure(): Promise<boolean> {
  await using stack = new AsyncDisposableStack();
  const { regions } = await startDistantSite(shop, python, stack, signal);
  const deploy = () => Promise.all(regions.map((region) => region.deploy()));
  const haproxies = regions.map(({ haproxy }) => haproxy);
  const edges = regions.map(({ edge }) => edge);
  const rows = [];
  for (const load of loads) {
    const [haproxy] = await Promise.all([runUsers(haproxies, load), deploy()]);
    const [holdfast] = await Promise.all([runUsers(edges, load), deploy()]);
    console.log(`${100 * load} % load`);
    console.table({ haproxy, holdfast });
    rows.push({ load, haproxy, holdfast });
  }
  writeResults(values.json, { rows });
  return rows.every(({ haproxy, holdfast }) => holdfast.failed <= haproxy.failed);
}

async function measureReplicas(): Promise<boolean> {
  const rows = await compareReplicaPlacements({ python, loads, seconds, signal });
  writeResults(values.json, { rows });
  return rows.every(({ placements }) => placements.cookie?.failed === 0 && placements.cookie.missed === 0);
}

prepareEnvironment();
process.exit((await (values.replicas ? measureReplicas() : measure())) ? 0 : 1);
