/**
 * `npm run bench -- edge`: our edge compared with HAProxy, nginx and the proxy packages of Node in one run (about five minutes), each
 * proxy alone on one core, 1 KB: requests a second over 64 connections, and latency at a constant 5,000 a second.
 *
 * Needs haproxy, nginx, wrk and taskset (scripts/install-test-parts.sh), and a package registry for `bench/packages`
 * (`--without-packages` leaves those out). Rounds alternate between the proxies, and the median counts. It also prints the CPU time
 * per request, which is more reliable when the load generator's core is the limit, or when the machine is busy with other things.
 * Exits 1 when a target is missed.
 *
 * With `--telemetry` it compares our edge with itself instead: without spans, metrics and logs by OTLP, and the access log, and with
 * each of them (`--kinds spans,metrics,log,records-all,records,all`).
 * With `--tls`: plain text compared with mutual TLS between processes, and HTTPS for clients,
 * ours and HAProxy's.
 * With `--before DIRECTORY`: our edge compared with that of another checkout, in `--pairs` pairs of new processes.
 */
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { benchFlags, numberFlag, refuse } from "../shared/flags.ts";
import { median } from "../shared/median.ts";
import { installPackages } from "../shared/packages.ts";
import { writeResults } from "../shared/results.ts";
import { measureAgainst } from "./before.ts";
import { type ConstantRate, measureConstantRate } from "./constant-rate.ts";
import { startBenchEdge, startHaproxy, startNginxProxy, startNodeProxy, startOrigin } from "./proxies.ts";
import { measureTelemetry, telemetryKinds } from "./telemetry.ts";
import { measureTls } from "./tls.ts";
import { type Measured, measure, measureBusyRatio } from "./wrk.ts";

const values = benchFlags(import.meta.url, {
  seconds: { type: "string", default: "3" },
  rounds: { type: "string", default: "3" },
  "rate-rounds": { type: "string", default: "7" },
  rate: { type: "string", default: "5000" },
  telemetry: { type: "boolean", default: false },
  tls: { type: "boolean", default: false },
  kinds: { type: "string", default: telemetryKinds.join(",") },
  "without-packages": { type: "boolean", default: false },
  before: { type: "string" },
  pairs: { type: "string", default: "10" },
  json: { type: "string" },
});
const seconds = numberFlag("seconds", values.seconds);
const rounds = numberFlag("rounds", values.rounds);
/**
 * More rounds are needed here: one 30 ms stall of the machine is 1 % of three seconds, and sets the p99
 * alone.
 */
const rateRounds = numberFlag("rate-rounds", values["rate-rounds"]);
const perSecond = numberFlag("rate", values.rate);
const nodePackages = values["without-packages"] ? [] : ["@fastify/http-proxy", "http-proxy-3", "http-proxy"];

const telemetryRatioMin = 0.95;
const beforeRatioMin = 0.97;

