/**
 * `npm run bench -- routes`: how long each reading route keeps the event loop of the primary's agent busy, which also renews the lease.
 *
 * Three regions run on this machine. A figure is the CPU time of the agent's main thread during a request, with whatever else the
 * agent did meanwhile. The first request also compiles code. `--commands` also measures the CPU time of commands that only read.
 */
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type Route, routes } from "../../src/agent/api/routes.ts";
import { programFile } from "../../src/host/program-file.ts";
import { benchFlags, numberFlag } from "../shared/flags.ts";
import { type IdleSystem, startIdleSystem } from "../shared/idle-system.ts";
import { median } from "../shared/median.ts";
import { childrenSeconds, eventLoopMs } from "../shared/processor.ts";
import { writeResults } from "../shared/results.ts";

const values = benchFlags(import.meta.url, {
  stores: { type: "string", default: "1" },
  services: { type: "string", default: "20" },
  regions: { type: "string", default: "3" },
  commands: { type: "boolean", default: false },
  program: { type: "string" },
  json: { type: "string" },
});
const size = {
  stores: numberFlag("stores", values.stores),
  services: numberFlag("services", values.services, 0),
  regions: numberFlag("regions", values.regions, 3),
};
const program = values.program ?? programFile("src/cli/cli.ts");

/** The stream of events never ends, and the others need an identifier or a login in progress. */
const paths = (Object.values(routes) as Route[])
  .filter(({ method, path }) => method === "get" && path !== routes.events.path && !path.includes(":"))
  .map(({ path }) => path);

async function measureRoute(system: IdleSystem, path: string) {
  const samples: number[] = [];
  let [status, bytes] = [0, 0];
  for (let round = 0; round < 6; round++) {
    const before = eventLoopMs(system.processes.agent);
    const response = await system.get(path);
    [status, bytes] = [response.status, (await response.arrayBuffer()).byteLength];
    samples.push(eventLoopMs(system.processes.agent) - before);
  }
  const [first = 0, ...later] = samples.map(Math.round);
  return { path, status, kB: Math.round(bytes / 1000), "first ms": first, "later ms": median(later) };
}

function measureCommands({ clientOptions, topologyFile: file }: IdleSystem) {
  const clients = [
    "status",
    "readiness",
    "operations",
    "incident list",
    "traffic routers",
    "traffic sessions",
  ];
  const commands = {
    ...Object.fromEntries(clients.map((words) => [words, clientOptions])),
    doctor: [file, "--region", "west", "--for", "3s"],
    "config validate": [file],
    "config check": [file],
    "config diff": [file, file],
    "config slo": [file],
    "config firewall": [file, "--host", "west"],
  };
  return Object.entries(commands).map(([command, args]) => {
    const before = childrenSeconds(process.pid);
    const { status } = spawnSync(process.execPath, [program, ...command.split(" "), ...args], {
      stdio: "ignore",
    });
    return { command, exit: status, "CPU ms": Math.round(1000 * (childrenSeconds(process.pid) - before)) };
  });
}

const folder = mkdtempSync(join(tmpdir(), "holdfast-routes-"));
try {
  const system = await startIdleSystem(folder, { ...size, program, profile: "balanced" });
  try {
    const rows = [];
    for (const path of [...paths, "/console/"]) rows.push(await measureRoute(system, path));
    console.table(rows.sort((a, b) => b["first ms"] - a["first ms"]));
    const commands = values.commands ? measureCommands(system) : [];
    if (values.commands) console.table(commands);
    writeResults(values.json, { ...size, rows, commands });
  } finally {
    await system.close();
  }
} finally {
  rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
}
