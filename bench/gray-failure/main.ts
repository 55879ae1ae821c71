/**
 * `npm run bench -- gray-failure`: one of three regions fails all or a fifth of its requests, or is ten times slower, with all defaults.
 *
 *     npm run bench -- gray-failure [--faults errors,partial,slow] [--rate 100] [--seconds 30] [--json FILE]
 *
 * Agents and edges are real. Each fault hits a service of its own, which usually takes 20 ms and has no data store. `--rate` requests a
 * second, a quarter of them writes, enter at the faulty region. A request is bad if it fails or takes 200 ms or more. Exits 1 unless
 * under 1 % of the requests are bad from 10 s on.
 */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { Agent, createServer, request } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { seededRandom } from "../../src/core/model/primitives/random.ts";
import { programFile } from "../../src/host/program-file.ts";
import { benchFlags, refuse } from "../shared/flags.ts";
import { writeResults } from "../shared/results.ts";

const values = benchFlags(import.meta.url, {
  faults: { type: "string", default: "errors,partial,slow" },
  rate: { type: "string", default: "100" },
  seconds: { type: "string", default: "30" },
  json: { type: "string" },
});
const usualMs = 20;
const kinds: Readonly<Record<string, { readonly fails: number; readonly takesMs: number }>> = {
  errors: { fails: 1, takesMs: usualMs },
  partial: { fails: 0.2, takesMs: usualMs },
  slow: { fails: 0, takesMs: 10 * usualMs },
};
const faults = values.faults.split(",");
const [rate, seconds] = [Number(values.rate), Number(values.seconds)];
for (const fault of faults)
  if (!kinds[fault]) refuse(`--faults takes errors, partial and slow, not ${fault}`);
if (!(rate >= 1 && seconds > 10)) refuse("--rate is at least 1, and --seconds above 10");

const chance = seededRandom(1, "gray failure");
const sick = new Set<string>();
const root = mkdtempSync(join(tmpdir(), "hf-gray-"));
const children: ChildProcess[] = [];
const pool = new Agent({ keepAlive: true });

async function listen(region: string) {
  const server = createServer(({ url = "" }, response) => {
    const service = url.split("/")[1] ?? "";
    const { fails = 0, takesMs = usualMs } = (region === "west" && sick.has(service) && kinds[service]) || {};
    setTimeout(() => response.writeHead(chance() < fails ? 500 : 200).end(), takesMs);
  });
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  return { server, port: (server.address() as AddressInfo).port };
}

async function regionOf(name: string) {
  const [service, agent, http, admin] = await Promise.all([listen(name), listen(""), listen(""), listen("")]);
  return {
    name,
    service: service.port,
    agent: agent.port,
    http: http.port,
    admin: admin.port,
    reserved: [agent, http, admin],
  };
}

const regions = await Promise.all(["west", "central", "north"].map(regionOf));
for (const { server } of regions.flatMap(({ reserved }) => reserved)) server.close();
const endpoints = regions.map(
  ({ name, service }) => `{ region: ${name}, url: "http://127.0.0.1:${service}" }`,
);
const documents = [
  "Topology\nmetadata: { name: gray }\nspec: { mode: auto, store: { embedded: { path: ./store.db } } }",
  ...regions.flatMap(({ name, agent, http, admin }) => [
    `Region\nmetadata: { name: ${name} }\nspec: { jurisdiction: eu, agent: "127.0.0.1:${agent}" }`,
    `Edge\nmetadata: { name: edge-${name} }\nspec: { region: ${name}, http: "127.0.0.1:${http}", admin: "127.0.0.1:${admin}", stateDir: ./edge-${name} }`,
  ]),
  ...Object.keys(kinds).map(
    (name) =>
      `Service\nmetadata: { name: ${name} }\nspec: { objectives: { availability: 99.9%, rto: 30s, rpo: 0s }, endpoints: [${endpoints.join()}] }`,
  ),
];
writeFileSync(
  join(root, "holdfast.yaml"),
  documents.map((text) => `apiVersion: holdfast/v1\nkind: ${text}\n`).join("---\n"),
);

