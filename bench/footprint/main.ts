/**
 * `npm run bench -- footprint`: the memory and CPU use of an idle region, compared with Patroni's leader.
 *
 * Our programs are bundled first, as users install them (`--program src/cli/cli.ts`: the sources, about 10 MB more per process).
 * `--beside FILE` measures the compiled command line of another version too. Afterwards it measures the CPU time of `holdfast status`,
 * with the agent's share, and how long the loss of the region leaves a data store without a primary.
 *
 * Memory is the proportional set size (pages that processes share are divided among them); CPU use is a share of one core, PostgreSQL
 * and etcd not counted, and a multiple of what a bare Node needs to send itself ten datagrams a second. It measures the primary's region with the embedded store and the default profile with its shortest leases,
 * which cost most: agents begin after an hour without delays (`--profile balanced`: as on a new host). Patroni needs root and its
 * packages (`scripts/install-test-parts.sh --peers`).
 */
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { programFile } from "../../src/host/program-file.ts";
import { patroni } from "../peers/patroni.ts";
import { startBareNode } from "../shared/bare-node.ts";
import { benchFlags, numberFlag } from "../shared/flags.ts";
import { type IdleSystem, startIdleSystem } from "../shared/idle-system.ts";
import { median } from "../shared/median.ts";
import { childrenSeconds, eventLoopMs, memoryMb, processorSeconds } from "../shared/processor.ts";
import { writeResults } from "../shared/results.ts";

const values = benchFlags(import.meta.url, {
  stores: { type: "string", default: "1,10" },
  services: { type: "string", default: "0" },
  regions: { type: "string", default: "3" },
  seconds: { type: "string", default: "60" },
  settle: { type: "string", default: "20" },
  program: { type: "string" },
  beside: { type: "string" },
  profile: { type: "string" },
  "without-patroni": { type: "boolean", default: false },
  json: { type: "string" },
});
const seconds = numberFlag("seconds", values.seconds);
const settle = numberFlag("settle", values.settle);
const size = {
  services: numberFlag("services", values.services, 0),
  regions: numberFlag("regions", values.regions, 3),
};
const program = values.program ?? programFile("src/cli/cli.ts");

interface Row {
  readonly system: string;
  readonly process: string;
  readonly "memory MB": number;
  readonly "core %": number;
  readonly "times a bare Node": number;
  /** A stall of the machine lengthens fitted leases or moves primaries, and both lower the cost. */
  readonly leases?: string;
  readonly "status ms"?: number;
  readonly "failover s"?: number;
}

async function measure(system: string, processes: Readonly<Record<string, number>>): Promise<Row[]> {
  using bare = startBareNode();
  await sleep(settle * 1000);
  const before = new Map(Object.entries(processes).map(([name, pid]) => [name, processorSeconds(pid)]));
  const bareBeforeMs = eventLoopMs(Number(bare.pid));
  await sleep(seconds * 1000);
  const bareSeconds = (eventLoopMs(Number(bare.pid)) - bareBeforeMs) / 1000;
  const used = Object.entries(processes).map(([name, pid]) => ({
    name,
    mb: memoryMb(pid),
    cpu: processorSeconds(pid) - (before.get(name) as number),
  }));
  const sum = (of: "mb" | "cpu") => used.reduce((all, one) => all + one[of], 0);
  const together = used.length === 1 ? [] : [{ name: "together", mb: sum("mb"), cpu: sum("cpu") }];
  return [...used, ...together].map(({ name, mb, cpu }) => ({
    system,
    process: name,
    "memory MB": Number(mb.toFixed(1)),
    "core %": Number(((100 * cpu) / seconds).toFixed(2)),
    "times a bare Node": Number((cpu / bareSeconds).toFixed(1)),
  }));
}

function measureStatus(file: string, { clientOptions, processes }: IdleSystem): number {
  const usedMs = () => 1000 * childrenSeconds(process.pid) + eventLoopMs(processes.agent);
  const samples = [1, 2, 3].map(() => {
    const before = usedMs();
    spawnSync(process.execPath, [file, "status", ...clientOptions], { stdio: "ignore" });
    return usedMs() - before;
  });
  return Math.round(median(samples));
}

const rows: Row[] = [];
const programs = { holdfast: program, ...(values.beside !== undefined && { beside: values.beside }) };
for (const stores of values.stores.split(",").map((text) => numberFlag("stores", text)))
  for (const [which, file] of Object.entries(programs)) {
    const folder = mkdtempSync(join(tmpdir(), "holdfast-footprint-"));
    try {
      const system = await startIdleSystem(folder, {
        ...size,
        stores,
        program: file,
        profile: values.profile,
      });
      try {
        const name = `${which}, ${stores} data ${stores === 1 ? "store" : "stores"}`;
        const measured = await measure(name, system.processes);
        const leases = await system.leases();
        console.error(`${name}: ${measured.at(-1)?.["core %"]} % of a core, leases: ${leases}`);
        const statusMs = measureStatus(file, system);
        const failoverS = Number(((await system.loseRegion()) / 1000).toFixed(1));
        rows.push(
          ...measured.map((row) => ({ ...row, leases, "status ms": statusMs, "failover s": failoverS })),
        );
      } finally {
        await system.close();
      }
    } finally {
      rmSync(folder, { recursive: true, force: true, maxRetries: 5 });
    }
  }
if (!values["without-patroni"]) {
  const signal = new AbortController().signal;
  const system = await patroni({ pace: "default", mode: "synchronous" }).start({
    reportProgress: (text) => console.error(text),
    signal,
  });
  try {
    const [first] = system.regions;
    const [leader] = system.managers(first?.name ?? "");
    if (leader !== undefined) rows.push(...(await measure("patroni, default", { leader })));
  } finally {
    await system.close();
  }
}
console.table(rows);
writeResults(values.json, { ...size, seconds, rows });
