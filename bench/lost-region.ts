/**
 * `npm run bench -- lost-region`: what Chromium, curl, Node and Java see when the region of their edge is lost, by DNS and by anycast.
 *
 *     npm run bench -- lost-region --fault dead|cut-off [--seconds 90] [--json FILE]
 *
 * Needs root, BIRD 2, unbound, nftables, Chromium, curl and a JDK, and runs in namespaces of its own. The three edges are real. There are
 * no agents, and the primary, in a surviving region, is a listener that responds like a gate. Each client sends one GET after another, a
 * second apart. Exits 1 if a client has not recovered by the end.
 */
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, readlinkSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { type Client, clientsOf } from "./lost-region-parts/clients.ts";
import {
  anycast,
  hostOf,
  regions,
  resolverConfig,
  routerConfig,
  subnetOf,
} from "./lost-region-parts/network.ts";
import { benchFlags, numberFlag, refuse } from "./parts/flags.ts";
import { writeResults } from "./parts/results.ts";

const values = benchFlags(import.meta.url, {
  fault: { type: "string", default: "dead" },
  seconds: { type: "string", default: "90" },
  json: { type: "string" },
});
if (!["dead", "cut-off"].includes(values.fault)) refuse("--fault takes dead or cut-off");
const durationMs = 1000 * numberFlag("seconds", values.seconds);
/** A slower response counts as trouble. */
const slowMs = 2000;

const networkOf = (pid: number | string) => readlinkSync(`/proc/${pid}/ns/net`);
const outer = process.env.HOLDFAST_OUTER_NETWORK ?? networkOf("self");
if (outer === networkOf("self")) {
  const direct = Object.entries(process.env).filter(([name]) => !/_proxy$/i.test(name));
  const env = { ...Object.fromEntries(direct), HOLDFAST_OUTER_NETWORK: outer };
  // All processes of a PID namespace end with its first one.
  const args = ["--net", "--pid", "--mount-proc", "--kill-child", process.execPath, ...process.argv.slice(1)];
  process.exit(spawnSync("unshare", args, { stdio: "inherit", env }).status ?? 1);
}

const root = mkdtempSync(join(tmpdir(), "hf-lost-region-"));
const fileOf = (path: string) => fileURLToPath(new URL(path, import.meta.url));
const start = (command = "", ...args: string[]) =>
  spawn(command, args, { stdio: ["ignore", "ignore", "inherit"] });
const run = ([command = "", ...args]: readonly string[], ...lines: string[]) =>
  execFileSync(command, args, { input: `${lines.join("\n")}\n`, encoding: "utf8" });

function fileWith(name: string, text: string): string {
  writeFileSync(join(root, name), text);
  return join(root, name);
}

async function until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
  for (const deadline = performance.now() + 300_000; !(await holds()); await sleep(200))
    if (deadline < performance.now()) throw new Error(`not within five minutes: ${what}`);
}

/** Returns the command prefix that runs a program in the region. */
async function startRegion(name: string): Promise<readonly string[]> {
  const { pid = 0 } = start("unshare", "-n", "sleep", "infinity");
  await until(`${name} has a network`, () => networkOf(pid) !== networkOf("self"));
  const inside = ["nsenter", "-t", String(pid), "-n"];
  const router = `${subnetOf(name)}1`;
  run(
    ["ip", "-batch", "-"],
    `link add ${name} type veth peer name up0 netns ${pid}`,
    `addr add ${router}/24 dev ${name}`,
    `link set ${name} up`,
  );
  run(
    [...inside, "ip", "-batch", "-"],
    "link set lo up",
    `addr add ${anycast}/32 dev lo`,
    `addr add ${hostOf(name)}/24 dev up0`,
    "link set up0 up",
    `route add default via ${router}`,
  );
  const config = readFileSync(fileOf("../examples/anycast/bird.conf"), "utf8").replaceAll(
    "10.0.1.",
    subnetOf(name),
  );
  const socket = join(root, `${name}.ctl`);
  start(...inside, "bird", "-f", "-c", fileWith(`${name}.conf`, config), "-s", socket);
  start(
    ...inside,
    process.execPath,
    fileOf("lost-region-parts/region.ts"),
    name,
    mkdtempSync(join(root, "edge-")),
  );
  start(
    ...inside,
    fileOf("../examples/anycast/announce.sh"),
    "http://127.0.0.1:8080/.holdfast/servez",
    socket,
  );
  return inside;
}

function filter(inside: readonly string[], hook: string, rule: string): void {
  run(
    [...inside, "nft", "-f", "-"],
    `table ip bench { chain on_${hook} { type filter hook ${hook} priority 0; ${rule}; }; }`,
  );
}

/** `troubleS`: from the fault to the end of the last failed or slow request. */
async function watch(client: Client, faultAt: number) {
  const result = { troubleS: 0, failed: 0, hasRecovered: false };
  while (performance.now() < faultAt + durationMs) {
    const sentAt = performance.now();
    const edge = await client().catch(() => "");
    const now = performance.now();
    result.hasRecovered = edge !== "" && now - sentAt <= slowMs;
    if (faultAt < now && !result.hasRecovered) result.troubleS = Math.round((now - faultAt) / 1000);
    if (faultAt < now && edge === "") result.failed++;
    await sleep(1000);
  }
  return result;
}

async function measure(): Promise<boolean> {
  await using stack = new AsyncDisposableStack();
  stack.defer(() => rmSync(root, { recursive: true, force: true }));
  run(["ip", "-batch", "-"], "link set lo up");
  writeFileSync("/proc/sys/net/ipv4/ip_forward", "1");
  execFileSync("mount", ["--bind", fileWith("resolv.conf", "nameserver 127.0.0.1\n"), "/etc/resolv.conf"]);
  const [west = [], ...others] = await Promise.all(regions.map(startRegion));
  start("bird", "-f", "-c", fileWith("router.conf", routerConfig), "-s", join(root, "router.ctl"));
  start("unbound", "-d", "-c", fileWith("unbound.conf", resolverConfig));
  await until("west is announced", () =>
    execFileSync("ip", ["route"]).includes(`100.0/24 via ${hostOf("west")}`),
  );

  // Until the fault, users can connect only to west.
  for (const inside of others)
    filter(inside, "input", "ip saddr { 10.0.2.1, 10.0.3.1 } tcp dport 8080 reject with tcp reset");
  const { chromium } = await import("playwright-core");
  const browser = stack.use(
    await chromium.launch({ executablePath: "/usr/bin/chromium", args: ["--no-sandbox"] }),
  );
  const clients = new Map<string, Client>();
  for (const [way, host] of Object.entries({ DNS: "www.shop.test", anycast }))
    for (const [name, client] of Object.entries(await clientsOf(`http://${host}:8080/`, browser, stack)))
      clients.set(`${name} by ${way}`, client);
  for (const [name, client] of clients)
    await until(`west serves ${name}`, async () => (await client().catch(() => "")) === "west");

  const faultAt = performance.now() + 5000;
  const watching = [...clients].map(async ([name, client]) => [name, await watch(client, faultAt)] as const);
  await sleep(5000);
  for (const inside of others) run([...inside, "nft", "-f", "-"], "delete table ip bench");
  if (values.fault === "dead") for (const hook of ["input", "output"]) filter(west, hook, "drop");
  else filter([], "forward", "iifname west drop; oifname west drop");
  const results = Object.fromEntries(await Promise.all(watching));
  console.table(results);
  writeResults(values.json, results);
  return Object.values(results).every(({ hasRecovered }) => hasRecovered);
}

process.exit((await measure()) ? 0 : 1);
