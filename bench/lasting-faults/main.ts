/**
 * `npm run bench -- lasting-faults`: what the users of healthy regions get while one region has a fault that does not heal.
 *
 *     sudo npm run bench -- lasting-faults [--cases SYSTEM/PLACE/FAULT,...] [--seconds N] [--json FILE] [--logs DIRECTORY]
 *
 * Systems: `members` (three), `witness` (two members and a witness, as after `holdfast init`), `async` (those two members with an
 * RPO of 5 s), `zones` (that with a second zone beside the primary), `patroni` and `patroni-async`. Places: `primary`, `standby`,
 * `witness`, and `all` for an event in which every region counts as healthy.
 *
 * Each case gets a new deployment with the defaults, and 70 ms between regions. Users in each healthy
 * region with a member send 8 requests a second, a quarter of them POSTs, and never retry. A second is bad if a request sent in it
 * fails or takes over 2 s. Exits 1 if an acknowledged order is lost.
 */
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { regionNames } from "../../src/lab/layout.ts";
import { holdfast } from "../peers/holdfast.ts";
import { patroni } from "../peers/patroni.ts";
import { untilRow } from "../peers/peer-database.ts";
import type { RunningSystem, System, SystemRegion } from "../peers/system.ts";
import { benchFlags, numberFlag, refuse } from "../shared/flags.ts";
import { writeResults } from "../shared/results.ts";
import { faults, rateMbitOf, roundTripMs } from "./faults.ts";

const defaultCases = {
  "members/primary":
    "cut-off lossy-etcd-leader flapping gate-blocked replication-blocked edge-frozen edge-down agent-frozen postgres-frozen",
  "members/standby": "cut-off flapping edge-frozen",
  "witness/primary": "cut-off flapping gate-blocked replication-blocked edge-frozen",
  "witness/standby": "flapping",
  "witness/witness": "slow-etcd-leader lossy-etcd-leader",
  "patroni/primary": "cut-off flapping replication-blocked edge-frozen postgres-frozen",
  ...Object.fromEntries(
    ["async", "zones", "patroni-async"].flatMap((system) => [
      [`${system}/primary`, "cut-off"],
      [`${system}/standby`, "cut-off"],
      [`${system}/all`, "etcd-down bulk-write"],
    ]),
  ),
};
const defaults = {
  profile: "fitted",
  replication: "synchronous",
  withDefaults: true,
  seedMegabytesPerSecond: 10,
} as const;
const withRpo = { ...defaults, witness: true, replication: "asynchronous", rpoMs: 5000 } as const;
const systems: Readonly<Record<string, System>> = {
  members: holdfast(defaults),
  witness: holdfast({ ...defaults, witness: true }),
  async: holdfast(withRpo),
  zones: holdfast({ ...withRpo, survivesZone: true }),
  patroni: patroni({ pace: "default", mode: "synchronous" }),
  "patroni-async": patroni({ pace: "default", mode: "asynchronous" }),
};
const requestsPerSecond = 8;
/** Agents measure the distances meanwhile, which decide where requests are served. */
const warmUpSeconds = 8;
const patienceMs = 10_000;
const slowMs = 2000;

const values = benchFlags(import.meta.url, {
  cases: { type: "string" },
  seconds: { type: "string", default: "30" },
  json: { type: "string" },
  logs: { type: "string" },
});
const seconds = numberFlag("seconds", values.seconds);
const names =
  values.cases?.split(",") ??
  Object.entries(defaultCases).flatMap(([where, list]) =>
    list.split(" ").map((fault) => `${where}/${fault}`),
  );
const cases = names.map((name) => {
  const [system = "", place = "", fault = ""] = name.split("/");
  if (!["primary", "standby", "all", system].includes(place)) refuse(`${name}: ${system} has no such place`);
  return {
    name,
    place,
    rateMbit: rateMbitOf[fault],
    system: systems[system] ?? refuse(`${name}: the systems are ${Object.keys(systems).join(", ")}`),
    fault: faults[fault] ?? refuse(`${name}: the faults are ${Object.keys(faults).join(", ")}`),
  };
});
const stop = new AbortController();
const { signal } = stop;
for (const name of ["SIGINT", "SIGTERM"] as const) process.on(name, () => stop.abort());