const cli = programFile("src/cli/cli.ts");
function start(region: string, ...command: string[]): void {
  const args = [
    "--topology",
    "holdfast.yaml",
    "--region",
    region,
    "--state-dir",
    `state-${region}`,
    "--secrets-dir",
    "secrets",
  ];
  children.push(spawn(process.execPath, [cli, ...command, ...args], { cwd: root, stdio: "ignore" }));
}

/** Status 0: no response. */
function send(
  method: string,
  path: string,
  port = regions[0]?.http,
): Promise<{ status: number; region: string }> {
  return new Promise((resolve) => {
    const options = {
      host: "127.0.0.1",
      port,
      method,
      path,
      agent: pool,
      signal: AbortSignal.timeout(10_000),
    };
    request(options, (response) =>
      resolve({
        status: response.resume().statusCode ?? 0,
        region: String(response.headers["x-holdfast-region"]),
      }),
    )
      .on("error", () => resolve({ status: 0, region: "" }))
      .end();
  });
}

async function until(what: string, isSo: () => boolean | Promise<boolean>): Promise<void> {
  for (const end = performance.now() + 120_000; !(await isSo()); await sleep(200))
    if (end < performance.now()) throw new Error(`not within 120 s: ${what}`);
}

async function measure(fault: string) {
  const faultAt = performance.now() + 10_000;
  const sent: Promise<{ t: number; isBad: boolean; region: string }>[] = [];
  for (let n = 0; n < (10 + seconds) * rate; n++) {
    const earlyMs = faultAt + (n / rate - 10) * 1000 - performance.now();
    if (earlyMs > 0) await sleep(earlyMs);
    const t = (performance.now() - faultAt) / 1000;
    if (t >= 0) sick.add(fault);
    const began = performance.now();
    const path = `/${fault}/${["products", "cart", "search"][n % 3]}`;
    const response = send(n % 4 === 0 ? "POST" : "GET", path);
    sent.push(
      response.then(({ status, region }) => ({
        t,
        region,
        isBad: status !== 200 || 10 * usualMs <= performance.now() - began,
      })),
    );
  }
  const all = await Promise.all(sent);
  const badIn = (from: number, to: number) =>
    all.filter(({ t, isBad }) => from <= t && t < to && isBad).length;
  const leftAfterS = all.findLast(({ region }) => region === "west")?.t ?? 0;
  const late = all.filter(({ t }) => 10 <= t).length;
  const result = {
    fault,
    leftAfterS,
    badBefore: badIn(-10, 0),
    badAtFirst: badIn(0, 10),
    badLate: badIn(10, Number.POSITIVE_INFINITY),
    late,
  };
  console.log(
    `${fault}: traffic left after ${leftAfterS.toFixed(1)} s; bad requests: ${result.badBefore} before the fault, ${result.badAtFirst} in its first 10 s, ${result.badLate} of ${late} from then on`,
  );
  return result;
}

try {
  start("west", "agent");
  await until("the secrets exist", () => existsSync(join(root, "secrets/postgres.json")));
  await sleep(500);
  for (const { name } of regions) start(name, "edge", "run");
  for (const { name } of regions.slice(1)) start(name, "agent");
  for (const { name, http } of regions)
    await until(`${name} serves`, async () => (await send("GET", "/slow/", http)).status === 200);
  const results = [];
  for (const fault of faults) results.push(await measure(fault));
  if (values.json) writeResults(values.json, { rate, seconds, results });
  process.exitCode = results.every(({ badLate, late }) => badLate < late / 100) ? 0 : 1;
} finally {
  const running = children.filter(({ exitCode, signalCode }) => exitCode === null && signalCode === null);
  for (const child of running) child.kill("SIGKILL");
  await Promise.all(running.map((child) => once(child, "exit")));
  pool.destroy();
  rmSync(root, { recursive: true, force: true });
}
