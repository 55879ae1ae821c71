/**
 * `npm run bench -- dns`: responses per second over UDP of our edge, gdnsd and Knot, each alone on one core, with one zone of a
 * thousand hosts (half a minute).
 *
 * Needs gdnsd, knot, dnsperf and taskset (scripts/install-test-parts.sh --peers). Rounds alternate, and the median counts. It also
 * prints the CPU time per response, which is more reliable on a busy machine. Exits 1 when a target is missed.
 */
import { execFile, execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import { type NameServer, questions, startGdnsd, startKnot, startOurs } from "./dns-parts/servers.ts";
import { cpuSeconds, measureBusyRatio } from "./edge-parts/wrk.ts";
import { benchFlags, numberFlag } from "./parts/flags.ts";
import { median } from "./parts/median.ts";
import { writeResults } from "./parts/results.ts";

const values = benchFlags(import.meta.url, {
  seconds: { type: "string", default: "2" },
  rounds: { type: "string", default: "3" },
  json: { type: "string" },
});
const seconds = numberFlag("seconds", values.seconds);
const rounds = numberFlag("rounds", values.rounds);
/** Of gdnsd's answers a second. */
const shareMin = 0.8;

interface Measured {
  readonly answersPerSecond: number;
  readonly cpuMicroseconds: number;
  readonly lost: number;
}

async function measure({ port, pid }: NameServer, file: string): Promise<Measured> {
  const before = cpuSeconds(pid);
  const command = `-c 1 dnsperf -s 127.0.0.1 -p ${port} -d ${file} -l ${seconds} -c 8 -q 256 -T 1`;
  const { stdout } = await promisify(execFile)("taskset", command.split(" "));
  const answers = Number(/Queries completed:\s+(\d+)/.exec(stdout)?.[1] ?? 0);
  return {
    answersPerSecond: Number(/Queries per second:\s+([\d.]+)/.exec(stdout)?.[1] ?? 0),
    cpuMicroseconds: ((cpuSeconds(pid) - before) / answers) * 1e6,
    lost: Number(/Queries lost:\s+(\d+)/.exec(stdout)?.[1] ?? 0),
  };
}

for (const program of ["gdnsd", "knotd", "dnsperf", "taskset"]) execFileSync("which", [program]);
const busyRatio = await measureBusyRatio();
const folder = mkdtempSync(join(tmpdir(), "holdfast-bench-"));
const file = join(folder, "questions");
writeFileSync(file, `${questions()}\n`);
const running: NameServer[] = [];
try {
  const servers = {
    edge: await startOurs(folder),
    gdnsd: await startGdnsd(folder),
    knot: await startKnot(folder),
  };
  running.push(...Object.values(servers));
  const measured = new Map<string, Measured[]>(Object.keys(servers).map((name) => [name, []]));
  // The first second belongs to the compiler of the JavaScript engine.
  for (const server of running) await measure(server, file);
  for (let round = 0; round < rounds; round++)
    for (const [name, server] of Object.entries(servers))
      measured.get(name)?.push(await measure(server, file));
  const table = [...measured].map(([server, all]) => ({
    server,
    answersPerSecond: Math.round(median(all.map((each) => each.answersPerSecond))),
    cpuMicroseconds: Number(median(all.map((each) => each.cpuMicroseconds)).toFixed(2)),
    lost: all.reduce((sum, each) => sum + each.lost, 0),
  }));
  console.table(table);
  const rate = (name: string) => table.find(({ server }) => server === name)?.answersPerSecond ?? 0;
  const share = rate("edge") / rate("gdnsd");
  console.log(
    `answers a second as a share of gdnsd: ${share.toFixed(2)} (target ${shareMin}) ${shareMin <= share ? "met" : "MISSED"}`,
  );
  console.log(
    `other processes took ${(busyRatio * 100).toFixed(0)} % of the machine before it began: above 5 % the figures prove little`,
  );
  writeResults(values.json, { busyRatio, table, share });
  if (!(shareMin <= share)) process.exitCode = 1;
} finally {
  for (const server of running.reverse()) await server.stop();
  rmSync(folder, { recursive: true, force: true });
}
