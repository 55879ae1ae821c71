/**
 * `npm run bench -- hold`: what an edge with default limits spends on the requests that it holds during a scripted change of primary.
 *
 * Each waiting request has its own connection. `within` keeps sending through the pause and the release.
 * `waiting` stops sending, to show the CPU time of a full queue. `beyond` sends more than the edge can hold, half of it sheddable. Exits with 1 if a request
 * within the bound fails, or a more important one is refused.
 */
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import type { RoutingTable, ServiceRoute } from "../../src/core/model/routing.ts";
import { digestOf } from "../../src/core/traffic/accept.ts";
import { sha256 } from "../../src/edge/table/signature.ts";
import { type BenchEdge, benchTable, startEdge } from "../shared/edge.ts";
import { benchFlags, numberFlag } from "../shared/flags.ts";
import { median } from "../shared/median.ts";
import { runLoad } from "../shared/open-loop.ts";
import { processorSeconds } from "../shared/processor.ts";
import { writeResults } from "../shared/results.ts";

const values = benchFlags(import.meta.url, {
  rate: { type: "string", default: "2000" },
  json: { type: "string" },
});
const rate = numberFlag("rate", values.rate);
const settings = [
  { name: "within", sendMs: 14_000, pauseMs: 8000, config: {} },
  { name: "waiting", sendMs: 6000, pauseMs: 9000, config: {} },
  { name: "beyond", sendMs: 9000, pauseMs: 8000, config: { connectionsMax: Math.ceil(5.5 * rate) } },
];
/** CPU time and memory growth are measured over the last seconds of the pause. */
const sampleMs = 2000;

const origin = createServer((_request, response) => response.end("ok")).listen(0, "127.0.0.1");
await once(origin, "listening");
const { port } = origin.address() as AddressInfo;
const results: Record<string, Awaited<ReturnType<typeof measure>>> = {};
for (const setting of settings) {
  const directory = mkdtempSync(join(tmpdir(), "holdfast-bench-"));
  const edge = await startEdge(directory, { config: setting.config });
  try {
    results[setting.name] = await measure(edge, setting);
  } finally {
    await edge.stop();
    rmSync(directory, { recursive: true });
  }
}
console.table(results);
writeResults(values.json, results);
process.exit(
  Object.entries(results).some(([name, { failed, shed }]) => 0 < failed + (name === "beyond" ? 0 : shed))
    ? 1
    : 0,
);

async function measure(edge: BenchEdge, { name, sendMs, pauseMs }: (typeof settings)[number]) {
  const streams = ["high", "low"].map((priority) => ({
    request: `POST / HTTP/1.1\r\nhost: bench.example\r\nx-priority: ${priority}\r\ncontent-length: 2\r\n\r\n{}`,
    perSecond: rate / 2,
  }));
  const send = (forMs: number) =>
    runLoad({
      host: "127.0.0.1",
      port: edge.httpPort,
      streams,
      forMs,
      timeoutMs: 30_000,
      connectionsMax: 10 * rate,
    });
  const hasClasses = name === "beyond";
  await edge.apply(tableOf(1, hasClasses));
  await send(2000);
  const idleKb = residentKb(edge);
  await edge.apply(tableOf(2, hasClasses));
  const load = send(sendMs);
  while ((await edge.state()).held === 0) await sleep(5);
  await sleep(pauseMs - sampleMs);
  const before = { kb: residentKb(edge), seconds: processorSeconds(edge.pid) };
  await sleep(sampleMs);
  const after = { kb: residentKb(edge), seconds: processorSeconds(edge.pid) };
  const { held } = await edge.state();
  await edge.apply(tableOf(3, hasClasses));
  const { count, status, stream, tookMs } = await load;
  const all = Array.from({ length: count }, (_, at) => at);
  const shed = all.filter((at) => status[at] === 503 && stream[at] === 1);
  return {
    requests: count,
    held,
    failed: all.filter((at) => status[at] !== 200).length - shed.length,
    shed: shed.length,
    shedAfterMs: Math.round(median(shed.map((at) => tookMs[at] ?? 0)) || 0),
    longestMs: Math.round(tookMs.subarray(0, count).reduce((a, b) => Math.max(a, b))),
    kbEach: Number(((after.kb - idleKb) / held).toFixed(1)),
    growthMb: Math.round((after.kb - before.kb) / 1024),
    cpuPercent: Math.round((100_000 * (after.seconds - before.seconds)) / sampleMs),
  };
}

/** Generation 2 announces the change, and generation 3 names the next primary. */
function tableOf(generation: number, hasClasses: boolean): RoutingTable {
  const low = { name: "low", priority: "sheddable", header: { name: "x-priority", value: "low" } } as const;
  const base = benchTable({
    west: port,
    rules: { adaptive: ["holdMax", "holdMaxCount"] },
    classes: hasClasses ? [low] : [],
  });
  const epoch = generation < 3 ? 1 : 2;
  const stores = {
    origin: { epoch, writer: base.stores.origin?.writer ?? null, changing: generation === 2 },
  };
  const services = { orders: { ...(base.services.orders as ServiceRoute), dataStores: ["origin"] } };
  const draft = { ...base, generation, epoch, stores, services };
  return { ...draft, digest: digestOf(draft, sha256) };
}

function residentKb({ pid }: BenchEdge): number {
  return Number(/^VmRSS:\s+(\d+)/m.exec(readFileSync(`/proc/${pid}/status`, "utf8"))?.[1]);
}
