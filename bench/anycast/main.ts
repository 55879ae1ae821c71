/**
 * `npm run bench -- anycast`: two edges announce one address with the recipe in `examples/anycast`, and one is cut off from the primary.
 *
 *     npm run bench -- anycast [--json FILE]
 *
 * Needs root, BIRD 2, curl and iproute2, and runs in network namespaces of its own. BIRD, the edges and the script are real; the primary
 * is a listener that responds like a gate. Exits 1 if the isolated edge keeps the traffic, or if the address is ever without a route.
 */
import { type ChildProcess, execFileSync, spawn, spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, readlinkSync, rmSync, writeFileSync } from "node:fs";
import { get } from "node:http";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { benchFlags } from "../shared/flags.ts";
import { writeResults } from "../shared/results.ts";

const values = benchFlags(import.meta.url, { json: { type: "string" } });
const networkOf = (pid: number | string) => readlinkSync(`/proc/${pid}/ns/net`);
const outer = process.env.HOLDFAST_OUTER_NETWORK ?? networkOf("self");
if (outer === networkOf("self")) {
  const env = { ...process.env, HOLDFAST_OUTER_NETWORK: outer };
  process.exit(
    spawnSync("unshare", ["-n", process.execPath, ...process.argv.slice(1)], { stdio: "inherit", env })
      .status ?? 1,
  );
}

const fileOf = (path: string) => fileURLToPath(new URL(path, import.meta.url));
const [anycast, primary] = ["198.51.100.1", "10.9.0.1"];
const root = mkdtempSync(join(tmpdir(), "hf-anycast-"));
const children: ChildProcess[] = [];
const start = (command = "", ...args: string[]) => {
  const child = spawn(command, args, { stdio: ["ignore", "ignore", "inherit"] });
  children.push(child);
  return child;
};
const ip = (inside: readonly string[], ...commands: string[]) => {
  const [program, ...args] = [...inside, "ip", "-batch", "-"];
  execFileSync(program, args, { input: commands.join("\n") });
};
const startBird = (inside: readonly string[], name: string, config: string) => {
  writeFileSync(join(root, `${name}.conf`), config);
  start(...inside, "bird", "-f", "-c", join(root, `${name}.conf`), "-s", join(root, `${name}.ctl`));
};

/** Returns the command prefix that runs a program in the region. */
async function startRegion(name: string, n: number): Promise<readonly string[]> {
  const { pid = 0 } = start("unshare", "-n", "sleep", "600");
  while (networkOf(pid) === networkOf("self")) await sleep(10);
  const inside = ["nsenter", "-t", String(pid), "-n"];
  ip(
    [],
    `link add ${name} type veth peer name up0 netns ${pid}`,
    `addr add 10.0.${n}.1/24 dev ${name}`,
    `link set ${name} up`,
  );
  ip(
    inside,
    "link set lo up",
    `addr add ${anycast}/32 dev lo`,
    `addr add 10.0.${n}.2/24 dev up0`,
    "link set up0 up",
  );
  ip(inside, `route add default via 10.0.${n}.1`);
  startBird(
    inside,
    name,
    readFileSync(fileOf("../../examples/anycast/bird.conf"), "utf8").replaceAll("10.0.1.", `10.0.${n}.`),
  );
  start(...inside, process.execPath, fileOf("region.ts"), name, mkdtempSync(join(root, "edge-")), primary);
  start(
    ...inside,
    fileOf("../../examples/anycast/announce.sh"),
    "http://127.0.0.1:8080/.holdfast/servez",
    join(root, `${name}.ctl`),
  );
  return inside;
}

/** The router prefers west. */
const routerConfig = `router id ${primary};
protocol device {}
protocol bfd {}
protocol kernel { ipv4 { export all; }; }
${[1, 2].map((n) => `protocol bgp { local as 64496; neighbor 10.0.${n}.2 as 64512; bfd on; ipv4 { import filter { bgp_local_pref = ${300 - n}; accept; }; export none; }; }`).join("\n")}
`;

/** The edge that served a request, or what went wrong. */
function ask(path: string): Promise<string> {
  return new Promise((resolve) => {
    get({ host: anycast, port: 8080, path, agent: false, signal: AbortSignal.timeout(2000) }, (response) => {
      response.resume();
      resolve(
        response.statusCode === 200
          ? String(response.headers["x-holdfast-edge"] ?? "ok")
          : `status ${response.statusCode}`,
      );
    }).on("error", (error: NodeJS.ErrnoException) => resolve(error.code ?? "error"));
  });
}

/** Sends ten requests a second until `isDone`, and returns the seconds that this took. */
async function secondsUntil(what: string, isDone: (result: string) => boolean, path = "/"): Promise<number> {
  const began = performance.now();
  let doneAt = 0;
  while (doneAt === 0) {
    if (began + 90_000 < performance.now()) throw new Error(`not within 90 s: ${what}`);
    void ask(path).then((result) => {
      if (isDone(result)) doneAt ||= performance.now();
    });
    await sleep(100);
  }
  const seconds = Math.round((doneAt - began) / 100) / 10;
  console.log(`${what}: ${seconds} s`);
  return seconds;
}

const routes = () => execFileSync("ip", ["route"], { encoding: "utf8" });

try {
  ip([], "link set lo up", `addr add ${primary}/32 dev lo`);
  createServer((socket) => socket.on("error", () => undefined).on("data", () => socket.end("N")))
    .listen(5432, primary)
    .unref();
  const [west, central] = [await startRegion("west", 1), await startRegion("central", 2)];
  startBird([], "router", routerConfig);
  await secondsUntil(
    "west serves and is announced",
    (edge) => edge === "west" && routes().includes("100.0/24 via 10.0.1.2"),
  );
  await sleep(8000);
  ip(west, `route add unreachable ${primary}`);
  const withdrawnS = await secondsUntil(
    "west is isolated, until central serves",
    (edge) => edge === "central",
  );
  ip(central, `route add unreachable ${primary}`);
  const results = new Set<string>();
  const isWithdrawn = (result: string) => results.add(result) && !routes().includes("100.0/24");
  await secondsUntil("both are isolated, until both have withdrawn", isWithdrawn, "/.holdfast/livez");
  results.add(await ask("/.holdfast/livez"));
  console.log(`responses of the address meanwhile and afterwards: ${[...results].join(", ")}`);
  if (results.has("ENETUNREACH") || !routes().includes("100.0/23"))
    throw new Error("the address had no route");
  ip(central, `route del unreachable ${primary}`);
  const announcedS = await secondsUntil(
    "central is connected again, until it serves",
    (edge) => edge === "central",
  );
  if (values.json) writeResults(values.json, { withdrawnS, announcedS });
} finally {
  // The scripts stop first, because they notify BIRD when they exit.
  for (const child of children.filter(({ spawnargs }) => spawnargs.some((one) => one.endsWith(".sh"))))
    child.kill();
  await sleep(3000);
  for (const child of children) child.kill();
  await sleep(500);
  rmSync(root, { recursive: true, force: true });
}