async function request(url: string, isPost: boolean, second: number) {
  const item = crypto.randomUUID();
  const post = {
    method: "POST",
    headers: { "content-type": "application/json" },
    body: JSON.stringify({ item, quantity: 1 }),
  };
  const sentAt = performance.now();
  const status = await fetch(`${url}/orders?limit=10`, {
    ...(isPost && post),
    signal: AbortSignal.timeout(patienceMs),
  })
    .then((response) => response.arrayBuffer().then(() => response.status))
    .catch(() => 0);
  return {
    item,
    isPost,
    second,
    hasFailed: status !== (isPost ? 201 : 200),
    isSlow: slowMs < performance.now() - sentAt,
  };
}

async function load(urls: readonly string[], forSeconds: number) {
  const requests = [];
  const startedAt = performance.now();
  for (let index = 0; index < forSeconds * requestsPerSecond; index++) {
    const dueS = index / requestsPerSecond;
    await sleep(Math.max(0, startedAt + 1000 * dueS - performance.now()), undefined, { signal });
    requests.push(...urls.map((url) => request(url, index % 4 === 0, Math.floor(dueS))));
  }
  return Promise.all(requests);
}

/** The lab's service reads from its local standby, which would hide the fault from GETs. An ordinary one has a single address. */
async function readFromPrimary(system: RunningSystem): Promise<void> {
  for (const service of system.regions.flatMap(({ name }) => system.processes(name))) {
    if (service.spec.role !== "service") continue;
    Object.assign(service.spec.env, { DATABASE_URL_READ: "" });
    await service.end(0);
    service.start();
    await service.ready(signal);
  }
}

async function measure(system: RunningSystem, { name, place, fault }: (typeof cases)[number]) {
  const primaryQuery = "SELECT member FROM holdfast.epoch ORDER BY epoch DESC LIMIT 1";
  const { member: primary } = await untilRow(system.regions[0]?.writerUrl ?? "", primaryQuery, signal);
  const regionOf = (host: SystemRegion | undefined) => host?.neighbourOf ?? host?.name ?? "";
  const home = system.regions.find((one) => one.member === primary);
  const host = place === "standby" ? system.regions.find((one) => regionOf(one) !== regionOf(home)) : home;
  const region = place === "witness" ? regionNames[2] : (host?.name ?? "");
  const isFaulty = place === "primary" || place === "standby";
  // Users of a region with two zones come through its first.
  const healthy = system.regions.filter(
    (one) => !one.neighbourOf && !(isFaulty && one.name === regionOf(host)),
  );
  const urls = healthy.map(({ httpUrl }) => httpUrl);
  await readFromPrimary(system);
  await load(urls, warmUpSeconds);
  const end = await fault({ system, region, forMs: 1000 * seconds + patienceMs });
  const requests = await load(urls, seconds).finally(() => typeof end === "function" && end());
  const query = `SELECT (${primaryQuery}) AS member, array_agg(item) AS items FROM orders`;
  const after = await untilRow(healthy[0]?.writerUrl ?? "", query, AbortSignal.timeout(patienceMs)).catch(
    () => null,
  );
  const stored = new Set(after?.items as string[] | undefined);
  const timeline = Array.from({ length: seconds }, (_, second) => {
    const sent = requests.filter((one) => one.second === second);
    if (sent.some(({ hasFailed }) => hasFailed)) return "x";
    return sent.some(({ isSlow }) => isSlow) ? "s" : ".";
  }).join("");
  return {
    name,
    badSeconds: timeline.replaceAll(".", "").length,
    failedGets: requests.filter(({ isPost, hasFailed }) => hasFailed && !isPost).length,
    failedPosts: requests.filter(({ isPost, hasFailed }) => hasFailed && isPost).length,
    // Both are null if the database is still unavailable.
    hasMoved: after && after.member !== primary,
    lost:
      after &&
      requests.filter(({ item, isPost, hasFailed }) => isPost && !hasFailed && !stored.has(item)).length,
    timeline,
  };
}

const results = [];
for (const one of cases) {
  const { rateMbit } = one;
  const system = await one.system.start({ roundTripMs, rateMbit, reportProgress: () => undefined, signal });
  try {
    results.push(await measure(system, one));
    console.log(JSON.stringify(results.at(-1)));
  } finally {
    if (values.logs) system.keepLogs(join(values.logs, one.name));
    await system.close();
  }
}
writeResults(values.json, { seconds, results });
process.exitCode = results.some(({ lost }) => lost) ? 1 : 0;