const busyRatio = await measureBusyRatio();
const folder = mkdtempSync(join(tmpdir(), "holdfast-bench-"));
if (values.telemetry) {
  try {
    const kinds = values.kinds.split(",");
    const unknown = kinds.find((kind) => !telemetryKinds.some((known) => known === kind));
    if (unknown !== undefined) refuse(`--kinds takes ${telemetryKinds.join(", ")}, not "${unknown}"`);
    const table = await measureTelemetry(folder, { seconds, rounds, kinds });
    console.table(table);
    const last = table.at(-1);
    // CPU time per request counts too, because on a busy machine other processes limit the rate and hide the
    // cost.
    const ratio = Math.min(last?.rateRatio ?? 0, 1 / (last?.cpuRatio ?? 1));
    const isMet = telemetryRatioMin <= ratio && table.every(({ errors }) => errors === 0);
    console.log(
      `with ${last?.name} the edge has ${(ratio * 100).toFixed(1)} % of its capacity, by rate or by CPU time, whichever is less (target ${telemetryRatioMin * 100} %) ${isMet ? "met" : "MISSED"}; other processes took ${(busyRatio * 100).toFixed(0)} % of the machine before it began`,
    );
    writeResults(values.json, { busyRatio, table });
    process.exitCode = isMet ? 0 : 1;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
  process.exit();
}
if (values.tls) {
  try {
    const table = await measureTls(folder, { seconds, rounds });
    console.table(table);
    console.log(`other processes took ${(busyRatio * 100).toFixed(0)} % of the machine before it began`);
    writeResults(values.json, { busyRatio, table });
    process.exitCode = table.every(({ errors }) => errors === 0) ? 0 : 1;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
  process.exit();
}
if (values.before) {
  try {
    const pairs = numberFlag("pairs", values.pairs);
    const table = await measureAgainst(folder, { checkout: values.before, pairs, seconds, rounds });
    console.table(table);
    const ratio = median(table.map(({ rateRatio }) => rateRatio));
    const isMet = beforeRatioMin <= ratio && table.every(({ errors }) => errors === 0);
    console.log(
      `the edge has ${ratio.toFixed(3)} of the earlier rate (target ${beforeRatioMin}) ${isMet ? "met" : "MISSED"}; other processes took ${(busyRatio * 100).toFixed(0)} % of the machine before it began`,
    );
    writeResults(values.json, { busyRatio, table, ratio });
    process.exitCode = isMet ? 0 : 1;
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
  process.exit();
}
const running: { stop(): Promise<void> }[] = [];
try {
  for (const program of ["haproxy", "nginx", "wrk", "taskset"]) execFileSync("which", [program]);
  const origin = await startOrigin(folder);
  running.push(origin);
  const haproxy = await startHaproxy(folder, origin.port);
  running.push(haproxy);
  const nginx = await startNginxProxy(folder, origin.port);
  running.push(nginx);
  const edge = await startBenchEdge(folder, origin.port);
  running.push(edge);

  const subjects: Record<string, { readonly url: string; readonly pid: number }> = {
    direct: { url: `http://127.0.0.1:${origin.port}/`, pid: origin.pid },
    "haproxy http": { url: haproxy.http, pid: haproxy.pid },
    "nginx http": { url: nginx.http, pid: nginx.pid },
    "edge http": { url: edge.http, pid: edge.pid },
  };
  const packages = nodePackages.length === 0 ? "" : await installPackages(folder);
  for (const name of nodePackages) {
    const proxy = await startNodeProxy(name, packages, origin.port);
    running.push(proxy);
    subjects[name] = { url: proxy.http, pid: proxy.pid };
  }
  const results = new Map<string, Measured[]>(Object.keys(subjects).map((name) => [name, []]));
  // The first second warms up the JIT compiler.
  for (const { url, pid } of Object.values(subjects)) await measure(url, pid, 2);
  for (let round = 0; round < rounds; round++)
    for (const [name, { url, pid }] of Object.entries(subjects))
      results.get(name)?.push(await measure(url, pid, seconds));

  const constant = new Map<string, ConstantRate[]>(Object.keys(subjects).map((name) => [name, []]));
  for (let round = 0; round < rateRounds; round++)
    for (const [name, { url }] of Object.entries(subjects))
      if (round < rounds || !nodePackages.includes(name))
        constant.get(name)?.push(await measureConstantRate(url, perSecond, seconds));
  const atRate = (name: string, of: (each: ConstantRate) => number) =>
    Number(median((constant.get(name) ?? []).map(of)).toFixed(2));

  const table = [...results].map(([proxy, measured]) => ({
    proxy,
    requestsPerSecond: Math.round(median(measured.map((each) => each.requestsPerSecond))),
    cpuMicroseconds: Number(median(measured.map((each) => each.cpuMicroseconds)).toFixed(2)),
    p50Ms: median(measured.map((each) => each.p50Ms)),
    p99Ms: median(measured.map((each) => each.p99Ms)),
    errors: measured.reduce((sum, each) => sum + each.errors, 0),
    [`p50Ms at ${perSecond}/s`]: atRate(proxy, ({ p50Ms }) => p50Ms),
    [`p99Ms at ${perSecond}/s`]: atRate(proxy, ({ p99Ms }) => p99Ms),
    "from sending": atRate(proxy, ({ p99FromSentMs }) => p99FromSentMs),
    "not answered": (constant.get(proxy) ?? []).reduce((sum, each) => sum + each.failed, 0),
  }));
  console.table(table);
  const of = (name: string) => table.find(({ proxy }) => proxy === name) as (typeof table)[number];
  const share = {
    byCpu: of("haproxy http").cpuMicroseconds / of("edge http").cpuMicroseconds,
    byWallClock: of("edge http").requestsPerSecond / of("haproxy http").requestsPerSecond,
    atLeast: 0.45,
  };
  const isMet = share.atLeast <= share.byWallClock;
  console.log(
    `requests per second as a share of HAProxy: ${share.byWallClock.toFixed(2)} by wall clock, ${share.byCpu.toFixed(2)} by CPU time of a request (target ${share.atLeast} by wall clock) ${isMet ? "met" : "MISSED"}`,
  );
  // The stricter of the two ratios: the client's own delay before sending is the same for both proxies, and
  // would mask the difference.
  const p99Ratio = Math.max(
    atRate("edge http", ({ p99Ms }) => p99Ms) / atRate("haproxy http", ({ p99Ms }) => p99Ms),
    atRate("edge http", ({ p99FromSentMs }) => p99FromSentMs) /
      atRate("haproxy http", ({ p99FromSentMs }) => p99FromSentMs),
  );
  console.log(
    `p99 at ${perSecond} requests a second: ${p99Ratio.toFixed(2)} times HAProxy's (target 2.5) ${p99Ratio <= 2.5 ? "met" : "MISSED"}`,
  );
  console.log(
    `other processes took ${(busyRatio * 100).toFixed(0)} % of the machine before it began: above 5 % the figures prove little`,
  );
  writeResults(values.json, { busyRatio, table, share, p99Ratio });
  if (!isMet || !(p99Ratio <= 2.5)) process.exitCode = 1;
} finally {
  for (const each of running.reverse()) await each.stop();
  rmSync(folder, { recursive: true, force: true });
}
