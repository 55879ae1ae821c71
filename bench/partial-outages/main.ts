/**
 * `npm run bench -- partial-outages`: what users notice of ten partial outages, and that ten busy minutes move nothing.
 *
 *     npm run bench -- partial-outages --set post-mortems|cut-link|packet-loss|calm [--cases NAME,NAME] [--json FILE]
 *
 * Needs Linux, root, and what `holdfast test lab` needs. Traffic and storage failover have their defaults. Users send requests that read and write
 * the database, and SQL clients write through each edge. A request is bad if it fails or takes a second, and a second counts as impact if
 * over 5 % of its requests are bad. Exits 1 if an acknowledged row is lost, if an old primary acknowledges a write, or if a calm case moves
 * the primary or any traffic.
 */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { findFreePorts } from "../../src/adapters/adapters.ts";
import type { StatusView } from "../../src/core/model/status.ts";
import { untilRedundant } from "../../src/lab/drill.ts";
import { regionNames } from "../../src/lab/layout.ts";
import { benchFlags, refuse } from "../shared/flags.ts";
import { primaryRegionOf, startBenchLab } from "../shared/lab.ts";
import { writeResults } from "../shared/results.ts";
import { connect, Writers } from "../shared/writers.ts";
import { type Case, calm, cutLink, faultyRegion, packetLoss, postMortems, runSql } from "./cases.ts";
import { type Sent, Site } from "./site.ts";

const values = benchFlags(import.meta.url, {
  set: { type: "string", default: "post-mortems" },
  cases: { type: "string" },
  json: { type: "string" },
});
const sets = new Map([
  ["calm", calm],
  ["post-mortems", postMortems],
  ["cut-link", cutLink],
  ["packet-loss", packetLoss],
]);
const all = sets.get(values.set) ?? refuse("--set takes post-mortems, cut-link, packet-loss or calm");
const known = all.flatMap(({ cases }) => cases.map(({ name }) => name));
const chosen = values.cases?.split(",") ?? known;
if (!chosen.every((name) => known.includes(name))) refuse(`--cases takes: ${known.join(", ")}`);
const rounds = all
  .map(({ seconds, cases }) => ({ seconds, cases: cases.filter(({ name }) => chosen.includes(name)) }))
  .filter(({ cases }) => cases.length > 0);
const serviceOf = ({ name, isOfService }: Case) => (isOfService ? name : "shop");
/** Requests a second: to the shared service at each edge, and to the service of one case at the faulty region's. */
const rate = 30;
const settleMs = 5000;

const services = new Set(["shop", ...rounds.flatMap(({ cases }) => cases.map(serviceOf))]);
const site = new Site(await findFreePorts(services.size * regionNames.length));
const withServices = (written: string, file: string) => {
  const text = site.addTo(written, [...services]);
  writeFileSync(file, text);
  return text;
};
const { lab, signal } = await startBenchLab("fitted", 0, withServices, { of: "members", canBeSlow: false });
const { observer, world } = lab;
const { regions, secretsDir } = world.layout;

async function status(): Promise<StatusView> {
  const { host, ports } = primaryRegionOf(lab);
  const headers = { authorization: `Bearer ${readFileSync(join(secretsDir, "token"), "utf8").trim()}` };
  return (await fetch(`http://${host}:${ports.agent}/v1/status`, { headers })).json() as Promise<StatusView>;
}

function impactOf(sent: readonly Sent[], from: number) {
  const during = sent.filter(({ at }) => from <= at);
  const seconds = [...Map.groupBy(during, ({ at }) => Math.floor((at - from) / 1000))].flatMap(
    ([second, some]) => (0.05 * some.length < some.filter(({ isBad }) => isBad).length ? [second] : []),
  );
  const bad = during.filter(({ isBad }) => isBad).length;
  return { impactS: seconds.length, overAfterS: (seconds.at(-1) ?? -1) + 1, bad, requests: during.length };
}

async function measure(one: Case, forMs: number, writers: Writers) {
  const [service, stop] = [serviceOf(one), new AbortController()];
  const edges = one.isOfService ? [world.region(faultyRegion)] : regions;
  const loads = edges.map((edge) => site.load(service, edge, rate, stop.signal));
  const epochNow = () => observer.seen.leases.get("orders-db")?.epoch ?? 0;
  await pause(settleMs, undefined, { signal });
  const [from, epoch] = [performance.now(), epochNow()];
  await one.run({ lab, site, service, forMs });
  const { traffic } = await status();
  await pause(settleMs, undefined, { signal });
  stop.abort();
  const result = {
    name: one.name,
    primaryMoves: epochNow() - epoch,
    writeGapsMs: regions.map(({ name }) => writers.longestGapMs(name, from)),
    evacuated: Object.keys(observer.seen.table?.table.drains ?? {}).filter((name) =>
      name.endsWith(`/${service}`),
    ),
    brakes: (traffic?.held ?? []).filter((held) => held.service === service).map(({ brake }) => brake),
    ...impactOf((await Promise.all(loads)).flat(), from),
  };
  console.log(JSON.stringify(result));
  return result;
}

try {
  await runSql(
    lab,
    "create table ticks (id int primary key)",
    "create table visits (id serial primary key)",
    "create table bulk (n int, filler text)",
  );
  site.attach(lab);
  const urls = regions.map(({ name, host, ports }) => [name, world.databaseUrl(ports.edgeTcp, host)]);
  const writers = new Writers(Object.fromEntries(urls));
  // Traffic failover waits for a new primary to settle.
  await pause(settleMs, undefined, { signal });
  const results = [];
  for (const { seconds, cases } of rounds) {
    results.push(...(await Promise.all(cases.map((one) => measure(one, seconds * 1000, writers)))));
    await untilRedundant(observer, lab.topology, 120_000, signal);
  }
  await writers.stop();
  const { ports, host } = primaryRegionOf(lab);
  const client = await connect(world.databaseUrl(ports.edgeTcp, host));
  const lost = await writers.lost(client);
  await client.end();
  const { fromOldPrimary, late, acknowledged } = writers;
  console.log(
    `${acknowledged.length} rows acknowledged, ${lost} lost, ${fromOldPrimary} by an old primary, ${late} arrived late`,
  );
  for (const { because } of observer.seen.incidents.values()) console.log(`incident: ${because}`);
  writeResults(values.json, { results, acknowledged: acknowledged.length, lost, fromOldPrimary, late });
  const hasMoved = results.some(({ primaryMoves, evacuated }) => 0 < primaryMoves + evacuated.length);
  process.exitCode = lost + fromOldPrimary === 0 && !(all === calm && hasMoved) ? 0 : 1;
} finally {
  await lab.close();
}
process.exit();
