/**
 * `npm run bench -- gate`: the overhead of edge and gate per transaction, compared with plain PostgreSQL.
 *
 *     npm run bench -- gate --delay 40 --seconds 8 --rounds 5 --json FILE
 *
 * Needs Linux, root, pgbench, and what `holdfast test lab` needs. Three regions with `--delay` milliseconds each way between them;
 * pgbench runs in the region of the primary, alternately directly against its PostgreSQL and through edge and gate: the same server
 * with the same synchronous standbys, and a third time over TLS. Exits 1 when less than 0.9 of the transactions a second get through
 * without TLS.
 */
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { promisify } from "node:util";

import { makeCertificate } from "../test/edge/parts/certificates.ts";

import { benchFlags, numberFlag } from "./parts/flags.ts";
import { primaryRegionOf, startBenchLab } from "./parts/lab.ts";
import { median } from "./parts/median.ts";
import { writeResults } from "./parts/results.ts";

const values = benchFlags(import.meta.url, {
  delay: { type: "string", default: "40" },
  seconds: { type: "string", default: "8" },
  rounds: { type: "string", default: "5" },
  clients: { type: "string", default: "1,16" },
  json: { type: "string" },
});
const delay = numberFlag("delay", values.delay, 0);
const rounds = numberFlag("rounds", values.rounds);
const seconds = numberFlag("seconds", values.seconds);
const clientCounts = values.clients.split(",").map((count) => numberFlag("clients", count));
const target = 0.9;

interface Measured {
  readonly transactionsPerSecond: number;
  readonly latencyMs: number;
}

const { lab, signal } = await startBenchLab("balanced", delay, (written, file) => {
  const { certFile, keyFile } = makeCertificate(dirname(file), "edge", ["edge"]);
  const tls = `  tcpTls: { certificates: [{ certFile: ${certFile}, keyFile: ${keyFile} }] }\n`;
  const text = written.replaceAll(/^kind: Edge\n[\s\S]*?^spec:\n/gm, (head) => head + tls);
  writeFileSync(file, text);
  return text;
});
try {
  const region = primaryRegionOf(lab);
  const place = lab.network.regions.find(({ name }) => name === region.name);
  if (!place) throw new Error(`${region.name} has no network`);
  const urls = {
    plain: lab.world.databaseUrl(region.ports.postgres, region.host),
    gate: `${lab.world.databaseUrl(region.ports.edgeTcp, region.host)}?sslmode=disable`,
    tls: `${lab.world.databaseUrl(region.ports.edgeTcp, region.host)}?sslmode=require`,
  };
  const pgbench = async (url: string, ...args: string[]) => {
    const [command = "", ...prefix] = place.prefix;
    const { stdout } = await promisify(execFile)(command, [...prefix, "pgbench", ...args, url], {
      signal,
    });
    return stdout;
  };
  await pgbench(urls.plain, "--initialize", "--quiet", "--scale=1");
  const rows = [];
  for (const clients of clientCounts) {
    const measured: Record<keyof typeof urls, Measured[]> = { plain: [], gate: [], tls: [] };
    for (let round = 0; round < rounds; round++)
      for (const way of ["plain", "gate", "tls"] as const) {
        const said = await pgbench(
          urls[way],
          "--no-vacuum",
          "--builtin=simple-update",
          "--protocol=prepared",
          `--client=${clients}`,
          `--time=${seconds}`,
        );
        measured[way].push({
          transactionsPerSecond: Number(/^tps = ([\d.]+)/m.exec(said)?.[1]),
          latencyMs: Number(/^latency average = ([\d.]+) ms/m.exec(said)?.[1]),
        });
      }
    const of = (way: keyof typeof urls, what: keyof Measured) =>
      median(measured[way].map((one) => one[what]));
    const ratio = of("gate", "transactionsPerSecond") / of("plain", "transactionsPerSecond");
    rows.push({
      clients,
      plainPerSecond: of("plain", "transactionsPerSecond"),
      gatePerSecond: of("gate", "transactionsPerSecond"),
      tlsPerSecond: of("tls", "transactionsPerSecond"),
      ratio: Number(ratio.toFixed(3)),
      tlsRatio: Number(
        (of("tls", "transactionsPerSecond") / of("plain", "transactionsPerSecond")).toFixed(3),
      ),
      plainLatencyMs: of("plain", "latencyMs"),
      gateLatencyMs: of("gate", "latencyMs"),
      target: ratio >= target ? `>= ${target} met` : `>= ${target} MISSED`,
    });
    if (!(ratio >= target)) process.exitCode = 1;
  }
  console.log(`${delay} ms each way between the regions; medians of ${rounds} rounds of ${seconds} s`);
  console.table(rows);
  writeResults(values.json, { delay, rows });
} finally {
  await lab.close();
}
process.exit();
